package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
)

// This file gets the requests that read from a coordinator past a silent broker. For these requests,
// franz-go asks only one random broker who the coordinator is, and fails if that broker is silent. It
// then keeps the coordinator until that broker refuses a request, which a silent broker never does.

// forgetEvery is how often a request that has no answer yet makes the client forget silent coordinators.
const forgetEvery = 200 * time.Millisecond

// lookupTries makes it unlikely that each try meets a silent broker. Such a try fails at once.
const lookupTries = 12

func pastSilent[T any](ctx context.Context, client *kgo.Client, request func() (T, error)) (response T, err error) {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(forgetEvery, func() { forgetSilentCoordinators(asking, client) }).Stop()
	began := time.Now()
	for range lookupTries {
		response, err = request()
		// A coordinator that is silent itself takes long, because the client does repeat the requests to it.
		if !errors.Is(err, dial.ErrSilent) || ctx.Err() != nil || time.Since(began) > Timeout {
			break
		}
	}
	return response, err
}

// forgetSilentCoordinators makes the client look up each coordinator again that it believes to be on a
// silent broker, until ctx is done. The client has no method for that, but it forgets a broker's
// coordinators when a retriable request to that very broker cannot dial.
func forgetSilentCoordinators(ctx context.Context, client *kgo.Client) {
	for ctx.Err() == nil {
		round, cancel := context.WithTimeout(ctx, forgetEvery)
		var asking sync.WaitGroup
		for _, id := range silentBrokers(round, client) {
			asking.Go(func() { _, _ = client.Broker(id).RetriableRequest(round, kmsg.NewPtrApiVersionsRequest()) })
		}
		<-round.Done()
		cancel()
		asking.Wait()
	}
}

func silentBrokers(ctx context.Context, client *kgo.Client) (ids []int) {
	if len(client.DiscoveredBrokers()) < 2 { // With discovered brokers, the next line sends no request.
		return nil
	}
	known, err := client.RequestCachedMetadata(ctx, metadataOf(), 0)
	if err != nil {
		return nil
	}
	for _, b := range known.Brokers {
		if dial.IsSilent(client, net.JoinHostPort(b.Host, fmt.Sprint(b.Port))) {
			ids = append(ids, int(b.NodeID))
		}
	}
	return ids
}

// FetchOffsets returns the offsets that a group has committed.
func (a *Admin) FetchOffsets(ctx context.Context, group string) (kadm.OffsetResponses, error) {
	return pastSilent(ctx, a.requests, func() (kadm.OffsetResponses, error) { return a.Client.FetchOffsets(ctx, group) })
}

// DescribeGroups describes groups of the classic protocol.
func (a *Admin) DescribeGroups(ctx context.Context, groups ...string) (kadm.DescribedGroups, error) {
	return pastSilent(ctx, a.requests, func() (kadm.DescribedGroups, error) { return a.Client.DescribeGroups(ctx, groups...) })
}

// DescribeConsumerGroups describes groups of the consumer protocol.
func (a *Admin) DescribeConsumerGroups(ctx context.Context, groups ...string) (kadm.DescribedConsumerGroups, error) {
	return pastSilent(ctx, a.requests, func() (kadm.DescribedConsumerGroups, error) { return a.Client.DescribeConsumerGroups(ctx, groups...) })
}

// DescribeTransactions describes transactional ids.
func (a *Admin) DescribeTransactions(ctx context.Context, ids ...string) (kadm.DescribedTransactions, error) {
	return pastSilent(ctx, a.requests, func() (kadm.DescribedTransactions, error) { return a.Client.DescribeTransactions(ctx, ids...) })
}

func (a *Admin) offsetFetch(ctx context.Context, r *kmsg.OffsetFetchRequest) (*kmsg.OffsetFetchResponse, error) {
	return pastSilent(ctx, a.requests, func() (*kmsg.OffsetFetchResponse, error) { return r.RequestWith(ctx, a.requests) })
}
