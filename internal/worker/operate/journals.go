package operate

import (
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow/notice"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// journalChange is an operator's change of the states of one address, as far as the run of a workflow has to know of it. Its notices are made BEFORE
// any state is written, so that an error leaves everything as it was.
type journalChange struct {
	notices []protocol.Envelope
	damage  error // why the pages would not fit the head afterwards
}

// planJournal finds out what mutations would do to the journal of an address.
func planJournal(t *task.Task, a protocol.Address, mutations ...protocol.Mutation) (change journalChange, err error) {
	written := map[string][]byte{}
	for _, m := range mutations {
		if m.Delete {
			was, _, err := t.States.Value(a, m.Name)
			if err != nil {
				return change, err
			}
			m.Type = was.Type
		}
		if notice.InJournal(m.Name, m.Type) {
			written[m.Name] = m.Value
		}
	}
	if len(written) == 0 {
		return change, nil
	}
	before, err := t.States.Journal(a)
	if err != nil {
		return change, err
	}
	after, err := notice.Read(func(name string) ([]byte, error) {
		if value, is := written[name]; is {
			return value, nil
		}
		v, _, err := t.States.Value(a, name)
		return v.Bytes, err
	})
	return journalChange{notice.ForChange(a, before, after), after.Damage}, err
}

// notify sends notices from the partition of a task, in the next transaction.
func (c *Control) notify(t *task.Task, notices []protocol.Envelope) {
	for _, e := range notices {
		c.parts.Messages.Send(t.Partition, e, c.loop.Now())
	}
}
