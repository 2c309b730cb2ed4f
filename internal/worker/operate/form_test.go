package operate

import (
	"context"
	"errors"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// takingOver is a loop whose partition is being restored in epoch 0.
type takingOver struct {
	*still
	epoch int
}

func (l *takingOver) Owned(int32) (*task.Task, any, error) {
	if l.epoch == 0 {
		return nil, nil, control.ErrRestoring
	}
	return l.task, l.epoch, nil
}

// Another owner may commit the form just after the search has read the audit.
func TestAFormIsMadeOnlyIfNobodyElseCouldCommitItSinceItsSearch(t *testing.T) {
	for before, want := range []error{control.ErrRestoring, control.ErrNotOwned, nil} {
		c, s := operated(t)
		loop, made := &takingOver{s, before}, false
		c.loop = loop
		find := func(context.Context) (*control.AuditEntry, error) {
			loop.epoch = 2
			return nil, nil
		}
		r := &Request{free: func() bool { return true }, apply: func() (string, error) { made = true; return "", nil }}
		_, err := formChange{c: c}.commitUnlessFound(t.Context(), find, &control.AuditEntry{Action: "send"}, r)
		if !errors.Is(err, want) || made != (want == nil) {
			t.Errorf("from epoch %d to 2, made is %t: %v", before, made, err)
		}
	}
}
