// Package heldback holds back the records that the application's own topics refuse, until the topics accept them again.
//
// Dead letters and audit records are in one transaction with the effects of all functions. If the worker wrote a
// refused record again and again, no transaction would be committed any more. So the record goes through these stages:
//
//	refused    the transaction is aborted once, and the Set notes the refusal                          commit
//	held       each further record for that topic becomes a row of the outbox                          loop
//	checked    the row waits until the topic accepts records; a missing topic is created again         lane of the outbox
//	released   one transaction removes the row and writes the record                                   loop
//
// The row is in the changelog, so no message is done before its outcome is committed, and each record is written once. An audit record is not
// held back: the operator's change is refused instead.
//
// A message that the mailbox refuses is not held back either: timers wait only for what is in a topic, and would overtake it. Its transaction
// is aborted. Workers up to 0.7.0 did hold such messages back, and their rows are still checked and released.
//
// Any goroutine may use the types of this package, but only the loop may call a method that takes an outbox.Partition.
package heldback

import (
	"context"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// Set has everything that is held back for one worker.
type Set struct {
	// Mail has the messages for the mailbox topic that 0.7.0 and earlier held back, and those that must stay behind them.
	Mail *Queue
	// Keyed and Keyless hold dead letters with and without a key. They are separate because a compacted topic refuses only those without.
	Keyed, Keyless *Queue
	// Audit refuses the changes of operators while the audit topic accepts no records.
	Audit *Audit

	checker *checker // shared by the three queues
}

// New returns a Set that holds nothing back yet. It sends no request.
func New(application string, plan *topics.Plan, admin *kgo.Client, asks *cluster.Client, log *slog.Logger) *Set {
	check, ids := newChecker(admin, asks, retryRefusedAfter), router.IDs(plan.Partitions)
	queue := func(name, what string, topic topics.Topic, recreate bool) *Queue {
		return &Queue{Name: name, Topic: topic, what: what, checker: check, log: log, ids: ids, recreate: recreate}
	}
	mailbox, _ := plan.Topic(topics.RoleMailbox)
	deadLetter, _ := plan.Topic(topics.RoleDeadLetter)
	return &Set{
		Mail:    queue("messages", "messages between functions", mailbox, false),
		Keyed:   queue("dead-letters", "dead letters", deadLetter, true),
		Keyless: queue("dead-letters-without-key", "dead letters without a key", deadLetter, true),
		Audit:   &Audit{topic: topics.Audit(application), checker: newChecker(admin, asks, retryAuditAfter)},
		checker: check,
	}
}

// Refused notes that a broker has refused the record r. Letters are the dead letters of the same transaction. Records of other topics than the
// dead-letter topic and the audit topic are ignored.
func (s *Set) Refused(r *kgo.Record, letters []*kgo.Record, err error) {
	switch r.Topic {
	case s.Keyed.Topic.Name:
		s.letterRefused(r, letters, err)
	case s.Audit.topic.Name:
		s.Audit.checker.refused(r, err) // the next change is refused before it can abort a transaction
	}
}

func (s *Set) letterRefused(r *kgo.Record, letters []*kgo.Record, err error) {
	if why := egress.Explain(r.Topic, err); why != nil && why.Reason == egress.InvalidRecord {
		for _, other := range letters { // a broker refuses a batch as a whole
			if other.Key == nil {
				r = other
			}
		}
		if r.Key == nil {
			s.checker.refused(r, err)
			s.Keyless.hold(err)
			return
		}
	}
	if s.checker.refused(r, err) {
		s.Keyed.hold(err)
		s.Keyless.hold(err)
	}
}

// TimedOut notes that the brokers did not acknowledge the records of a transaction in time. Letters and audited say whether the transaction had
// dead letters and audit records. TimedOut asks the brokers, so the loop must not call it.
func (s *Set) TimedOut(ctx context.Context, letters, audited bool, err error) {
	if letters {
		why := s.checker.timedOut(ctx, s.Keyed.Topic.Name, err)
		s.Keyed.hold(why)
		s.Keyless.hold(why)
	}
	if audited {
		_ = s.Audit.checker.timedOut(ctx, s.Audit.topic.Name, err) // the checker keeps the reason, and refuses the next change with it
	}
}

// Committed notes that a transaction with these records is committed, which shows that their topics accept records. Letters are the dead letters
// among the records.
func (s *Set) Committed(records, letters []*kgo.Record) {
	s.checker.committed(records)
	s.Audit.checker.committed(records)
	for _, r := range letters {
		if r.Key == nil {
			s.Keyless.resume()
		}
		s.Keyed.resume()
	}
	if s.Mail.Holds() && slices.ContainsFunc(records, func(r *kgo.Record) bool { return r.Topic == s.Mail.Topic.Name }) {
		s.Mail.resume()
	}
}

// Retry forgets that a topic has refused records, so that a test need not wait for the next attempt.
func (s *Set) Retry(topic string) { s.checker.catalog.Forget(topic) }

// Status tells operators which records are held back in the outbox of one partition.
func (s *Set) Status(box *outbox.Partition) (list []control.HeldBack) {
	for _, q := range []*Queue{s.Mail, s.Keyed, s.Keyless} {
		rows, since := box.Waits(q.Name)
		if rows == 0 {
			continue
		}
		held := control.HeldBack{What: q.what, Topic: q.Topic.Name, Records: rows}
		if !since.IsZero() {
			held.Since = &since
		}
		if r := q.refusal.Load(); r != nil {
			held.Why, held.Advice = r.why, r.advice
		}
		list = append(list, held)
	}
	return list
}
