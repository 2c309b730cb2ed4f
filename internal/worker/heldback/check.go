package heldback

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
)

const (
	// retryRefusedAfter is the first pause before a topic is tried again that refuses records for a reason that no metadata shows. Each attempt
	// may cost a transaction.
	retryRefusedAfter = 30 * time.Second
	// retryAuditAfter is that pause for the audit topic. It is shorter because operators wait for an answer, and nothing else goes to that topic.
	retryAuditAfter = 5 * time.Second
	// maxFailures is how many transactions in a row may fail on one topic, for a reason that may be transient, before its records are held back.
	maxFailures = 3
	// maxSizeFailures replaces maxFailures for a record that is too large: if the cluster does not tell its limit, each attempt tries a smaller one.
	maxSizeFailures = 12
	// replicaCheckTimeout bounds the request that finds out whether a topic has enough replicas in sync.
	replicaCheckTimeout = 5 * time.Second
	// newTopicRetry is the pause between two checks of a topic that was just created, because brokers learn of it one by one.
	newTopicRetry = 50 * time.Millisecond
)

// checker knows which of the application's own topics accept records.
type checker struct {
	admin   *kgo.Client
	catalog *egress.Catalog
	topics  *calls.Topics

	mu         sync.Mutex
	failures   map[string]int   // by topic: transactions in a row that failed on it, for a reason that is not known to be the topic's
	unwritable map[string]error // by topic: why it did not acknowledge records in time
}

func newChecker(admin *kgo.Client, asks *cluster.Client, retryAfter time.Duration) *checker {
	catalog := egress.NewCatalog(egress.Options{RefusalAge: retryAfter})
	return &checker{
		admin: admin, catalog: catalog, topics: calls.NewTopics(asks, catalog, false), failures: map[string]int{}, unwritable: map[string]error{},
	}
}

// refused notes that a topic has refused a record, and reports whether the refusal is likely to last.
func (c *checker) refused(r *kgo.Record, err error) bool {
	if IsProducerError(err) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures[r.Topic]++
	why, most := egress.Explain(r.Topic, err), maxFailures
	tooLarge := why != nil && why.Reason == egress.TooLarge
	if tooLarge {
		most = maxSizeFailures
	}
	switch {
	case why != nil && why.Reason == egress.UnknownTopic:
		c.catalog.Forget(r.Topic) // the next check asks whether the topic exists
	case why != nil && why.Reason == egress.InvalidRecord && r.Key == nil:
		c.catalog.Refuse(&kgo.Record{Topic: r.Topic}, err, time.Now())
	case why != nil && !tooLarge || c.failures[r.Topic] >= most:
		c.catalog.RefuseTopic(r.Topic, err, time.Now())
	default:
		return false
	}
	return true
}

// committed resets the count of failures for the topics of these records.
func (c *checker) committed(records []*kgo.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.failures) == 0 {
		return
	}
	for _, r := range records {
		delete(c.failures, r.Topic)
	}
}

// checkReplicas asks the brokers whether a topic can be written to now. It returns and remembers the reason if not.
func (c *checker) checkReplicas(ctx context.Context, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, replicaCheckTimeout)
	defer cancel()
	reasons, err := topics.Unwritable(ctx, c.admin, topic)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.unwritable, topic)
	if err == nil && len(reasons) > 0 {
		c.unwritable[topic] = errors.New(reasons[0])
	}
	return c.unwritable[topic]
}

// timedOut notes that a transaction with a record for a topic ran out of time, and returns the reason. The topic counts as refusing even if it
// looks healthy: it may have been the cause, and writing there later delays nobody else.
func (c *checker) timedOut(ctx context.Context, topic string, err error) error {
	if why := c.checkReplicas(ctx, topic); why != nil {
		return why
	}
	c.catalog.RefuseTopic(topic, err, time.Now())
	return err
}

// check returns the number of partitions of a topic, or why the topic would refuse a record with this key.
func (c *checker) check(ctx context.Context, topic string, key []byte) (partitions int32, err error) {
	c.mu.Lock()
	wasUnwritable := c.unwritable[topic] != nil
	c.mu.Unlock()
	if wasUnwritable {
		if err := c.checkReplicas(ctx, topic); err != nil {
			return 0, err
		}
	}
	for {
		verdict := c.catalog.Check(&kgo.Record{Topic: topic, Key: key}, time.Now())
		switch verdict.Outcome {
		case egress.OK:
			return verdict.Partitions, nil
		case egress.Refused:
			return 0, verdict.Refusal
		}
		if err := c.topics.Learn(ctx, topic); err != nil {
			return 0, fmt.Errorf("look up topic %s: %w", topic, err)
		}
	}
}

// PrepareTopic creates a topic if it is missing, checks that it accepts records in all wanted partitions, and returns the size of the largest
// batch that it accepts. PrepareTopic asks the brokers, so the loop must not call it.
func PrepareTopic(ctx context.Context, admin *kgo.Client, asks *cluster.Client, wanted topics.Topic) (batchBytes int32, err error) {
	c := newChecker(admin, asks, retryRefusedAfter)
	partitions, err := c.check(ctx, wanted.Name, nil)
	if isUnknownTopic(err) {
		if err := topics.CreateOnDemand(ctx, admin, wanted); err != nil {
			return 0, fmt.Errorf("topic %s cannot be created: create it with %s, or allow this worker to: %w", wanted.Name, wanted.CreatedBy(), err)
		}
		for (isUnknownTopic(err) || kerr.IsRetriable(err)) && backoff.Sleep(ctx, newTopicRetry) {
			c.catalog.Forget(wanted.Name)
			partitions, err = c.check(ctx, wanted.Name, nil)
		}
	}
	if err == nil {
		err = c.checkReplicas(ctx, wanted.Name)
	}
	switch {
	case err != nil:
		return 0, err
	case partitions < wanted.Partitions:
		return 0, fmt.Errorf("topic %s has %d partitions and the application %d: add the others, or delete the topic", wanted.Name, partitions, wanted.Partitions)
	}
	return c.catalog.BatchBytes(wanted.Name, time.Now()), nil
}

// isUnknownTopic reports whether an error of check means that the topic does not exist.
func isUnknownTopic(err error) bool {
	var why *egress.Refusal
	return errors.As(err, &why) && why.Reason == egress.UnknownTopic
}

// IsProducerError reports whether err is about the producer or its transaction, and so says nothing about a record or its topic.
func IsProducerError(err error) bool {
	return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) || errors.Is(err, kerr.InvalidProducerIDMapping) ||
		errors.Is(err, kerr.OutOfOrderSequenceNumber) || errors.Is(err, kerr.UnknownProducerID) || errors.Is(err, kerr.InvalidTxnState) ||
		errors.Is(err, kerr.TransactionAbortable) || errors.Is(err, kerr.TransactionalIDAuthorizationFailed) ||
		errors.Is(err, kgo.ErrClientClosed) || errors.Is(err, context.Canceled)
}
