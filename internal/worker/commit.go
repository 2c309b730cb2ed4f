package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/heldback"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Why a commit did not succeed, beside transaction.ErrOwnership.
var (
	// errRecord: one record was refused, by its own fault; remembered, so that its answer is refused next time.
	errRecord = errors.New("record refused by the broker")
	// errStore: Kafka has the transaction, the disk has not.
	errStore = errors.New("apply to the state folder")
)

// committer brings transactions from their cut into Kafka and the store. At most one is on its way. It belongs to the
// goroutine of that one, and the loop touches nothing of it.
type committer struct {
	*senders
	log     *slog.Logger
	metrics *metrics
	timeout time.Duration // of a transaction
	store   *state.Store
	folder  string // of the store
	peers   *cluster.Group

	// member is this worker in the group as it is now, and an error when it has lost its partitions since their take-over.
	member      func(captured string) (transaction.Member, error)
	deadLetters *deadLetters // only what fits them to their topic
	held        *heldback.Set

	slot int // of the sender that was used last
}

// senders are the producers of transactions, with what they need to know of topics.
type senders struct {
	names   *names
	sizes   *recordsize.Limits
	catalog *egress.Catalog // what is known of the topics that functions write to

	recordedBytes atomic.Int32 // of a batch of recorded calls; set before the first one

	topics *transaction.Topics
	all    [producerSlots]*transaction.Sender // take turns
	turns  int                                // how many of them do
}

// producerSlots is the number of transactional ids of a worker, which take turns; still one transaction runs at a
// time. Kafka answers EndTxn before the transaction's markers are written. A transaction that begins under the same id
// meanwhile is held by the broker for 20 ms and more (add.partitions.to.txn.retry.backoff.ms), or refused with
// CONCURRENT_TRANSACTIONS; under another id it is not.
const producerSlots = transaction.Slots

// turnsOn returns how many transactional ids take turns on a cluster. Of two transactions whose offsets are pending, Kafka keeps the
// offsets that were written later. Redpanda can keep those whose marker came later, and the older offsets would then prove that the
// newer transaction was not committed. Under one id, a transaction begins only when the markers of the one before are written.
func turnsOn(clusterID string) int {
	if kafka.IsRedpanda(clusterID) {
		return 1
	}
	return producerSlots
}

// newSenders returns senders that are still to be opened. Functions may not write to the reserved topics.
func newSenders(names *names, sizes *recordsize.Limits, reserved []string) *senders {
	s := &senders{names: names, sizes: sizes, turns: producerSlots, catalog: egress.NewCatalog(egress.Options{})}
	s.catalog.Reserve(reserved...)
	s.topics = &transaction.Topics{BatchBytes: s.batchBytes, RequestBytes: s.requestBytes, Codec: sizes.SmallCodec, LargeCodec: s.largeCodec}
	return s
}

// open takes all transactional ids of the worker at once, which aborts what its last process left open.
func (s *senders) open(ctx context.Context, id func(slot int) string, log *slog.Logger, config transaction.Config) error {
	group, ctx := errgroup.WithContext(ctx)
	for slot := range producerSlots {
		config := config
		config.ID = id(slot)
		config.Waiting = func(err error) {
			log.Warn("waiting for the transaction coordinator", "transactional_id", id(slot), "error", err)
		}
		group.Go(func() (err error) {
			s.all[slot], err = transaction.OpenSender(ctx, config, s.topics)
			return err
		})
	}
	return group.Wait()
}

func (s *senders) close() {
	for _, one := range s.all {
		if one != nil {
			one.Close()
		}
	}
}

// commit carries a transaction from its cut to the store. It returns why the transaction was not committed, after which
// the next one may begin, or an error that the worker cannot go on from.
//
// The order prevents: offsets BEFORE the records are flushed would commit a position without its effects; the store
// BEFORE EndTxn would keep effects of a transaction that was aborted.
func (c *committer) commit(ctx context.Context, tx *txContent) (aborted, err error) {
	c.slot = (c.slot + 1) % c.turns
	s := c.all[c.slot]
	aborted = c.endTransaction(ctx, s, tx)
	switch {
	case aborted == nil:
		return nil, c.phase("store", func() error { return c.applyToStore(tx) })
	case ctx.Err() != nil:
		return nil, aborted
	}
	return aborted, c.reopen(ctx, s, aborted)
}

