// Package commit writes one transaction to Kafka, and then to the store.
//
// The worker's loop cuts a Transaction, hands it to Committer.Commit on another goroutine, and gets the outcome back. The committer cannot reach
// the loop's data: it has only the Transaction and what Config lists.
package commit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/heldback"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// These errors, and transaction.ErrOwnership, say why a commit has failed.
var (
	// ErrRecordRefused means that a broker has refused one record for a fault of that record. The catalog remembers the fault, so the answer
	// that has the record is refused when it comes again.
	ErrRecordRefused = errors.New("record refused by the broker")
	// ErrRecording means that the transaction has failed, or may have failed, because of its recorded calls.
	ErrRecording = errors.New("write the recorded calls")
	// ErrStore means that the store cannot be written. Kafka may have transactions that the disk has not.
	ErrStore = errors.New("apply to the state folder")
)

// Store is the state.Store that gets the committed rows.
type Store interface {
	Position(partition int32) (at state.Position, known bool, err error)
	Apply(changes []state.Change) error
}

// Config is everything that a Committer knows of the worker. The committer calls the two functions on its own goroutine.
type Config struct {
	Store    Store
	StateDir string // the folder of Store, for error messages
	Group    *cluster.Group
	HeldBack *heldback.Set // is told when one of the application's own topics refuses records
	Timeout  time.Duration // bounds the Kafka transaction
	Log      *slog.Logger
	Retries  retried.Reporter

	Phases          *prometheus.HistogramVec // measures the duration of each phase
	UnknownOutcomes prometheus.Counter       // counts the transactions whose outcome had to be looked up

	// Member returns the worker's present identity in the group. It fails if the worker has lost its partitions since it had this token.
	Member func(token string) (transaction.Member, error)
	// Fit shortens a dead letter until the dead-letter topic accepts it.
	Fit func(deadLetter *kgo.Record)
}

// Committer commits the transactions of one worker, one at a time.
type Committer struct {
	Config
	*Senders
	slot  int          // the index of the sender that was used last
	spare []kgo.Record // empty memory for the records of rows, to which no client refers
	jobs  chan func()

	mailboxRefuses bool // it has accepted no message since it refused one
}

// New returns a Committer that uses the open senders.
func New(s *Senders, c Config) *Committer {
	return &Committer{Config: c, Senders: s, jobs: make(chan func(), 1)}
}

// Run is the committer's goroutine. It runs the jobs of Start until done is closed. On a new goroutine, each commit would first grow the stack.
func (c *Committer) Run(done <-chan struct{}) {
	for {
		select {
		case job := <-c.jobs:
			job()
		case <-done:
			return
		}
	}
}

// Start hands Run a job that calls Commit. It does not block if the Commit of the job before has returned.
func (c *Committer) Start(job func()) { c.jobs <- job }

func (c *Committer) nextSlot() int { return (c.slot + 1) % c.slots }

// Commit writes tx to Kafka and then to the store. It has three outcomes:
//
//   - Both results are nil: tx is committed, and its rows are in the store.
//   - Only aborted is set: tx is not committed, or its outcome cannot be known (transaction.ErrOutcomeUnknown). The next transaction may begin.
//   - Err is set: the worker cannot go on.
//
// The order of the phases matters. Offsets BEFORE the records are flushed would commit a position without its effects. The store BEFORE EndTxn
// would keep the effects of a transaction that is then aborted.
func (c *Committer) Commit(ctx context.Context, tx *Transaction) (aborted, err error) {
	c.slot = c.nextSlot()
	s := c.all[c.slot]
	if err := c.phase("markers", func() error { return s.Ready(ctx) }); err != nil {
		return nil, err
	}
	aborted = c.commitToKafka(ctx, s, tx)
	switch {
	case aborted == nil:
		return nil, c.phase("store", func() error { return c.applyToStore(tx) })
	case ctx.Err() != nil:
		return nil, aborted
	}
	if errors.Is(aborted, kerr.GroupAuthorizationFailed) || errors.Is(aborted, kerr.TopicAuthorizationFailed) && !errors.Is(aborted, ErrRecordRefused) {
		defer backoff.Sleep(ctx, deniedPause)
	}
	return aborted, c.reopen(ctx, s, aborted)
}

