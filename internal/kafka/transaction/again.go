package transaction

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// This file has a missing marker written with the rights of an ordinary producer.

// The transaction that writes a missing marker replaces the outcome at the coordinator, and its process may die before EndTxn. So the outcome is
// first noted in the milliseconds of the id's transaction time-out. InitProducerId stores that note in the same step in which it erases the
// outcome, and whoever describes the id next can go on from there.
const (
	commitNote = 993 * time.Millisecond
	abortNote  = 991 * time.Millisecond
	// notePause lets the InitProducerId of another process arrive that has seen the transaction still running (see Finisher.abort).
	notePause = 500 * time.Millisecond
)

// endTries bounds the repetitions of EndTxn at a busy coordinator. They keep the transaction short, and show an abort that was just being stored.
const endTries = 20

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

// endAgain runs a transaction without records over the open partitions and the group's offsets. Several processes may do so at once: no
// producer has the epoch of a note, so their requests cannot end any other transaction.
func (f *Finisher) endAgain(ctx context.Context, s cluster.Status, open []cluster.Hanging, commit bool) error {
	client, err := f.kafka.Open(kgo.MaxVersions(firstProtocol())) // the second protocol adds a partition only with a record
	if err != nil {
		return err
	}
	defer client.Close()
	if s, err = f.noteOutcome(ctx, s, open, commit); err != nil {
		return err
	}
	if len(open) > 0 && !isWritingMarkers(s) && !backoff.Sleep(ctx, notePause) {
		return ctx.Err()
	}
	if err := addOffsets(ctx, client, s, f.group); err != nil { // always, because few users may look into the topic of offsets
		return err
	}
	partitions := map[string][]int32{}
	for _, h := range open {
		partitions[h.Topic] = append(partitions[h.Topic], h.Partition)
	}
	delete(partitions, topics.OffsetsTopic)
	// The transaction is ended also if its partitions are in doubt, so that it is not left to its time-out.
	added := addPartitions(ctx, client, s, partitions)
	ended := endTransaction(ctx, client, s, commit)
	for tries := 1; isBusy(ended) && tries <= endTries && backoff.Sleep(ctx, backoff.After(tries, time.Millisecond, 100*time.Millisecond)); tries++ {
		ended = endTransaction(ctx, client, s, commit)
	}
	if commit && added == nil && len(open) > 0 && errors.Is(ended, kerr.ProducerFenced) {
		f.log.Error("the transaction for a missing commit marker was fenced: unless another worker has written the marker, committed records are lost",
			"transactional_id", s.ID, "topic", open[0].Topic, "partition", open[0].Partition, "offset", open[0].From, "partitions", len(open))
	}
	return errors.Join(added, ended)
}

// noteOutcome stores the outcome at the coordinator, unless it is there, and returns the status after that. It takes a claim only where an abort
// would lose something.
func (f *Finisher) noteOutcome(ctx context.Context, s cluster.Status, open []cluster.Hanging, commit bool) (cluster.Status, error) {
	switch _, is := noted(s.Timeout); {
	case is:
		return s, nil
	case !commit:
		return note(ctx, f.cluster.Requests, s, abortNote)
	case len(open) == 0:
		return note(ctx, f.cluster.Requests, s, commitNote)
	}
	s, err := f.noteOnce(ctx, s)
	if err != nil {
		return s, cluster.PartitionError{TopicPartition: module.TopicPartition{Topic: open[0].Topic, Partition: open[0].Partition}, Err: err}
	}
	return s, nil
}

func note(ctx context.Context, to kmsg.Requestor, s cluster.Status, outcome time.Duration) (cluster.Status, error) {
	return initializeWithin(ctx, to, func(limit time.Duration) *kmsg.InitProducerIDRequest {
		r := initRequest(s.ID, limit+outcome)
		r.ProducerID, r.ProducerEpoch = s.Producer, s.Epoch // compared with those of the id, unless a transaction runs
		return r
	})
}

// initializeWithin sends the request for each of noteTimeouts, until the brokers allow its time-out.
func initializeWithin(ctx context.Context, to kmsg.Requestor, request func(limit time.Duration) *kmsg.InitProducerIDRequest) (s cluster.Status, err error) {
	for _, limit := range noteTimeouts {
		s, err = initialize(ctx, to, request(limit))
		if !errors.Is(err, kerr.InvalidTransactionTimeout) {
			break
		}
	}
	return s, err
}

func addPartitions(ctx context.Context, client *kgo.Client, s cluster.Status, partitions map[string][]int32) error {
	if len(partitions) == 0 {
		return nil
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
