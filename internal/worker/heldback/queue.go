package heldback

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/router"
)

const (
	// recreateEvery is the pause between two attempts to create a missing topic.
	recreateEvery = 5 * time.Second
	// maxSenderBytes is the longest id that may be the sender of a row, because recordsize.RowOverhead allows for no more.
	maxSenderBytes = 200
)

// Queue holds back the records of one kind. They wait as rows of the outbox, and the Queue is the outbox.Target of these rows.
type Queue struct {
	// Name is the name of the target in the outbox. It has no slash, so no egress has the same name.
	Name string
	// Topic is where the records belong.
	Topic topics.Topic

	what     string // names the records for operators
	checker  *checker
	log      *slog.Logger
	ids      []string // an id in each partition of the application, see Put
	recreate bool     // the topic is created again when it is missing

	refusal    atomic.Pointer[refusal] // nil while the topic is believed to accept the records
	partitions atomic.Int32

	mu        sync.Mutex
	createdAt time.Time // when the last attempt to create the topic ended
	createErr error     // the result of that attempt
}

// refusal says why a topic accepts no records, and what an operator can do about it.
type refusal struct{ why, advice string }

// Holds reports whether the topic is believed to refuse the records. New dead letters must then be given to Put.
func (q *Queue) Holds() bool { return q.refusal.Load() != nil }

// Partitions returns how many partitions the topic had at the last check, or 0 if there was no check since the start.
func (q *Queue) Partitions() int32 { return q.partitions.Load() }

// Put holds a record back in box, the outbox of the given partition. A row must lie in the partition of its sender: otherwise a rescale would
// move the row, and the next worker would conclude that somebody has changed the partitions by hand. So the row gets another sender if id
// belongs to another partition.
func (q *Queue) Put(partition int32, box *outbox.Partition, id string, payload []byte) {
	if len(id) > maxSenderBytes || router.Partition(id, int32(len(q.ids))) != partition {
		id = q.ids[partition]
	}
	box.Put(time.Now(), id, q.Name, payload)
}

// hold notes that the topic refuses the records with err.
func (q *Queue) hold(err error) {
	now := refusal{err.Error(), q.advice(err)}
	if q.refusal.Swap(&now) == nil {
		q.log.Warn("a topic refuses what the worker writes there: it is held back until the topic accepts it, everything else continues",
			"held_back", q.what, "topic", q.Topic.Name, "error", err, "advice", now.advice, "metric", "statefun_outbox_waiting_rows", "target", q.Name)
	}
}

// resume lets new records go straight to the topic again.
func (q *Queue) resume() {
	if q.refusal.Load() != nil && q.refusal.Swap(nil) != nil {
		q.log.Info("a topic accepts held-back records again", "held_back", q.what, "topic", q.Topic.Name)
	}
}

// advice tells an operator what to do about a refusal.
func (q *Queue) advice(err error) string {
	var why *egress.Refusal
	if !errors.As(err, &why) {
		why = egress.Explain(q.Topic.Name, err)
	}
	if why != nil {
		switch why.Reason {
		case egress.UnknownTopic:
			if !q.recreate {
				return "Restart a worker, which creates topic " + q.Topic.Name + " again"
			}
			return "Create topic " + q.Topic.Name + " again, or allow the workers to"
		case egress.NotAuthorized:
			return "Allow the workers Write and Describe on topic " + q.Topic.Name
		case egress.KeyRequired, egress.InvalidRecord:
			return "Set cleanup.policy=delete for topic " + q.Topic.Name
		}
	}
	return "Check the settings and the replicas of topic " + q.Topic.Name + ", and the cluster's policies"
}

// Begin has nothing to prepare, because a Queue produces no records itself.
func (q *Queue) Begin(ctx context.Context) error { return ctx.Err() }

// Send has nothing to flush, because a Queue produces no records itself.
func (q *Queue) Send() {}

// Deliver only checks that the topic would accept the record. The loop then writes the record in the transaction that removes its row.
func (q *Queue) Deliver(ctx context.Context, item outbox.Item, done func(error)) {
	r, err := outbox.ParseRecord(item.Payload)
	if err == nil {
		err = q.check(ctx, r.Key)
	}
	done(err)
}

// check returns why the topic does not accept a record with this key yet, or nil.
func (q *Queue) check(ctx context.Context, key []byte) error {
	partitions, err := q.checker.check(ctx, q.Topic.Name, key)
	if isUnknownTopic(err) && q.recreate {
		err = q.create(ctx, err)
	}
	if err != nil {
		if ctx.Err() == nil {
			q.hold(err)
		}
		return err
	}
	q.partitions.Store(partitions)
	return nil
}

// create creates the missing topic with its former settings. It always returns an error that wraps missing, because even a topic that was
// created cannot be used before the next check.
func (q *Queue) create(ctx context.Context, missing error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(q.createdAt) >= recreateEvery {
		q.createErr = topics.CreateOnDemand(ctx, q.checker.admin, q.Topic)
		q.createdAt = time.Now()
		if q.createErr == nil {
			q.checker.catalog.Forget(q.Topic.Name)
			q.log.Warn("a topic was missing and is created again, without what it had", "topic", q.Topic.Name)
		}
	}
	if q.createErr != nil {
		return fmt.Errorf("%w; it cannot be created: %w", missing, q.createErr)
	}
	return missing
}
