package statefile

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
)

const (
	// journalPatience bounds the wait for the journal to come or to go.
	journalPatience = 60 * time.Second
	journalRetry    = 50 * time.Millisecond
)

// beginJournal keeps workers from starting until the whole savepoint is there.
func (m *move) beginJournal() error {
	if m.report.DryRun {
		return nil
	}
	name := topics.RescaleJournal(m.report.Application)
	_, err := topics.CreateTopic(m.ctx, m.Admin, topics.Topic{
		Name: name, Partitions: topics.ImportPartitions, Replication: -1, Configs: offline.JournalSettings(),
	})
	if err != nil {
		return fmt.Errorf("create topic %s, which keeps workers from starting before all is imported: %w", name, err)
	}
	if err := m.awaitJournal(func(g topics.Generations) bool { return g.Importing && g.Topics[name].Usable }); err != nil {
		return err
	}
	entry, err := offline.Entry{Work: offline.Import, Savepoint: m.name}.Record(m.report.Application)
	if err != nil {
		return err
	}
	m.Writer.Put(m.ctx, entry)
	if err := m.commit(m.ctx); err != nil {
		return err
	}
	return m.begin()
}

// checkSame refuses another savepoint than the one whose import is incomplete: states that only that one has would stay.
func (m *move) checkSame() error {
	last, err := m.LastEntry(m.ctx)
	switch {
	case err != nil:
		return err
	case last.Work == "":
		return m.checkEmpty(topics.RescaleJournal(m.report.Application))
	case last.Savepoint != m.name:
		return fmt.Errorf("%w: the import of savepoint %s into application %s is incomplete: run it again, or give another id with --application-id",
			ErrRefused, last.Savepoint, m.report.Application)
	}
	return nil
}

// checkEmpty refuses states that are there before the journal has an entry: nobody knows of which savepoint they are.
func (m *move) checkEmpty(journal string) error {
	spans, err := m.Spans(m.ctx, m.report.Changelog, m.partitions, nil)
	if err != nil {
		return err
	}
	for _, s := range spans {
		if s.Last >= s.From {
			return fmt.Errorf("%w: topic %s does not show which savepoint the states in %s are from: delete both topics and run it again",
				ErrRefused, journal, m.report.Changelog)
		}
	}
	return nil
}

// endJournal lets workers start.
func (m *move) endJournal() error {
	if m.report.DryRun {
		return nil
	}
	if err := m.CheckPlace(m.ctx); err != nil { // a run that was suspended must not delete the journal of the next one
		return err
	}
	name := topics.RescaleJournal(m.report.Application)
	_, err := m.Adm.DeleteTopic(m.ctx, name)
	if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("everything is imported, but topic %s keeps workers from starting: delete it: %w", name, err)
	}
	return m.awaitJournal(func(g topics.Generations) bool { return !g.Importing })
}

// awaitJournal waits until the brokers know that the journal was created or deleted.
func (m *move) awaitJournal(done func(topics.Generations) bool) error {
	for until := time.Now().Add(journalPatience); ; {
		g, err := topics.FindGenerations(m.ctx, m.Admin, m.report.Application)
		switch {
		case err == nil && done(g):
			return nil
		case time.Now().After(until):
			return errors.Join(fmt.Errorf("topic %s has not changed for %s: look at the brokers, and run it again",
				topics.RescaleJournal(m.report.Application), journalPatience), err)
		case !backoff.Sleep(m.ctx, journalRetry):
			return context.Cause(m.ctx)
		}
	}
}
