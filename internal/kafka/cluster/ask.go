package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
)

// This file asks several brokers, so that a slow one does not hold up the answers of the others.

// askEach sends each broker its request, all at once, and passes the answers to take as they come. Take returns how long the next answer is waited for;
// with 0 it is waited for until its request fails.
func askEach(ctx context.Context, client *kgo.Client, requests map[int32]kmsg.Request, take func(broker int32, r kmsg.Response, err error) time.Duration) {
	type answer struct {
		broker   int32
		response kmsg.Response
		err      error
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan answer, len(requests))
	for broker, request := range requests {
		asking.Go(func() {
			response, err := client.Broker(int(broker)).Request(ctx, request)
			answers <- answer{broker, response, err}
		})
	}
	var givenUp <-chan time.Time
	for range requests {
		select {
		case a := <-answers:
			if wait := take(a.broker, a.response, a.err); wait > 0 {
				givenUp = time.After(wait)
			}
		case <-givenUp:
			return
		}
	}
}

const (
	// hedgeAfter is how long a broker has to answer before the next one is asked too, on top of
	// hedgeLatencies times the latency of the quickest broker. A request may wait behind others.
	hedgeAfter     = 300 * time.Millisecond
	hedgeLatencies = 4
	// mostHedges bounds the requests of one call of hedged. The client can pick one broker three times
	// in a row: as the last of a round, as a bootstrap address, and as the first of the next round.
	// Other requests take turns in between.
	mostHedges = 6
)

// metadata returns the metadata of topics, perhaps from the client's cache. It repeats the request only
// if another broker would have answered by then. Any other repeat would only lengthen a queue.
func (a *Admin) metadata(ctx context.Context, topics []string) (*kmsg.MetadataResponse, error) {
	request := func(ctx context.Context) (*kmsg.MetadataResponse, error) {
		return a.requests.RequestCachedMetadata(ctx, metadataOf(topics...), 0)
	}
	if len(a.requests.DiscoveredBrokers()) == 1 {
		return request(ctx)
	}
	quickest, _ := dial.Latencies(a.requests)
	return hedged(ctx, hedgeAfter+hedgeLatencies*quickest, request)
}

// hedged returns the first result of a request that the client sends to a random broker. While no
// result has come, hedged sends the request again, which the client mostly gives to another broker.
func hedged[T any](ctx context.Context, after time.Duration, request func(context.Context) (T, error)) (T, error) {
	type result struct {
		response T
		err      error
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result, mostHedges)
	for range mostHedges {
		asking.Go(func() {
			response, err := request(ctx)
			results <- result{response, err}
		})
		select {
		case first := <-results:
			return first.response, first.err
		case <-time.After(after):
		}
	}
	first := <-results
	return first.response, first.err
}
