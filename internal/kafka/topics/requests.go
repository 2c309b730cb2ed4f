package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// Request is a request that a worker makes, in the least version that has what it relies on.
type Request struct {
	Key     kmsg.Key
	Version int16
	Why     string
	// Optional is set when a worker runs without it too.
	Optional bool
}

// Requests are those of them that a cluster has been seen to lack, or may. Of DescribeProducers and ListTransactions see
// cluster.ErrHidden: a worker goes on without them.
var Requests = []Request{
	{kmsg.JoinGroup, 5, "workers keep their name over a restart, KIP-345", false},
	{kmsg.OffsetFetch, 7, "offsets are read when no transaction holds them, KIP-447", false},
	{kmsg.TxnOffsetCommit, 3, "only the owner of a partition can commit its offset, KIP-447", false},
	{kmsg.OffsetForLeaderEpoch, 0, "truncated logs are detected, KIP-101", false},
	{kmsg.DeleteRecords, 0, "processed messages are deleted from the mailbox", true},
	{kmsg.DescribeConfigs, 0, "the settings of topics are checked", false},
}

// String names the request and the Kafka release that brings it.
func (r Request) String() string {
	return fmt.Sprintf("%s v%d (%s; Kafka %s)", r.Key.Name(), r.Version, r.Why, r.Since())
}

// Since is the first Kafka release that knows the request.
func (r Request) Since() string {
	since := ""
	for _, release := range kversion.VersionStrings() { // from the newest on
		newest, knows := kversion.FromString(release).LookupMaxKeyVersion(r.Key.Int16())
		if !knows || newest < r.Version {
			break
		}
		since = strings.TrimPrefix(release, "v")
	}
	return since
}

// LackingRequests are those that a broker does not know. newest is the newest version of each request that it does.
func LackingRequests(newest map[int16]int16) (list []Request) {
	for _, r := range Requests {
		if version, knows := newest[r.Key.Int16()]; !knows || version < r.Version {
			list = append(list, r)
		}
	}
	return list
}

// ErrOldBrokers is why a worker cannot run on a cluster whose brokers lack requests.
var ErrOldBrokers = errors.New("the brokers do not support all requests that a worker needs")

// requestsTimeout is how long brokers have to tell what they know. The client tries one that is away for 20 s.
const requestsTimeout = 3 * time.Second

// CheckRequests asks every broker what it knows. One that does not answer is passed over: the others tell.
func CheckRequests(ctx context.Context, cl *kgo.Client) error {
	asking, cancel := context.WithTimeout(ctx, requestsTimeout)
	defer cancel()
	brokers, err := kadm.NewClient(cl).ApiVersions(asking)
	if err != nil && asking.Err() != nil && ctx.Err() == nil {
		return nil // nobody tells: what the worker asks next finds out why
	}
	if err != nil {
		return fmt.Errorf("ask the brokers which requests they know: %w", err)
	}
	var lines []string
	for _, id := range slices.Sorted(maps.Keys(brokers)) {
		b := brokers[id]
		if b.Err != nil {
			continue
		}
		newest := map[int16]int16{}
		b.EachKeySorted(func(key, _, version int16) { newest[key] = version })
		lacking := slices.DeleteFunc(LackingRequests(newest), func(r Request) bool { return r.Optional })
		if len(lacking) > 0 {
			lines = append(lines, fmt.Sprintf("broker %d (%s) lacks %s", id, b.VersionGuess(), names(lacking)))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s: use Kafka 3.6 or later, or a service that supports them", ErrOldBrokers, strings.Join(lines, "; "))
}

func names(requests []Request) string {
	list := make([]string, len(requests))
	for i, r := range requests {
		list[i] = r.String()
	}
	return strings.Join(list, ", ")
}
