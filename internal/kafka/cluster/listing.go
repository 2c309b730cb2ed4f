package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
)

// This file has one attempt of Admin to list offsets: whom it asks, and which answers it believes.

// leader is what the metadata says of the leader of a partition.
type leader struct {
	topicID [16]byte
	broker  int32
	epoch   int32 // negative: the cluster tells none
	current int32 // the epoch that requests carry, so that a broker in another epoch refuses them; -1: none
}

// listing is the offset of one partition, with what its replicas have said.
type listing struct {
	kadm.ListedOffset
	leader    leader
	witnesses []int32 // the other replicas
	inSync    int     // how many replicas are in sync, the leader included
	pending   bool    // the leader is asked, and has not answered
	witnessed bool    // another replica has answered
	failure   error   // why there is no answer that can be believed
}

type topicPartition struct {
	topic     string
	partition int32
}

type listings map[topicPartition]*listing

// listings finds the brokers to ask for each partition.
func (q query) listings(metadata *kmsg.MetadataResponse) listings {
	all := listings{}
	for i := range metadata.Topics {
		q.addListings(all, metadata, &metadata.Topics[i])
	}
	return all
}

func (q query) addListings(all listings, metadata *kmsg.MetadataResponse, t *kmsg.MetadataResponseTopic) {
	topic := orEmpty(t.Topic)
	if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
		all[topicPartition{topic, -1}] = &listing{ListedOffset: kadm.ListedOffset{Topic: topic, Partition: -1, Err: err}}
		return
	}
	for _, p := range t.Partitions {
		tp := topicPartition{topic, p.Partition}
		if (q.partitions == nil || slices.Contains(q.partitions, p.Partition)) && (q.only == nil || q.only[tp]) {
			all[tp] = q.listing(metadata, topic, t.TopicID, p)
		}
	}
}

func (q query) listing(metadata *kmsg.MetadataResponse, topic string, id [16]byte, p kmsg.MetadataResponseTopicPartition) *listing {
	l := &listing{
		ListedOffset: kadm.ListedOffset{Topic: topic, Partition: p.Partition},
		leader:       leader{topicID: id, broker: p.Leader, epoch: p.LeaderEpoch, current: -1},
	}
	switch at := q.positions[p.Partition]; {
	case p.Leader < 0 || p.ErrorCode == kerr.LeaderNotAvailable.Code:
		l.failure = fmt.Errorf("topic %s partition %d: %w", topic, p.Partition, kerr.LeaderNotAvailable)
	case at.isNewerThan(l.leader):
		l.doubt(fmt.Sprintf("the application has seen epoch %d", at.Epoch))
	case p.LeaderEpoch < 0 || kafka.IsRedpanda(orEmpty(metadata.ClusterID)): // a leader of Redpanda asks its followers itself before it answers
		l.pending = true
	default:
		l.pending, l.leader.current = true, p.LeaderEpoch
		for _, replica := range p.Replicas {
			if replica != p.Leader && lists(metadata, replica) {
				l.witnesses = append(l.witnesses, replica)
			}
		}
		l.inSync = min(len(p.ISR), len(l.witnesses)+1)
	}
	return l
}

func (l *listing) doubt(why string) { l.failure = &staleError{l.Topic, l.Partition, l.leader, why} }

// lacksWitness reports whether the leader cannot be believed yet. One silent follower may just have died. If several are silent, it is more likely that
// the client and the leader are cut off from them.
func (l *listing) lacksWitness() bool { return !l.witnessed && l.inSync > 2 }

// requests returns one request for each broker.
func (all listings) requests(q query) map[int32]kmsg.Request {
	requests := map[int32]kmsg.Request{}
	for _, l := range all {
		if !l.pending {
			continue
		}
		asked := kmsg.NewListOffsetsRequestTopicPartition()
		asked.Partition, asked.Timestamp, asked.CurrentLeaderEpoch = l.Partition, q.timestamp, l.leader.current
		for _, broker := range append([]int32{l.leader.broker}, l.witnesses...) {
			request, is := requests[broker].(*kmsg.ListOffsetsRequest)
			if !is {
				request = kmsg.NewPtrListOffsetsRequest()
				request.IsolationLevel, request.TimeoutMillis = q.isolation, int32(Timeout.Milliseconds())
				requests[broker] = request
			}
			at := slices.IndexFunc(request.Topics, func(t kmsg.ListOffsetsRequestTopic) bool { return t.Topic == l.Topic })
			if at < 0 {
				at, request.Topics = len(request.Topics), append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: l.Topic})
			}
			request.Topics[at].Partitions = append(request.Topics[at].Partitions, asked)
		}
	}
	return requests
}

// take notes the answer of a broker, for askEach. The wait for the first witness grows by the
// allowance, because a witness that is slow is not dead.
func (all listings) take(broker int32, response kmsg.Response, err error, allowance time.Duration) time.Duration {
	if err == nil {
		all.note(broker, response.(*kmsg.ListOffsetsResponse))
	}
	wait, incomplete := moreWitnessesWait, false
	for _, l := range all {
		if l.pending && l.leader.broker == broker {
			l.pending, l.failure = false, fmt.Errorf("ask broker %d for topic %s partition %d: %w", broker, l.Topic, l.Partition, orMissing(err))
		}
		switch {
		case l.failure != nil:
		case l.pending || l.lacksWitness():
			incomplete = true
		case !l.witnessed && len(l.witnesses) > 0:
			wait = firstWitnessWait + allowance
		}
	}
	if incomplete {
		return 0
	}
	return wait
}

func (all listings) note(broker int32, response *kmsg.ListOffsetsResponse) {
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			switch l := all[topicPartition{t.Topic, p.Partition}]; {
			case l == nil:
			case p.ErrorCode == kerr.FencedLeaderEpoch.Code:
				l.pending = false
				l.doubt(fmt.Sprintf("broker %d knows a newer epoch", broker))
			case broker == l.leader.broker:
				l.pending, l.Offset, l.Timestamp, l.LeaderEpoch, l.Err = false, p.Offset, p.Timestamp, p.LeaderEpoch, kerr.ErrorForCode(p.ErrorCode)
			default:
				l.witnessed = true
			}
		}
	}
}

// outcome reports whether new metadata may give a better result, and why this result must not be used.
func (all listings) outcome() (again bool, fault error) {
	for _, l := range all {
		if l.failure == nil && l.lacksWitness() {
			l.doubt("none of its followers answers")
		}
		if errors.Is(l.Err, kerr.TopicAuthorizationFailed) {
			l.failure = l.Err
		}
		l.Err, fault = cmp.Or(l.failure, l.Err), cmp.Or(fault, l.failure)
		again = again || l.Partition >= 0 && mayPass(l.Err)
	}
	return again, fault
}

// mayPass reports whether an error is worth another attempt at once. A partition may lack a leader for long, so the caller decides about that.
func mayPass(err error) bool {
	var refusal *kerr.Error
	if errors.As(err, &refusal) {
		return refusal.Retriable && !errors.Is(err, kerr.LeaderNotAvailable)
	}
	return err != nil && !errors.Is(err, kgo.ErrClientClosed)
}
