package notice

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// JournalState is the name of the state that has the head of a journal, and InboxState that of the inbox of a busy address.
const (
	JournalState = "journal"
	InboxState   = "inbox"
)

// HeadOf returns the name of the state that a page belongs to, such as journal for journal_2. Any other state belongs to itself.
func HeadOf(name, typename string) string {
	if typename == workflow.PageType {
		name, _, _ = strings.Cut(name, "_")
	}
	return name
}

// InJournal reports whether a state is the head or a page of the journal of a run.
func InJournal(name, typename string) bool {
	return (typename == workflow.JournalType || typename == workflow.PageType) && HeadOf(name, typename) == JournalState
}

// Stored is the journal that an address has at one moment.
type Stored struct {
	// Damage says why the pages do not fit the head.
	Damage error

	head    []byte
	journal workflow.Journal // empty if there is none, or this program cannot read it
	callers []caller
}

// caller waits for the result of a run. Waiting is empty unless the caller is a run too.
type caller struct{ Function, ID, Call, Waiting string }

// Read reads a journal. The function part returns the value of a state for which InJournal holds, or nil. Only its errors are returned.
func Read(part func(name string) ([]byte, error)) (*Stored, error) {
	head, err := part(JournalState)
	s := &Stored{head: head}
	var run workflow.Run
	var waiting struct{ Callers []caller }
	if err != nil || run.Add(workflow.JournalType, head) != nil || json.Unmarshal(head, &waiting) != nil {
		return s, err
	}
	err = run.ReadPages(part)
	if errors.Is(err, workflow.ErrDamaged) {
		s.Damage, err = err, nil
	}
	s.journal, s.callers = *run.Journal, waiting.Callers
	return s, err
}

// openCall returns the tag of the oldest call of an address that has no reply, or "".
func (s *Stored) openCall(to protocol.Address) string {
	name := "call " + to.Type.String() + "/" + to.ID + " "
	i := slices.IndexFunc(s.journal.Steps, func(step workflow.Step) bool { return step.Done == 0 && strings.HasPrefix(step.Name, name) })
	switch {
	case i < 0:
		return ""
	case s.journal.Epoch > 0: // Only the SDK knows the tags of a run that was retried.
		return allSteps
	}
	return s.journal.Run + "." + strconv.Itoa(i)
}

// ForChange returns the notices for a journal that an operator has written or deleted. The run may lack all that it waits for, and the runs that have
// called it may no longer be known to it. A damaged run gets its notice too: its call then fails, which the status shows.
func ForChange(at protocol.Address, before, after *Stored) (notices []protocol.Envelope) {
	if bytes.Equal(before.head, after.head) && after.Damage == nil {
		return nil
	}
	if json.Valid(after.head) { // also of a newer format
		notices = append(notices, lost{allSteps, after.journal.Run, len(after.journal.Steps)}.to(at))
	}
	for _, c := range before.callers {
		if c.Waiting != "" && !slices.Contains(after.callers, c) {
			notices = append(notices, lost{Tag: c.Call}.to(protocol.Address{Type: protocol.SplitTypeName(c.Function), ID: c.ID}))
		}
	}
	return notices
}
