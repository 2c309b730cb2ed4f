package deadletter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Treat replays or drops a letter, as the change's action says.
func (l *Letters) Treat(ctx context.Context, at control.LetterPosition, by control.Change) (done control.Committed, err error) {
	home := l.home(at.Partition)
	var owned error
	if err := l.Loop.Ask(ctx, func() { _, owned = l.Loop.Owned(home) }); err != nil || owned != nil {
		return done, errors.Join(err, owned)
	}
	letter, topic, err := l.find(ctx, at)
	if err != nil {
		return done, err
	}
	t := &treatment{Letters: l, at: at, topic: topic, written: letter.Record.Timestamp, home: home, by: &by}
	if by.Action == control.ActionReplayLetter {
		if t.messages, err = l.messagesOf(ctx, letter); err != nil {
			return done, err
		}
	} else if letter.Target != nil && letter.Egress == "" && l.Router.Known(letter.Target.Type) {
		t.messages = windowtimer.ForDrop(protocol.Envelope{Target: *letter.Target, Invocation: letter.Record.Value}, time.Now())
	}
	var entry *control.AuditEntry
	if !by.DryRun {
		entry = &control.AuditEntry{Caller: by.Caller, From: by.From, Action: string(by.Action), Address: "dead-letter/" + at.String()}
	}
	done, err = l.Loop.Commit(ctx, entry, t.free, t.make)
	done.Partition = home
	return done, err
}

// find reads a letter, and tells the id of its topic.
func (l *Letters) find(ctx context.Context, at control.LetterPosition) (letter *Letter, topic string, err error) {
	none := fmt.Errorf("%w: the dead-letter topic has no dead letter %s of this application", control.ErrNotFound, at)
	if at.Partition < 0 || at.Offset < 0 {
		return nil, "", none
	}
	if err := l.look(ctx); errors.Is(err, kerr.UnknownTopicOrPartition) || err == nil && at.Partition >= l.partitions {
		return nil, "", none
	} else if err != nil {
		return nil, "", err
	}
	part, err := l.Cluster.Read(ctx, l.Topic, at.Partition, at.Offset, 1) // which gives the whole batch that it is in
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return nil, "", none
	}
	if err != nil {
		return nil, "", err
	}
	for _, r := range part.Records {
		if letter := Parse(r); r.Offset == at.Offset && letter.Application == l.Application {
			letter = letter.Clone()
			return &letter, topicName(part.TopicID), nil
		}
	}
	return nil, "", none
}

// treatment is what an operator does to a letter. The mark and the messages are in one transaction, so the letter is treated once.
type treatment struct {
	*Letters
	at       control.LetterPosition
	topic    string    // the id of the one that the letter is in
	written  time.Time // the letter
	home     int32
	by       *control.Change
	messages []protocol.Envelope
}

// free reports whether nobody else treats the letter, which then has a mark that is not committed: who asks for the same has to wait,
// since only the end of that transaction tells whether the letter was treated.
func (t *treatment) free() bool {
	if _, err := t.Loop.Owned(t.home); err != nil {
		return true
	}
	now, exists, err := t.Loop.Task(t.home).States.Value(control.LetterAddress(t.at.Partition), markName(t.at.Offset))
	if err != nil || !exists {
		return true
	}
	row, err := t.Store.Get(t.home, state.ValueKey(control.LetterAddress(t.at.Partition), markName(t.at.Offset)))
	if err != nil || row == nil {
		return err != nil
	}
	committed, err := state.ParseValue(row)
	return err != nil || bytes.Equal(committed.Bytes, now.Bytes) // else it is about to take the place of a mark for another topic's letter
}

// make is a step of the loop.
func (t *treatment) make(now time.Time) (done string, err error) {
	if _, err := t.Loop.Owned(t.home); err != nil {
		return "", err
	}
	in, marks := t.Loop.Task(t.home), control.LetterAddress(t.at.Partition)
	before, exists, err := in.States.Value(marks, markName(t.at.Offset))
	if err != nil {
		return "", err
	}
	var was *mark
	if exists {
		if was, err = parseMark(before); err != nil {
			return "", err
		}
	}
	if treated := was.treatedOf(t.topic, t.written); treated != nil {
		return "", treatedBefore(t.at, treated)
	}
	done = fmt.Sprintf("dropped dead letter %s, it cannot be replayed any more", t.at)
	if t.by.Action == control.ActionReplayLetter {
		done = fmt.Sprintf("sent dead letter %s to %s, behind the messages that wait there", t.at, receivers(t.messages))
	}
	if t.by.DryRun {
		return done, nil
	}
	is := mark{Treated: control.Treated{Action: t.by.Action, Time: now.UTC(), By: t.by.Caller}, Topic: t.topic, Earlier: was.before()}
	value, err := is.value()
	if err != nil {
		return "", err
	}
	in.States.SetValue(marks, markName(t.at.Offset), value, now)
	for _, e := range t.messages {
		t.Loop.Send(t.home, e)
	}
	return done, nil
}

func treatedBefore(at control.LetterPosition, was *control.Treated) error {
	what := map[control.Action]string{control.ActionReplayLetter: "replayed", control.ActionDropLetter: "dropped"}[was.Action]
	return fmt.Errorf("%w: dead letter %s was %s by %q at %s", control.ErrConflict, at, what, was.By, was.Time.Format("2006-01-02 15:04:05 MST"))
}

func receivers(messages []protocol.Envelope) string {
	if len(messages) == 1 {
		return messages[0].Target.String()
	}
	return fmt.Sprintf("%s and %d more", messages[0].Target, len(messages)-1)
}
