package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker that does not reach the controller is stale. The controller fences it and gives its partitions and groups to other brokers, but the stale
// broker goes on answering clients without an error, as the leader and coordinator that it was. Only other brokers can show that:
//
//   - They do not list a fenced broker in their metadata (DropFenced).
//   - The other replicas of a partition refuse its leader epoch (Admin).

const (
	// brokersCompared bounds the brokers that DropFenced asks.
	brokersCompared = 5
	// mostRefreshes bounds the attempts of DropFenced, because the agents of some hosted services never list the same brokers. Each attempt goes to a
	// random broker.
	mostRefreshes = 20

	// firstWitnessWait is how long a second opinion is waited for where the only broker that can give one may be dead.
	firstWitnessWait = 2 * time.Second
	// moreWitnessesWait is how long further opinions are waited for.
	moreWitnessesWait = 250 * time.Millisecond
)

// staleError says why the answer of a leader is not believed.
type staleError struct {
	topic     string
	partition int32
	leader    leader
	why       string
}

// Error names the partition and the broker.
func (e *staleError) Error() string {
	return fmt.Sprintf("broker %d may be a stale leader of topic %s partition %d: it is the leader of epoch %d, and %s: "+
		"if this lasts, check that all brokers reach the controller", e.leader.broker, e.topic, e.partition, e.leader.epoch, e.why)
}

// Unwrap lets callers wait as they do for an election.
func (e *staleError) Unwrap() error { return kerr.NotLeaderForPartition }

// DropFenced makes a client forget the brokers that other brokers do not list any more. Afterwards the client neither takes metadata from a fenced broker
// nor uses it as a coordinator. Brokers that do not answer are passed over.
func DropFenced(ctx context.Context, client *kgo.Client) error {
	known, err := client.RequestCachedMetadata(ctx, metadataOf(), 0)
	for i := 0; err == nil && i < mostRefreshes && hasFenced(ctx, client, known); i++ {
		known, err = metadataOf().RequestWith(ctx, client) // the client takes over the brokers of each answer
	}
	if err != nil {
		return fmt.Errorf("read the cluster's brokers: %w", err)
	}
	return nil
}

// hasFenced reports whether one of the known brokers does not list another.
func hasFenced(ctx context.Context, client *kgo.Client, known *kmsg.MetadataResponse) (fenced bool) {
	if len(known.Brokers) < 2 {
		return false
	}
	requests := map[int32]kmsg.Request{}
	for _, i := range rand.Perm(len(known.Brokers))[:min(len(known.Brokers), brokersCompared)] {
		requests[known.Brokers[i].NodeID] = metadataOf()
	}
	answers := 0
	askEach(ctx, client, requests, func(_ int32, response kmsg.Response, err error) time.Duration {
		if err == nil {
			answers++
			unlisted := func(b kmsg.MetadataResponseBroker) bool { return !lists(response.(*kmsg.MetadataResponse), b.NodeID) }
			fenced = fenced || slices.ContainsFunc(known.Brokers, unlisted)
		}
		if answers < 2 && !fenced {
			return firstWitnessWait
		}
		return moreWitnessesWait
	})
	return fenced
}

func lists(metadata *kmsg.MetadataResponse, broker int32) bool {
	return slices.ContainsFunc(metadata.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == broker })
}

// metadataOf asks for the brokers, and for exactly these topics.
func metadataOf(topics ...string) *kmsg.MetadataRequest {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = make([]kmsg.MetadataRequestTopic, len(topics))
	for i := range topics {
		request.Topics[i].Topic = &topics[i]
	}
	return request
}
