package transaction

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Finisher makes transactions end in the same way on all their partitions. Any goroutine may use it.
//
// From Kafka 4.3 on, the coordinator leaves out the marker of a partition that has no leader just then, and calls the transaction complete
// (KAFKA-20734). The transaction stays open on that partition until the next marker of its producer id, which may say the opposite. Only the
// coordinator knows the right outcome, and it forgets that with InitProducerId and with the next transaction. So there is one rule: a transactional
// id is neither used nor initialized until its last transaction has ended everywhere.
//
// A missing marker is written by a transaction without records, under the same producer id and with the same outcome.
type Finisher struct {
	cluster *cluster.Client
	kafka   kafka.Settings // opens the client that writes missing markers
	group   string
	log     *slog.Logger

	inUse  sync.Map      // the transactional ids for which senders of this process are responsible
	denied sync.Map      // by topic, when the brokers last refused to describe its producers
	wake   chan struct{} // see SweepSoon
}

// NewFinisher returns a Finisher for transactions that commit offsets of a consumer group.
func NewFinisher(brokers *cluster.Client, producing kafka.Settings, group string, log *slog.Logger) *Finisher {
	return &Finisher{cluster: brokers, kafka: producing, group: group, log: log, wake: make(chan struct{}, 1)}
}

var (
	// ErrUnfinished says that the last transaction of an id is over for its coordinator, but is not proven to have ended on all partitions.
	ErrUnfinished = errors.New("the last transaction may still be open")
	// ErrOutcomeErased says that a transaction lacks a marker, and that its id was initialized or used since, as earlier versions do. It comes in a
	// cluster.PartitionError.
	ErrOutcomeErased = errors.New("Kafka has left out its marker, and no longer knows whether it was committed: see docs/operate/kafka.md")

	// errChanged says that the transactional id is in another state by now, and has to be looked at again.
	errChanged = errors.New("its transaction is being ended")
)

// The transaction that writes a missing marker replaces the outcome at the coordinator, and its process may die before EndTxn. So the outcome is
// first noted in the milliseconds of the id's transaction time-out. InitProducerId stores that note in the same step in which it erases the
// outcome, and whoever describes the id next can go on from there.
const (
	commitNote = 993 * time.Millisecond
	abortNote  = 991 * time.Millisecond
	// notePause lets the InitProducerId of another process arrive that has found the same missing marker. Later, it would abort the transaction.
	notePause = 500 * time.Millisecond
)

// noteTimeouts are tried in this order until the brokers allow one. The time-out would abort what was committed, so it is as long as possible.
var noteTimeouts = []time.Duration{899 * time.Second, 299 * time.Second, 59 * time.Second, 9 * time.Second}

func noted(timeout time.Duration) (commit, is bool) {
	note := timeout.Truncate(time.Millisecond) % time.Second
	return note == commitNote, note == commitNote || note == abortNote
}

// withoutNote returns the time-out of an ordinary producer, which must not be taken for a note.
func withoutNote(timeout time.Duration) time.Duration {
	if _, is := noted(timeout); is {
		return timeout - time.Millisecond
	}
	return timeout
}

// isWritingMarkers reports whether the id has begun a transaction for missing markers, which nobody may abort.
func isWritingMarkers(s cluster.Status) bool {
	_, is := noted(s.Timeout)
	return is && s.State == cluster.StateOngoing
}

// OutcomeOf tells how a transaction has ended that is still open on a partition in an epoch. The coordinator's state is that of the id's last transaction, so
// the open one must be the last. Its end has then raised the epoch by one at most.
func OutcomeOf(s cluster.Status, epoch int16, endRaisesEpoch bool) (commit, known bool) {
	if commit, is := noted(s.Timeout); is {
		return commit, true
	}
	raised := s.Epoch - epoch
	switch s.State {
	case cluster.StatePrepareCommit, cluster.StateCompleteCommit:
		return true, raised == 0 || raised == 1 && endRaisesEpoch
	case cluster.StatePrepareAbort, cluster.StateCompleteAbort:
		return false, raised == 0 || raised == 1
	}
	return false, false
}

