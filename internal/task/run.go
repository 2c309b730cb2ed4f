package task

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow/notice"
)

// What a task knows of the run of a workflow. All of it reads the store, so it is for failures and operators, and not for the way of a record.

// HasRun reports whether an address has a run under way, or starts that wait for their turn. An address whose rows cannot be read may have one.
func (t *Task) HasRun(a protocol.Address) bool {
	has := func(name, typename string) bool {
		v, _, err := t.Value(a, name)
		return err != nil || v.Type == typename
	}
	return has(notice.JournalState, workflow.JournalType) || has(notice.InboxState, workflow.InboxType)
}

// Journal reads the journal of an address with its pages, as the next call will have it.
func (t *Task) Journal(a protocol.Address) (*notice.Stored, error) {
	return notice.Read(func(name string) ([]byte, error) {
		v, _, err := t.Value(a, name)
		if !notice.InJournal(name, v.Type) {
			return nil, err
		}
		return v.Bytes, err
	})
}

// searchedForCancel bounds the messages that ForcedCancel reads.
const searchedForCancel = 100

// ForcedCancel returns how many messages of an address come before a Cancel with force, or -1 if it finds no such Cancel.
func (t *Task) ForcedCancel(a protocol.Address) int {
	list, err := t.Messages(a, searchedForCancel)
	if err != nil { // The call that needs these messages reports the error.
		return -1
	}
	return slices.IndexFunc(list, func(m Waiting) bool { return notice.EndsByForce(m.Invocation) })
}
