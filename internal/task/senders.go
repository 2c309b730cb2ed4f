package task

import "github.com/statefun-kafka/statefun-kafka/internal/state"

// Senders returns the index of delayed messages for one search. A task that was never asked keeps none.
func (t *Task) Senders() *state.Senders {
	if t.senders == nil {
		t.senders = state.NewSenders(t.Store.Scan)
	}
	return t.senders
}

// indexSenders notes rows that have reached the store.
func (t *Task) indexSenders(rows []state.Row) {
	if t.senders != nil && !t.senders.Note(rows) {
		t.senders = nil
	}
}
