package kafka

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/oslimit"
)

const (
	// A budget is one part in fetchMemoryShare of the process's memory, within these bounds.
	leastFetchBudget = 32 << 20
	mostFetchBudget  = 128 << 20
	fetchMemoryShare = 7

	// mostExpansion bounds how much smaller fetches get for records that compress well. A small fetch
	// has no room for the other partitions, so beyond this the decompressor keeps the limit.
	mostExpansion = 32
	// leastFetchBytes is what a client may always ask a broker for.
	leastFetchBytes = 64 << 10
	// backlogBytes is the size from which a response shows that its client has a backlog.
	backlogBytes = leastFetchBytes / 2
	// unknownBrokers is how many brokers a new client reckons with if it is given no partitions.
	unknownBrokers = 16
	// forgetBrokerAfter is when a broker that gets no more fetches loses its share.
	forgetBrokerAfter = time.Minute
)

// FetchBudget is the memory for records that clients have fetched, counted as decompressed. A client
// holds one fetch of each broker, so the budget is divided among the brokers of all its clients.
//
// The budget makes fetches smaller, and never makes one wait. With kgo.MaxConcurrentFetches, a long
// poll or a silent broker would keep its turn from the brokers that have records.
type FetchBudget struct {
	limit int

	mu           sync.Mutex // also of the counts in each fetchLimit
	clients      map[*fetchLimit]struct{}
	largestFetch int
}

// NewFetchBudget returns a budget that suits the memory of the process.
func NewFetchBudget() *FetchBudget { return newFetchBudget(fetchBudgetBytes()) }

var fetchBudgetBytes = sync.OnceValue(func() int {
	return int(min(max(oslimit.Memory()/fetchMemoryShare, leastFetchBudget), mostFetchBudget))
})

func newFetchBudget(limit int) *FetchBudget {
	return &FetchBudget{limit: limit, clients: map[*fetchLimit]struct{}{}, largestFetch: math.MaxInt32}
}

type fetchBudgetKey struct{}

// WithFetchBudget returns a context for kgo.WithContext. The clients with that context share the
// budget. Any other client has a budget of its own.
func WithFetchBudget(ctx context.Context, b *FetchBudget) context.Context {
	return context.WithValue(ctx, fetchBudgetKey{}, b)
}

// Limit returns the size of the budget in bytes.
func (b *FetchBudget) Limit() int { return b.limit }

// Used returns the bytes that the latest fetches from all brokers have become.
func (b *FetchBudget) Used() (bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for l := range b.clients {
		for _, f := range l.fetches {
			bytes += f.decoded
		}
	}
	return bytes
}

// SetLargestFetch bounds what any client asks a broker for. Use it in place of the client's
// UpdateFetchMaxBytes, whose value the budget would overwrite.
func (b *FetchBudget) SetLargestFetch(bytes int32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.largestFetch = int(bytes)
	b.divide()
}

// divide gives each client its share for one broker. The clients with a backlog divide the whole
// budget, so that idle readers do not slow a restore down. An idle client gets what it would have if
// all had a backlog, because that may be so with its next fetch. The caller holds mu.
func (b *FetchBudget) divide() {
	all, busy, now := 0, 0, time.Now()
	for l := range b.clients {
		l.review(now)
		if len(l.fetches) > 0 { // producers and admin clients need no share
			all += l.brokers()
		}
		if l.backlog {
			busy += l.brokers()
		}
	}
	for l := range b.clients {
		switch {
		case l.backlog:
			l.share = b.limit / busy
		case len(l.fetches) > 0:
			l.share = b.limit / all
		default:
			l.share = b.limit / (all + l.brokers())
		}
		bytes := min(max(l.share/l.expansion, leastFetchBytes), b.largestFetch, int(l.maxBytes))
		// The limit of a partition stays, because a fetch session would keep a small one for an idle partition.
		l.client.UpdateFetchMaxBytes(int32(bytes), l.maxPartitionBytes)
	}
}

// knownBrokers returns how many brokers the clients of a cluster have heard of. The caller holds mu.
func (b *FetchBudget) knownBrokers(seeds []string) (n int) {
	for l := range b.clients {
		if slices.Equal(l.seeds, seeds) {
			n = max(n, len(l.client.DiscoveredBrokers()))
		}
	}
	return n
}

// brokers returns for how many brokers the client needs a share.
func (l *fetchLimit) brokers() int { return max(len(l.fetches), l.presumedBrokers, 1) }

// review forgets the brokers from which the client no longer fetches, and notes what the latest
// fetches from the others were like.
func (l *fetchLimit) review(now time.Time) {
	l.backlog, l.expansion = false, fullFetchFactor
	for id, f := range l.fetches {
		if now.Sub(f.usedAt) > forgetBrokerAfter && l.client.BufferedFetchRecords() == 0 {
			delete(l.fetches, id)
			continue
		}
		l.backlog = l.backlog || f.size >= backlogBytes
		l.expansion = max(l.expansion, f.expansion)
	}
}

// OnNewClient implements kgo.HookNewClient. The client sizes its first fetches before any hook tells
// how many brokers they go to, so each partition is presumed to have a broker of its own, as far as
// the cluster has brokers.
func (l *fetchLimit) OnNewClient(client *kgo.Client) {
	if shared, has := client.Context().Value(fetchBudgetKey{}).(*FetchBudget); has {
		l.budget = shared
	}
	l.client, l.seeds = client, client.OptValue(kgo.SeedBrokers).([]string)
	l.maxBytes, l.maxPartitionBytes = client.OptValue(kgo.FetchMaxBytes).(int32), client.OptValue(kgo.FetchMaxPartitionBytes).(int32)
	for _, partitions := range client.OptValue(kgo.ConsumePartitions).(map[string]map[int32]kgo.Offset) {
		l.presumedBrokers += len(partitions)
	}
	if l.presumedBrokers == 0 {
		l.presumedBrokers = unknownBrokers
	}
	l.budget.mu.Lock()
	defer l.budget.mu.Unlock()
	if known := l.budget.knownBrokers(l.seeds); known > 0 {
		l.presumedBrokers = min(l.presumedBrokers, known)
	}
	l.budget.clients[l] = struct{}{}
	l.budget.divide()
}

// OnClientClosed implements kgo.HookClientClosed.
func (l *fetchLimit) OnClientClosed(*kgo.Client) {
	l.budget.mu.Lock()
	defer l.budget.mu.Unlock()
	delete(l.budget.clients, l)
	l.budget.divide()
}
