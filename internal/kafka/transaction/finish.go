package transaction

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Finisher makes transactions end in the same way on all their partitions. Any goroutine may use it.
//
// From Kafka 4.3 on, the coordinator leaves out the marker of a partition that has no leader just then, and calls the transaction complete
// (KAFKA-20734). The transaction stays open on that partition until the next marker of its producer id, which may say the opposite. Only the
// coordinator knows the right outcome, and it forgets that with InitProducerId and with the next transaction. So there is one rule: a transactional
// id is neither used nor initialized until its last transaction has ended everywhere.
//
// A user with the right Alter on the cluster writes a missing marker itself, in one step. Any other user runs a transaction without records, under
// the same producer id and with the same outcome. That is second best, because a late InitProducerId aborts whichever transaction runs: see claim.go.
type Finisher struct {
	// OnMarker is called for each missing marker that was asked for again. It may be replaced before the Finisher is used.
	OnMarker func()
	// Retries gets the failures of sweeps, and of senders that take their ids. It may be set before the Finisher is used.
	Retries retried.Reporter

	cluster *cluster.Client
	kafka   kafka.Settings // opens the client that writes missing markers
	group   string
	log     *slog.Logger

	inUse   sync.Map      // by the transactional ids of this process, whether a sender is still responsible
	written sync.Map      // the topics that producers of this process have written to
	denied  sync.Map      // by topic, when the brokers last refused to describe its producers
	wake    chan struct{} // see SweepSoon
	shared  sharedLooks

	claiming sync.Mutex
	claims   map[string]*claim // by their ids; missing markers are too rare for the map to need pruning
}

// NewFinisher returns a Finisher for transactions that commit offsets of a consumer group.
func NewFinisher(brokers *cluster.Client, producing kafka.Settings, group string, log *slog.Logger) *Finisher {
	return &Finisher{
		OnMarker: func() {}, cluster: brokers, kafka: producing, group: group, log: log,
		wake: make(chan struct{}, 1), shared: sharedLooks{waiting: make(chan waitingLook)}, claims: map[string]*claim{},
	}
}

var (
	// ErrUnfinished says that the last transaction of an id is over for its coordinator, but is not proven to have ended on all partitions.
	ErrUnfinished = errors.New("the last transaction may still be open")
	// ErrOutcomeErased says that a transaction lacks a marker, and that its id was initialized or used since, as by a release without this check. It comes in a
	// cluster.PartitionError.
	ErrOutcomeErased = errors.New("Kafka has left out its marker, and no longer knows whether it was committed: see docs/operate/kafka.md")

	// errChanged says that the transactional id is in another state by now, and has to be looked at again.
	errChanged = errors.New("its transaction is being ended")
)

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
func (f *Finisher) finish(ctx context.Context, s cluster.Status, found findings) error {
	open := found.Of(s.Producer)
	if _, is := noted(s.Timeout); len(open) == 0 && s.State == cluster.StateEmpty && !is {
		return nil // whoever has initialized the id had all answers
	}
	if err := f.checkUnchanged(ctx, s); err != nil {
		return err
	}
	if len(open) == 0 && !isWritingMarkers(s) && !found.mayHoldOffsets(s) {
		return found.err
	}
	support, err := f.cluster.TransactionSupport(ctx)
	if err != nil {
		return err
	}
	commit, _ := OutcomeOf(s, s.Epoch, support.EndRaisesEpoch)
	for _, h := range open {
		var known bool
		commit, known = OutcomeOf(s, h.Epoch, support.EndRaisesEpoch)
		if !known {
			return cluster.PartitionError{
				TopicPartition: module.TopicPartition{Topic: h.Topic, Partition: h.Partition},
				Err:            fmt.Errorf("the transaction at offset %d: %w", h.From, ErrOutcomeErased),
			}
		}
	}
	if err := f.writeMarkers(ctx, s, open, commit); err != nil {
		return fmt.Errorf("write the markers that Kafka has left out: %w", err)
	}
	for _, h := range open {
		f.OnMarker()
		f.log.Warn("Kafka has left out the marker of a transaction, and was asked for it again",
			"transactional_id", s.ID, "topic", h.Topic, "partition", h.Partition, "offset", h.From, "committed", commit)
	}
	return errChanged
}

// checkUnchanged returns errChanged if the id no longer has the status s.
func (f *Finisher) checkUnchanged(ctx context.Context, s cluster.Status) error {
	now, err := f.cluster.Status(ctx, s.ID)
	if err == nil && now != s {
		return errChanged
	}
	return err
}

func (f *Finisher) writeMarkers(ctx context.Context, s cluster.Status, open []cluster.Hanging, commit bool) error {
	if len(open) == 0 || isWritingMarkers(s) {
		return f.endAgain(ctx, s, open, commit)
	}
	for _, h := range open {
		err := f.cluster.EndHanging(ctx, h, commit)
		if errors.Is(err, cluster.ErrNoMarkers) {
			return f.endAgain(ctx, s, open, commit)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
