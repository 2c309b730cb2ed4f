package proxy

import (
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// redpandaVersions are the highest versions of all requests that the source of Redpanda 26.2 has handlers for.
var redpandaVersions = map[kmsg.Key]int16{
	kmsg.Produce: 7, kmsg.Fetch: 13, kmsg.ListOffsets: 6, kmsg.Metadata: 12, kmsg.OffsetForLeaderEpoch: 4, kmsg.ApiVersions: 4, kmsg.DescribeCluster: 0,

	kmsg.FindCoordinator: 4, kmsg.JoinGroup: 6, kmsg.SyncGroup: 4, kmsg.Heartbeat: 4, kmsg.LeaveGroup: 4, kmsg.DescribeGroups: 5, kmsg.ListGroups: 4,
	kmsg.DeleteGroups: 2, kmsg.OffsetCommit: 8, kmsg.OffsetFetch: 8, kmsg.OffsetDelete: 0,

	kmsg.InitProducerID: 3, kmsg.AddPartitionsToTxn: 3, kmsg.AddOffsetsToTxn: 1, kmsg.TxnOffsetCommit: 3, kmsg.EndTxn: 3,
	kmsg.DescribeProducers: 0, kmsg.DescribeTransactions: 0, kmsg.ListTransactions: 0,

	kmsg.CreateTopics: 7, kmsg.DeleteTopics: 6, kmsg.CreatePartitions: 3, kmsg.DeleteRecords: 2, kmsg.DescribeLogDirs: 2,
	kmsg.DescribeConfigs: 4, kmsg.AlterConfigs: 2, kmsg.IncrementalAlterConfigs: 1, kmsg.AlterPartitionAssignments: 0, kmsg.ListPartitionReassignments: 0,

	kmsg.SASLHandshake: 1, kmsg.SASLAuthenticate: 2, kmsg.CreateACLs: 2, kmsg.DescribeACLs: 2, kmsg.DeleteACLs: 2,
	kmsg.DescribeClientQuotas: 1, kmsg.AlterClientQuotas: 1, kmsg.DescribeUserSCRAMCredentials: 0, kmsg.AlterUserSCRAMCredentials: 0,
}

// Redpanda makes a single broker answer as Redpanda does according to its source. Its lists of transactions are always empty, like those
// of a Redpanda broker that lacks a partition of the coordinators' topic.
//
// The broker has to speak Kafka 3.9. A newer one may check the cluster id that its clients send (KIP-1242), which is not its own here.
type Redpanda struct {
	*Proxy
	// ForgetsEpochs makes each past leader epoch end at the start of the log, as one without a segment does.
	ForgetsEpochs atomic.Bool

	t         testing.TB
	listening chan struct{} // closed when Proxy is set

	state        sync.Mutex
	transactions map[string]*transaction // the running ones, by their transactional ids
	countdown    int                     // see AbortBefore
	abortedAt    string
	rebalancing  bool
	markerAt     time.Time // when the group gets the marker of the last commit
	fenced       map[partition]bool
	compacted    map[partition]int64
	leaderless   map[partition]bool
	topics       map[[16]byte]string
}

type partition struct {
	topic string
	id    int32
}

// ListenRedpanda starts the emulation until the test ends. Adjust may change its filter.
func ListenRedpanda(t testing.TB, target string, adjust func(*Filter)) *Redpanda {
	t.Helper()
	r := &Redpanda{
		t: t, listening: make(chan struct{}), transactions: map[string]*transaction{}, topics: map[[16]byte]string{},
		fenced: map[partition]bool{}, compacted: map[partition]int64{}, leaderless: map[partition]bool{},
	}
	f := r.answers()
	f.Exchange = map[kmsg.Key]func(kmsg.Request) func(kmsg.Response){
		kmsg.InitProducerID: r.initProducer, kmsg.AddPartitionsToTxn: r.addPartitions, kmsg.AddOffsetsToTxn: r.addOffsets, kmsg.Produce: r.produce,
		kmsg.TxnOffsetCommit: r.commitOffsets, kmsg.EndTxn: r.end, kmsg.JoinGroup: r.rebalance, kmsg.SyncGroup: r.rebalance, kmsg.OffsetFetch: r.fetchOffsets,
		kmsg.OffsetForLeaderEpoch: r.epochEnd, kmsg.Fetch: r.fetch,
	}
	f.Change[kmsg.ListOffsets] = r.skipFences
	adjust(&f)
	var err error
	if r.Proxy, err = ListenKafka(target, f); err != nil {
		t.Fatal(err)
	}
	close(r.listening)
	t.Cleanup(r.Close)
	return r
}

// ask sends the broker a request of the emulation's own, in a version without tags. The answer of a
// broker that is gone is empty.
func (r *Redpanda) ask(request kmsg.Request) kmsg.Response {
	<-r.listening
	response := request.ResponseKind()
	conn, err := r.filter.dial(r.target)
	if err != nil {
		return response
	}
	defer conn.Close()
	_, _ = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 0)) // after an error, the read fails too
	if frame, err := readFrame(conn, nil); err == nil && response.ReadFrom(frame[lengthSize+answerSize:]) != nil {
		r.t.Errorf("the answer to %s cannot be read", kmsg.NameForKey(request.Key()))
	}
	return response
}

