package failures

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// tellWindow sends the notices for a removed message that is the timer of a window.
func (h *Handler) tellWindow(t *task.Task, removed protocol.Envelope, deadLetter bool, now time.Time) {
	notices, err := windowtimer.ForSkip(removed, func(state, key string) ([]byte, error) {
		if key == "" {
			v, _, err := t.States.Value(removed.Target, state)
			return v.Bytes, err
		}
		e, _, err := t.States.Entry(removed.Target, state, key)
		return e.Bytes, err
	}, now)
	if err != nil {
		h.Loop.Fail(err)
	}
	if !deadLetter {
		notices = append(notices, windowtimer.ForDrop(removed, now)...)
	}
	h.Loop.Send(t.Partition, notices)
}
