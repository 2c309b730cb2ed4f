package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// What the worker writes of its own accord is in one transaction with the effects of everybody else. Were a record that its topic refuses
// written again and again, no transaction would be committed any more. So it is held back:
//
//	refused    the transaction is aborted, once, and the refusal noted                                 committer
//	held       what comes for that topic from then on becomes a row of the outbox                      loop
//	looked at  the row waits until the topic is seen to take it; a missing topic is created again      lane of the outbox
//	released   a transaction removes the row and writes the record                                     loop
//
// A row is in the changelog, so no message is done before what became of it is committed, and a record is written once.

// ownTopics knows which of the topics that the worker writes of its own accord take records. Any goroutine may use it.
type ownTopics struct {
	client  *kgo.Client
	catalog *egress.Catalog
	topics  *calls.Topics

	mu      sync.Mutex
	strikes map[string]int   // transactions in a row that failed over a topic, for a reason that is not known to be the topic's
	silent  map[string]error // topics that did not answer in time, and why
}

const (
	// untold is how long a topic is not tried again that refuses records for a reason that no look-up shows, at first: each trial may
	// cost a transaction.
	untold = 30 * time.Second
	// untoldAudit is the same for the topic with the changes of operators. They wait for an answer, and nothing else goes there.
	untoldAudit = 5 * time.Second
	// mostStrikes is how many transactions in a row may fail over a topic for a reason that may pass.
	mostStrikes = 3
	// mostSizes is the same for a record's size: a smaller limit is tried each time, where the cluster does not tell it.
	mostSizes = 12
)

func newOwnTopics(client *kgo.Client, asks *cluster.Client, refusalAge time.Duration) *ownTopics {
	catalog := egress.NewCatalog(egress.Options{RefusalAge: refusalAge})
	return &ownTopics{client: client, catalog: catalog, topics: calls.NewTopics(asks, catalog, false), strikes: map[string]int{}, silent: map[string]error{}}
}

// refused notes that a topic did not take a record, and reports whether that will not pass by itself.
func (o *ownTopics) refused(r *kgo.Record, err error) bool {
	if isOfProducer(err) {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.strikes[r.Topic]++
	why, most := egress.Explain(r.Topic, err), mostStrikes
	tooLarge := why != nil && why.Reason == egress.TooLarge
	if tooLarge {
		most = mostSizes
	}
	switch {
	case why != nil && why.Reason == egress.UnknownTopic:
		o.catalog.Forget(r.Topic) // a look-up tells whether it is there
	case why != nil && why.Reason == egress.InvalidRecord && r.Key == nil:
		o.catalog.Refuse(&kgo.Record{Topic: r.Topic}, err, time.Now())
	case why != nil && !tooLarge || o.strikes[r.Topic] >= most:
		o.catalog.RefuseTopic(r.Topic, err, time.Now())
	default:
		return false
	}
	return true
}

// took notes that a transaction with these records is committed.
func (o *ownTopics) took(records []*kgo.Record) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.strikes) == 0 {
		return
	}
	for _, r := range records {
		delete(o.strikes, r.Topic)
	}
}

// hangs finds out whether a topic takes no writes now, after a transaction with a record for it ran out of time.
func (o *ownTopics) hangs(ctx context.Context, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, inquiryTimeout)
	defer cancel()
	found, err := topics.Unwritable(ctx, o.client, topic)
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.silent, topic)
	if err == nil && len(found) > 0 {
		o.silent[topic] = errors.New(found[0])
	}
	return o.silent[topic]
}

// late notes that a transaction with a record for a topic ran out of time, and gives the reason. Perhaps the topic was the cause, and it
// costs nobody else anything to write there later.
func (o *ownTopics) late(ctx context.Context, topic string, err error) error {
	if why := o.hangs(ctx, topic); why != nil {
		return why
	}
	o.catalog.RefuseTopic(topic, err, time.Now())
	return err
}

// takes returns why a topic does not take a record with this key, nil when nothing speaks against it, with its number of partitions.
func (o *ownTopics) takes(ctx context.Context, topic string, key []byte) (partitions int32, err error) {
	o.mu.Lock()
	silent := o.silent[topic] != nil
	o.mu.Unlock()
	if silent {
		if err := o.hangs(ctx, topic); err != nil {
			return 0, err
		}
	}
	for {
		verdict := o.catalog.Check(&kgo.Record{Topic: topic, Key: key}, time.Now())
		switch verdict.Outcome {
		case egress.OK:
			return verdict.Partitions, nil
		case egress.Refused:
			return 0, verdict.Refusal
		}
		if err := o.topics.Learn(ctx, topic); err != nil {
			return 0, fmt.Errorf("look up topic %s: %w", topic, err)
		}
	}
}

// isUnknownTopic tells the error of takes for a topic that does not exist.
func isUnknownTopic(err error) bool {
	var why *egress.Refusal
	return errors.As(err, &why) && why.Reason == egress.UnknownTopic
}

// holding holds records of one kind back, and is the target of their rows in the outbox.
type holding struct {
	name     string // of that target. It has no slash, so no egress has it
	what     string // the records
	topic    topics.Topic
	own      *ownTopics
	log      *slog.Logger
	ids      []string // one of each partition of the application, see put
	recreate bool     // the topic is created again when it is missing

	hindrance  atomic.Pointer[hindrance] // nil: the topic takes them, as far as is known
	partitions atomic.Int32              // of the topic, as it was seen last; 0: as at the start

	mu      sync.Mutex
	created time.Time // when it was last tried to create the topic
	failed  error     // what came of it
}