// locked runs f with the lock of the state. Nobody waits with that lock, which would stop a virtual clock.
func (r *Redpanda) locked(f func()) {
	r.state.Lock()
	defer r.state.Unlock()
	f()
}

// answers returns the differences that do not depend on what was asked.
func (r *Redpanda) answers() Filter {
	describe := r.describe
	highest := map[kmsg.Key]int16{}
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		highest[key] = -1
	}
	maps.Copy(highest, redpandaVersions)
	var searches, producers, offsets atomic.Int64
	return Filter{Alone: true, Highest: highest, Change: map[kmsg.Key]func(kmsg.Response){
		kmsg.ApiVersions: func(r kmsg.Response) {
			versions := r.(*kmsg.ApiVersionsResponse)
			versions.SupportedFeatures, versions.FinalizedFeatures = nil, nil
		},
		kmsg.Metadata: func(r kmsg.Response) {
			r.(*kmsg.MetadataResponse).ClusterID = kmsg.StringPtr("redpanda.5f0c1e52-7d34-4b7e-9a41-0c6d2f8b3a17")
			describe(r.(*kmsg.MetadataResponse))
		},
		// The coordinators' topics, and that of producer ids, are created when they are first needed.
		kmsg.FindCoordinator: func(r kmsg.Response) {
			found := r.(*kmsg.FindCoordinatorResponse).Coordinators
			if len(found) > 0 && searches.Add(1) <= 3 {
				found[0].ErrorCode = kerr.CoordinatorNotAvailable.Code
			}
		},
		kmsg.InitProducerID: func(r kmsg.Response) {
			if producers.Add(1) <= 3 {
				r.(*kmsg.InitProducerIDResponse).ErrorCode = kerr.NotCoordinator.Code
			}
		},
		// A group that waits for its leader's assignment refuses this request too, and not only the offsets.
		kmsg.AddOffsetsToTxn: func(r kmsg.Response) {
			if added := r.(*kmsg.AddOffsetsToTxnResponse); added.ErrorCode == 0 && offsets.Add(1)%3 == 0 {
				added.ErrorCode = kerr.ConcurrentTransactions.Code
			}
		},
		kmsg.ListTransactions: func(r kmsg.Response) { r.(*kmsg.ListTransactionsResponse).TransactionStates = nil },
		kmsg.DescribeTransactions: func(r kmsg.Response) {
			states := r.(*kmsg.DescribeTransactionsResponse).TransactionStates
			for i := range states {
				if states[i].ErrorCode == kerr.TransactionalIDNotFound.Code {
					states[i].ErrorCode = kerr.UnknownServerError.Code
				}
			}
		},
	}}
}
