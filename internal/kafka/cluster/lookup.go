package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
)

// This file repeats the requests for which franz-go asks only one random broker who the coordinator
// is, and fails if that broker is silent.

// lookupTries makes it unlikely that each try meets a silent broker. Such a try fails at once.
const lookupTries = 12

func pastSilent[T any](ctx context.Context, request func() (T, error)) (response T, err error) {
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

// FetchOffsets returns the offsets that a group has committed.
func (a *Admin) FetchOffsets(ctx context.Context, group string) (kadm.OffsetResponses, error) {
	return pastSilent(ctx, func() (kadm.OffsetResponses, error) { return a.Client.FetchOffsets(ctx, group) })
}

// DescribeGroups describes groups of the classic protocol.
func (a *Admin) DescribeGroups(ctx context.Context, groups ...string) (kadm.DescribedGroups, error) {
	return pastSilent(ctx, func() (kadm.DescribedGroups, error) { return a.Client.DescribeGroups(ctx, groups...) })
}

// DescribeConsumerGroups describes groups of the consumer protocol.
func (a *Admin) DescribeConsumerGroups(ctx context.Context, groups ...string) (kadm.DescribedConsumerGroups, error) {
	return pastSilent(ctx, func() (kadm.DescribedConsumerGroups, error) { return a.Client.DescribeConsumerGroups(ctx, groups...) })
}

// DescribeTransactions describes transactional ids.
func (a *Admin) DescribeTransactions(ctx context.Context, ids ...string) (kadm.DescribedTransactions, error) {
	return pastSilent(ctx, func() (kadm.DescribedTransactions, error) { return a.Client.DescribeTransactions(ctx, ids...) })
}

func (a *Admin) offsetFetch(ctx context.Context, r *kmsg.OffsetFetchRequest) (*kmsg.OffsetFetchResponse, error) {
	return pastSilent(ctx, func() (*kmsg.OffsetFetchResponse, error) { return r.RequestWith(ctx, a.requests) })
}