// deniedPause follows a transaction that has failed for a missing right. The next one would fail at once too, and call all its functions again.
const deniedPause = 250 * time.Millisecond

// commitToKafka returns nil only if tx is committed.
func (c *Committer) commitToKafka(ctx context.Context, s *transaction.Sender, tx *Transaction) error {
	try, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	if err := c.phase("produce", func() error { return c.produce(try, s, tx) }); err != nil {
		err = c.blameEgress(ctx, tx, err)
		if errors.Is(err, context.DeadlineExceeded) {
			return c.timedOut(ctx, tx, err)
		}
		return err
	}
	c.all[c.nextSlot()].Prepare()
	if err := c.phase("offsets", func() error { return s.CommitOffsets(try, c.memberOf(tx), tx.ID, c.offsets(tx)) }); err != nil {
		return err
	}
	err := c.phase("end", func() error { return s.End(try) })
	if !errors.Is(err, transaction.ErrUnacknowledged) {
		return err
	}
	c.Log.Warn("it is unknown whether the transaction was committed: checking the group's offsets", "transaction", tx.ID, "error", err)
	var touched []module.TopicPartition // one offset of each part proves the commit
	for i := range tx.Parts {
		o := tx.Parts[i].Offsets[0]
		touched = append(touched, module.TopicPartition{Topic: o.Topic, Partition: o.Partition})
	}
	committed, unknown := s.Outcome(ctx, c.Group, tx.ID, touched)
	if unknown != nil {
		return unknown
	}
	c.UnknownOutcomes.Inc()
	c.Log.Info("the group's offsets show whether the transaction was committed", "transaction", tx.ID, "committed", committed)
	if committed {
		return nil
	}
	return fmt.Errorf("the transaction was not committed: %w", err)
}

// memberOf returns Config.Member for the token of tx.
func (c *Committer) memberOf(tx *Transaction) func() (transaction.Member, error) {
	return func() (transaction.Member, error) { return c.Member(tx.Token) }
}

// timedOut notes that the brokers did not acknowledge the records of tx in time, and returns why tx is aborted.
func (c *Committer) timedOut(ctx context.Context, tx *Transaction, err error) error {
	c.HeldBack.TimedOut(ctx, len(tx.Letters) > 0, tx.Audited, err)
	if len(tx.pages) > 0 { // the topic of recorded calls may have been the cause
		return fmt.Errorf("%w, or other records: %w", ErrRecording, err)
	}
	return err
}

// phase runs one phase of a commit, and measures its duration.
func (c *Committer) phase(name string, run func() error) error {
	began := time.Now()
	defer func() { c.Phases.WithLabelValues(name).Observe(time.Since(began).Seconds()) }()
	return run()
}

// offsets returns the group offsets of all parts of tx, complete with topic ids and metadata.
func (c *Committer) offsets(tx *Transaction) (offsets []transaction.Offset) {
	for i := range tx.Parts {
		part := &tx.Parts[i]
		for _, o := range part.Offsets {
			o.TopicID, o.Guess, o.Recording = c.topics.IDs.Of(o.Topic), part.Restoring, part.RecordingRun
			offsets = append(offsets, o)
		}
	}
	return offsets
}

// applyToStore writes the committed rows and their changelog positions to the store, in one batch. A partition under restore keeps its
// position: if a commit moved it, the replay would skip the rows in between.
func (c *Committer) applyToStore(tx *Transaction) error {
	changes := make([]state.Change, 0, len(tx.Parts))
	for i := range tx.Parts {
		part := &tx.Parts[i]
		if part.Restoring || len(part.Rows) == 0 {
			continue
		}
		changes = append(changes, state.Change{Partition: part.Partition, Rows: part.Rows, Position: state.Position{
			Offset: part.lastOffset + 1, TopicID: c.topics.ChangelogID(), CaughtUpAt: tx.CutAt, LeaderEpoch: part.leaderEpoch,
		}})
	}
	tx.acknowledgeBarriers()
	if len(changes) == 0 {
		return nil
	}
	if err := c.Store.Apply(changes); err != nil {
		return fmt.Errorf("%w %s: %w", ErrStore, c.StateDir, err)
	}
	return nil
}