// recreateEvery is the pause before a topic is created again that could not be.
const recreateEvery = 5 * time.Second

// holds reports whether the records have to wait.
func (h *holding) holds() bool { return h.hindrance.Load() != nil }

// hindrance is why a topic takes no records, and what to do about it.
type hindrance struct{ why, advice string }

// refuse lets the records wait from now on.
func (h *holding) refuse(err error) {
	now := hindrance{err.Error(), h.advice(err)}
	if h.hindrance.Swap(&now) == nil {
		h.log.Warn("a topic refuses what the worker writes there: it is held back until the topic accepts it, everything else continues",
			"held_back", h.what, "topic", h.topic.Name, "error", err, "advice", now.advice, "metric", "statefun_outbox_waiting_rows", "target", h.name)
	}
}

// took lets the records go straight to their topic again, which has taken one.
func (h *holding) took() {
	if h.hindrance.Load() != nil && h.hindrance.Swap(nil) != nil {
		h.log.Info("a topic accepts held-back records again", "held_back", h.what, "topic", h.topic.Name)
	}
}

// advice says what to do about a refusal.
func (h *holding) advice(err error) string {
	var why *egress.Refusal
	if !errors.As(err, &why) {
		why = egress.Explain(h.topic.Name, err)
	}
	if why != nil {
		switch why.Reason {
		case egress.UnknownTopic:
			if !h.recreate {
				return "Restart a worker, which creates topic " + h.topic.Name + " again"
			}
			return "Create topic " + h.topic.Name + " again, or allow the workers to"
		case egress.NotAuthorized:
			return "Allow the workers Write and Describe on topic " + h.topic.Name
		case egress.KeyRequired, egress.InvalidRecord:
			return "Set cleanup.policy=delete for topic " + h.topic.Name
		}
	}
	return "Check the settings and the replicas of topic " + h.topic.Name + ", and the cluster's policies"
}

// mostSender is how long an id may be to be the sender of a row: recordsize.RowOverhead covers it.
const mostSender = 200

// put puts a record that has to wait into the outbox of a partition. A row lies where its sender belongs: else a rescale would move it, and
// the next worker would take the partitions for changed by hand. So it has another sender if id belongs to another partition.
func (h *holding) put(p *partition, id string, payload []byte) {
	if len(id) > mostSender || router.Partition(id, int32(len(h.ids))) != p.id {
		id = h.ids[p.id]
	}
	p.outbox.Put(time.Now(), id, h.name, payload)
}

// heldBackOf is what is held back of a partition.
func heldBackOf(p *partition, all ...*holding) (list []control.HeldBack) {
	for _, h := range all {
		rows, since := p.outbox.Waits(h.name)
		if rows == 0 {
			continue
		}
		found := control.HeldBack{What: h.what, Topic: h.topic.Name, Records: rows}
		if !since.IsZero() {
			found.Since = &since
		}
		if r := h.hindrance.Load(); r != nil {
			found.Why, found.Advice = r.why, r.advice
		}
		list = append(list, found)
	}
	return list
}

// Begin is outbox.Target's.
func (h *holding) Begin(ctx context.Context) error { return ctx.Err() }

// Send is outbox.Target's.
func (h *holding) Send() {}

// Deliver is outbox.Target's. It delivers nothing: the record goes with the transaction that removes the row.
func (h *holding) Deliver(ctx context.Context, item outbox.Item, done func(error)) {
	r, err := outbox.ParseRecord(item.Payload)
	if err == nil {
		err = h.takes(ctx, r.Key)
	}
	done(err)
}

// takes returns why the topic does not take a record with this key yet.
func (h *holding) takes(ctx context.Context, key []byte) error {
	partitions, err := h.own.takes(ctx, h.topic.Name, key)
	var why *egress.Refusal
	if errors.As(err, &why) && why.Reason == egress.UnknownTopic && h.recreate {
		err = h.create(ctx, err)
	}
	if err != nil {
		if ctx.Err() == nil {
			h.refuse(err)
		}
		return err
	}
	h.partitions.Store(partitions)
	return nil
}

// create creates the missing topic as it was. Its error says that the topic cannot be used yet, in any case.
func (h *holding) create(ctx context.Context, missing error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.created) < recreateEvery {
		if h.failed != nil {
			return fmt.Errorf("%w; it cannot be created: %w", missing, h.failed)
		}
		return missing
	}
	_, h.failed = topics.CreateTopic(ctx, h.own.client, h.topic)
	h.created = time.Now()
	if h.failed != nil {
		return fmt.Errorf("%w; it cannot be created: %w", missing, h.failed)
	}
	h.own.catalog.Forget(h.topic.Name)
	h.log.Warn("a topic was missing and is created again, without what it had", "topic", h.topic.Name)
	return missing
}

// isOfProducer tells an error of the producer, or of its transaction, from one of a record or its topic.
func isOfProducer(err error) bool {
	return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) || errors.Is(err, kerr.InvalidProducerIDMapping) ||
		errors.Is(err, kerr.OutOfOrderSequenceNumber) || errors.Is(err, kerr.UnknownProducerID) || errors.Is(err, kerr.InvalidTxnState) ||
		errors.Is(err, kerr.TransactionAbortable) || errors.Is(err, kerr.TransactionalIDAuthorizationFailed) ||
		errors.Is(err, kgo.ErrClientClosed) || errors.Is(err, context.Canceled)
}
