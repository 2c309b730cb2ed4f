package rescale

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestByTimeUnreadMessagesWaitForTheirTimesAndKeepTheOrderOfTheirSenders(t *testing.T) {
	c := Config{Module: &module.Module{Application: module.Application{BacklogOrder: module.BacklogOrderTime}}}
	expectHeld(t, &c, 0, "pending", "held-message 2 at 200", "token", "held-message 1 at 500", "held-message 3 at 500", "token")
}

func TestByArrivalUnreadMessagesFollowTheHeldOnesOfTheirSenders(t *testing.T) {
	expectHeld(t, &Config{}, 700, "pending", "pending", "held-message 1 at 700", "held-message 3 at 700", "token")
}

// expectHeld has unread messages of the senders x and y. Unless heldUpTo is 0, x has had a message held.
func expectHeld(t *testing.T, c *Config, heldUpTo int64, want ...string) {
	t.Helper()
	store, err := state.Open(state.Options{Dir: "state", FS: vfs.NewMem(), ApplicationID: "app"})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	to := protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: "f"}, ID: "a"}
	pending := func(seq uint64, sender string, millis int64) state.Row {
		invocation := protocol.AppendInvocation(nil, &protocol.Address{Type: to.Type, ID: sender}, nil)
		envelope := protocol.AppendEnvelope(nil, protocol.Envelope{Target: to, Invocation: invocation})
		return state.Row{Key: state.PendingKey(to, seq), Value: state.AppendPending(nil, state.Pending{Arrived: time.UnixMilli(millis), Envelope: envelope})}
	}
	rows := []state.Row{pending(1, "x", 900), pending(unreadSeq|1, "x", 500), pending(unreadSeq|2, "y", 200), pending(unreadSeq|3, "x", 100)}
	if heldUpTo > 0 {
		token := string(timers.SenderOf(to.Type, to.Type.Namespace, to.Type.Name, "x"))
		rows = append(rows, state.Row{Key: state.TokenKey(to.ID, token), Value: state.AppendToken(nil, state.Token{FireAtMs: heldUpTo, Seq: 2})})
	}
	if err := store.Apply([]state.Change{{Rows: rows}}); err != nil {
		t.Fatal(err)
	}
	if err := c.holdUnread(store, 1); err != nil {
		t.Fatal(err)
	}
	var got []string
	w := walker{store: store, visit: func(c *carried) error {
		text := string(task.KindOf(c.row))
		if date, seq, err := state.ParseTimerKey(c.row.Key); err == nil {
			text = fmt.Sprint(text, " ", seq&^unreadSeq, " at ", date)
		}
		got = append(got, text)
		return nil
	}}
	if err := w.walk(); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the rows are %q, want %q", got, want)
	}
}
