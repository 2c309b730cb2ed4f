package states

import (
	"cmp"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow/notice"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// returnExpiredSignals is for the states that a call has found expired, before its answer replaces them.
func (st *Backend) returnExpiredSignals(b *Batch, now time.Time) error {
	for i := range b.states {
		if k := &b.states[i]; k.expired && b.HasStateOf(workflow.JournalType) {
			if err := st.deleteExpired(b.Target, k.spec.Name, now); err != nil {
				return err
			}
		}
	}
	return nil
}

// deleteExpired deletes a value, and gives a workflow back the signals in it in the same transaction.
func (st *Backend) deleteExpired(a protocol.Address, name string, now time.Time) (err error) {
	notices := notice.ForExpiry(a, name, func(name string) (string, []byte) {
		v, _, failure := st.Value(a, name)
		err = cmp.Or(err, failure)
		return v.Type, v.Bytes
	})
	if err != nil {
		return err
	}
	for _, e := range notices {
		st.Notify(e, now)
	}
	st.rows.Put(rows.ValueKey(a, name), nil)
	return nil
}
