package operate

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow/notice"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

func TestForgettingSaysWhatGoesAndWhatStays(t *testing.T) {
	c, s := operated(t)
	s.task.States.SetValue(ada, "name", state.Value{Type: "a/b"}, time.Now())
	s.task.States.SetValue(ada, "mail", state.Value{Type: "a/b"}, time.Now())
	call := s.call(t, ada)
	for _, dry := range []bool{true, false} {
		done, err := c.Change(t.Context(), ada, control.Change{Action: control.ActionForget, DryRun: dry, Abandon: true})
		if err != nil || !strings.HasPrefix(done.Done, "deleted 2 states of test/f/ada, and 0 delayed messages to itself; it keeps 1 waiting message") {
			t.Fatal(done, err)
		}
		if _, exists, _ := s.task.States.Value(ada, "mail"); exists != dry || call.Current() != dry {
			t.Errorf("dry run %t: the state exists: %t, the call with the old state counts: %t", dry, exists, call.Current())
		}
	}
	if _, err := c.Change(t.Context(), ada, control.Change{Action: control.ActionForget}); !errors.Is(err, control.ErrNotFound) {
		t.Errorf("an empty address: %v", err)
	}
}

func TestARunIsNotForgottenBeforeItsEnd(t *testing.T) {
	c, s := operated(t)
	s.task.States.SetValue(ada, notice.JournalState, state.Value{Type: workflow.JournalType}, time.Now())
	if _, err := c.Change(t.Context(), ada, control.Change{Action: control.ActionForget}); !errors.Is(err, control.ErrConflict) || !s.task.States.HasRun(ada) {
		t.Error(err)
	}
}