// reopen replaces the producer of a transaction that was not committed. A client keeps to the id of a topic as it was first
// seen, so where that was recreated the other producers are replaced too, of which each would lose a transaction to find out.
func (c *committer) reopen(ctx context.Context, s *transaction.Sender, fault error) error {
	stale := []*transaction.Sender{s}
	if errors.Is(fault, kerr.UnknownTopicID) || errors.Is(fault, kerr.UnknownTopicOrPartition) {
		stale = c.all[:]
	}
	for _, s := range stale {
		if err := s.Reopen(ctx); err != nil {
			return err
		}
	}
	return nil
}

// endTransaction returns nil only for a transaction that is committed.
func (c *committer) endTransaction(ctx context.Context, s *transaction.Sender, tx *txContent) error {
	try, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if err := c.phase("produce", func() error { return c.produce(try, s, tx) }); err != nil {
		if errors.Is(err, context.DeadlineExceeded) {
			return c.late(ctx, tx, err)
		}
		return err
	}
	member := func() (transaction.Member, error) { return c.member(tx.captured) }
	if err := c.phase("offsets", func() error { return s.CommitOffsets(try, member, tx.id, c.offsets(tx)) }); err != nil {
		return err
	}
	err := c.phase("end", func() error { return s.End(try) })
	if !errors.Is(err, transaction.ErrUnacknowledged) {
		return err
	}
	c.log.Warn("it is unknown whether the transaction was committed: checking the group's offsets", "transaction", tx.id, "error", err)
	var touched []module.TopicPartition // one of each part proves the commit
	for i := range tx.parts {
		o := tx.parts[i].offsets[0]
		touched = append(touched, module.TopicPartition{Topic: o.topic, Partition: o.partition})
	}
	committed, unknown := s.Outcome(ctx, c.peers, tx.id, touched)
	if unknown != nil {
		return unknown
	}
	c.metrics.unknown.Inc()
	c.log.Info("the group's offsets show whether the transaction was committed", "transaction", tx.id, "committed", committed)
	if committed {
		return nil
	}
	return fmt.Errorf("the transaction was not committed: %w", err)
}

// late notes that the records of a transaction were not taken in time, and returns why it has failed.
func (c *committer) late(ctx context.Context, tx *txContent, err error) error {
	c.held.TimedOut(ctx, len(tx.letters) > 0, len(tx.requests) > 0, err)
	if len(tx.pages) > 0 { // perhaps their topic was the cause
		return fmt.Errorf("%w, or other records: %w", errRecording, err)
	}
	return err
}

// phase measures a part of a commit.
func (c *committer) phase(name string, part func() error) error {
	began := time.Now()
	defer func() { c.metrics.phases.WithLabelValues(name).Observe(time.Since(began).Seconds()) }()
	return part()
}

// offsets are those of the group that a transaction changes.
func (c *committer) offsets(tx *txContent) (offsets []transaction.Offset) {
	for i := range tx.parts {
		for _, o := range tx.parts[i].offsets {
			offsets = append(offsets, transaction.Offset{
				Topic: o.topic, TopicID: c.names.topicIDs.Of(o.topic), Partition: o.partition, Offset: o.offset, Guess: tx.parts[i].guess,
				Recording: tx.parts[i].run,
			})
		}
	}
	return offsets
}

// applyToStore puts the committed rows into the store, one batch with the positions. A partition under restore keeps
// its position: if a commit moved it, the replay would skip the rows in between.
func (c *committer) applyToStore(tx *txContent) error {
	changes := make([]state.Change, 0, len(tx.parts))
	for i := range tx.parts {
		part := &tx.parts[i]
		if part.task == nil || len(part.rows) == 0 {
			continue
		}
		changes = append(changes, state.Change{Partition: part.id, Rows: part.rows, Position: state.Position{
			Offset: part.last + 1, TopicID: c.names.changelogID(), CaughtUpAt: tx.cutAt,
		}})
	}
	for i := range tx.barriers {
		acknowledged(tx.barriers[i], tx)
	}
	if len(changes) == 0 {
		return nil
	}
	if err := c.store.Apply(changes); err != nil {
		return fmt.Errorf("%w %s: %w", errStore, c.folder, err)
	}
	return nil
}