// finish returns nil if the last transaction of an id has ended everywhere. If markers are missing, finish has them written and returns errChanged,
// because they can be left out again. The status s must be from BEFORE the search, and be without an ordinary transaction.
func (f *Finisher) finish(ctx context.Context, s cluster.Status, found cluster.Open) error {
	open := found.Of(s.Producer)
	if _, is := noted(s.Timeout); len(open) == 0 && s.State == cluster.StateEmpty && !is {
		return nil // whoever has initialized the id had all answers
	}
	if now, err := f.cluster.Status(ctx, s.ID); err != nil {
		return err
	} else if now != s {
		return errChanged
	}
	if len(open) == 0 && !isWritingMarkers(s) {
		return found.Unanswered
	}
	support, err := f.cluster.TransactionSupport(ctx)
	if err != nil {
		return err
	}
	commit, _ := noted(s.Timeout)
	for _, h := range open {
		var known bool
		commit, known = OutcomeOf(s, h.Epoch, support.EndRaisesEpoch)
		if !known {
			return cluster.PartitionError{
				TopicPartition: module.TopicPartition{Topic: h.Topic, Partition: h.Partition}, Err: fmt.Errorf("the transaction at offset %d: %w", h.From, ErrOutcomeErased),
			}
		}
	}
	if err := f.writeMarkers(ctx, s, open, commit); err != nil {
		return fmt.Errorf("write the markers that Kafka has left out: %w", err)
	}
	for _, h := range open {
		f.log.Warn("Kafka has left out the marker of a transaction, and was asked for it again",
			"transactional_id", s.ID, "topic", h.Topic, "partition", h.Partition, "offset", h.From, "committed", commit)
	}
	return errChanged
}

// writeMarkers runs a transaction without records over the open partitions and the group's offsets. Several processes may do so at once: no
// producer has the epoch of a note, so their requests cannot end any other transaction.
func (f *Finisher) writeMarkers(ctx context.Context, s cluster.Status, open []cluster.Hanging, commit bool) error {
	client, err := f.kafka.Open(kgo.MaxVersions(firstProtocol())) // the second protocol adds a partition only with a record
	if err != nil {
		return err
	}
	defer client.Close()
	if s, err = f.note(ctx, s, commit); err != nil {
		return err
	}
	if !isWritingMarkers(s) && !backoff.Sleep(ctx, notePause) {
		return ctx.Err()
	}
	if err := addOffsets(ctx, client, s, f.group); err != nil { // always, because few users may look into the topic of offsets
		return err
	}
	// The transaction is ended also if its partitions are in doubt, so that it is not left to its time-out.
	added := addPartitions(ctx, client, s, slices.DeleteFunc(slices.Clone(open), func(h cluster.Hanging) bool { return h.Topic == topics.OffsetsTopic }))
	return errors.Join(added, endTransaction(ctx, client, s, commit))
}

// note stores the outcome at the coordinator, unless it is there, and returns the status after that.
func (f *Finisher) note(ctx context.Context, s cluster.Status, commit bool) (_ cluster.Status, err error) {
	if _, is := noted(s.Timeout); is {
		return s, nil
	}
	note := abortNote
	if commit {
		note = commitNote
	}
	for _, timeout := range noteTimeouts {
		r := initRequest(s.ID, timeout+note)
		r.ProducerID, r.ProducerEpoch = s.Producer, s.Epoch // refused if the id has gone on since
		var after cluster.Status
		after, err = f.initialize(ctx, r)
		if !errors.Is(err, kerr.InvalidTransactionTimeout) {
			return after, err
		}
	}
	return s, err
}

func addPartitions(ctx context.Context, client *kgo.Client, s cluster.Status, open []cluster.Hanging) error {
	if len(open) == 0 {
		return nil
	}
	partitions := map[string][]int32{}
	for _, h := range open {
		partitions[h.Topic] = append(partitions[h.Topic], h.Partition)
	}
	r := kmsg.NewPtrAddPartitionsToTxnRequest()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch = s.ID, s.Producer, s.Epoch
	for topic, ids := range partitions {
		r.Topics = append(r.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: topic, Partitions: ids})
	}
	answer, err := r.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil && !errors.Is(err, kerr.OperationNotAttempted) {
				return cluster.PartitionError{TopicPartition: module.TopicPartition{Topic: t.Topic, Partition: p.Partition}, Err: err}
			}
		}
	}
	return nil
}

func endTransaction(ctx context.Context, client *kgo.Client, s cluster.Status, commit bool) error {
	r := kmsg.NewPtrEndTxnRequest()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Commit = s.ID, s.Producer, s.Epoch, commit
	answer, err := r.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(answer.ErrorCode)
}
