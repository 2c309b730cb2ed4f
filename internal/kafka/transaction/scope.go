package transaction

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Scope says where the last transaction of an id can have written. The group's offsets are always included.
//
// The zero value is every topic that the user may describe. That is the scope of another process: functions choose their egress topics, and a
// complete transaction has no list of partitions at its coordinator.
type Scope struct {
	Prefix string // of the names of the topics

	urgent bool     // work waits for the search, so brokers that lead only unknown topics get little time
	topics []string // if an earlier search has found nothing on all other topics

	// A producer knows the partitions of its own transaction, each with the offset of its last record there, or 0.
	written  map[module.TopicPartition]int64
	offset   Offset // one of those that the transaction has committed; zero if that is not known
	producer int64
	epoch    int16
}

// of returns the scope of an id that has the status s. If another process has used the id since, the producer's partitions are not the last ones.
func (scope Scope) of(s cluster.Status) Scope {
	if _, is := noted(s.Timeout); !is && (s.Producer != scope.producer || s.Epoch > scope.epoch+1) {
		return Scope{Prefix: scope.Prefix}
	}
	return scope
}

// findings are the result of a search.
type findings struct {
	cluster.Open
	// err says why the search proves nothing, or nothing for the partitions in Unanswered.
	err error
	// offsetsPending says that somebody's transaction holds offsets of the group. It is set only if the user may not see whose that is, and if all
	// partitions have answered.
	offsetsPending bool
}

// mayHoldOffsets reports whether an id is to write its marker for the offsets once more, which does no harm if they are another's.
func (found findings) mayHoldOffsets(s cluster.Status) bool {
	_, is := noted(s.Timeout)
	written := is && s.State != cluster.StateEmpty
	return found.offsetsPending && !written
}

// errUnknownTopic marks a search that lacks answers only from topics that are not known to be the
// application's. Nothing proves that another process has not written there, but it is no cause for alarm.
var errUnknownTopic = errors.New("this worker does not write to that topic")

// knows reports whether a topic is known to be one that the application writes to.
func (f *Finisher) knows(topic string) bool {
	_, written := f.written.Load(topic)
	return written || topic == topics.OffsetsTopic || strings.HasPrefix(topic, f.group+"-")
}

// strangerTimeout is how long an urgent search waits for a broker that leads only unknown topics.
const strangerTimeout = 3 * time.Second

// openOn asks the leaders of logs for their open transactions.
func (f *Finisher) openOn(ctx context.Context, logs []cluster.Log, urgent bool) cluster.Open {
	needed := map[int32]bool{}
	for _, l := range logs {
		needed[l.Leader] = needed[l.Leader] || !urgent || f.knows(l.Topic)
	}
	byNeed := map[bool][]cluster.Log{}
	for _, l := range logs {
		byNeed[needed[l.Leader]] = append(byNeed[needed[l.Leader]], l)
	}
	open := f.cluster.OpenNow(ctx, byNeed[true])
	ctx, cancel := context.WithTimeout(ctx, strangerTimeout)
	defer cancel()
	open.Add(f.cluster.OpenNow(ctx, byNeed[false]))
	return open
}

// noAnswer returns the error of a partition without an answer, if possible of one of the application's.
func (f *Finisher) noAnswer(open cluster.Open) error {
	for _, at := range open.Unanswered {
		if f.knows(at.Topic) {
			return at
		}
	}
	if err := open.Err(); err != nil {
		return fmt.Errorf("%w (%w)", err, errUnknownTopic)
	}
	return nil
}

// search finds the open transactions in a scope.
func (f *Finisher) search(ctx context.Context, scope Scope) (found findings) {
	if scope.written == nil || len(scope.written) > 0 { // a stale broker would name itself as the leader, and lack the records
		if err := cluster.DropFenced(ctx, f.cluster.Requests); err != nil {
			return findings{err: err}
		}
	}
	names := slices.Clone(scope.topics)
	if scope.written != nil || names != nil {
		names = append(names, topics.OffsetsTopic)
	}
	for at := range scope.written {
		names = append(names, at.Topic)
	}
	slices.Sort(names)
	all, err := f.cluster.Logs(ctx, slices.Compact(names)...)
	if err != nil {
		return findings{err: err}
	}
	var logs, offsets []cluster.Log
	for _, l := range all {
		last, written := scope.written[l.TopicPartition]
		switch {
		case l.Topic == topics.OffsetsTopic:
			offsets = append(offsets, l)
		case written, scope.written == nil && l.Topic != topics.TransactionsTopic && strings.HasPrefix(l.Topic, scope.Prefix):
			l.Below = last // a stale leader, whose log ends before it, proves nothing
			logs = append(logs, l)
		}
	}
	for _, l := range offsets {
		if l.Partition == offsetsPartition(f.group, len(offsets)) {
			logs = append(logs, l)
		}
	}
	found.Open = f.openOn(ctx, logs, scope.urgent)
	found.err = f.noAnswer(found.Open)
	if found.err == nil && (len(offsets) == 0 || slices.Contains(found.Denied, topics.OffsetsTopic)) {
		var asked []kmsg.OffsetFetchRequestGroupTopic
		if o := scope.offset; o.Topic != "" {
			asked = append(asked, kmsg.OffsetFetchRequestGroupTopic{Topic: o.Topic, TopicID: o.TopicID, Partitions: []int32{o.Partition}})
		}
		found.offsetsPending, found.err = f.cluster.OffsetsPending(ctx, f.group, asked)
	}
	return found
}

// offsetsPartition is where Kafka keeps the offsets of a group: by the absolute value of Java's hash of its name.
func offsetsPartition(group string, partitions int) int32 {
	var hash int32
	for _, unit := range utf16.Encode([]rune(group)) {
		hash = 31*hash + int32(unit)
	}
	return max(hash, -hash, 0) % int32(partitions)
}
