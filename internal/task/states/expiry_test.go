package states

import (
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// sweepEachSecond returns how many rows were read, and how many are left.
func (d *world) sweepEachSecond(from, to int64) (read, left int) {
	d.store.Read = 0
	for second := from; second < to; second++ {
		for end := false; !end; {
			end = must(d.Sweep(time.Unix(second, 0)))
		}
		d.commit()
	}
	return d.store.Read, d.store.Count(state.KindExpiry)
}

func (d *world) declare() {
	d.Registry.Declare(address("f/0").Type, []protocol.StateSpec{{Name: "s", Mode: protocol.ExpireAfterWrite}})
}

func (d *world) expireAt(id int, second int64) {
	d.stamp(address(fmt.Sprint("f/", id)), "s", time.Unix(second, 0), false)
}

func TestASweepReadsNothingWhileItCanDeleteNothing(t *testing.T) {
	const n = 1000
	d := newWorld()
	for id := range n {
		d.expireAt(id, 500)
	}
	d.commit()
	if read, left := d.sweepEachSecond(0, 500); read != n || left != n {
		t.Errorf("before the states expire, %d rows are read and %d are left", read, left)
	}
	if read, left := d.sweepEachSecond(500, 1000); read != n || left != n {
		t.Errorf("before the function has declared its states, %d rows are read and %d are left", read, left)
	}
	d.declare()
	if _, left := d.sweepEachSecond(1000, 1001); left != 0 {
		t.Errorf("%d expired states are left", left)
	}
}

func TestTheSweepGivesAWorkflowBackEachExpiredSignalOnce(t *testing.T) {
	d, a := newWorld(), address("f/0")
	var notices []string
	d.Notify = func(e protocol.Envelope, _ time.Time) {
		_, argument, _ := protocol.ParseInvocation(e.Invocation)
		_, _, wake, _ := protocol.ParseTypedValue(argument)
		notices = append(notices, string(wake))
	}
	d.Registry.Declare(a.Type, []protocol.StateSpec{
		{Name: "early", Type: workflow.InboxType, Mode: protocol.ExpireAfterWrite},
		{Name: "history", Type: workflow.HistoryType, Mode: protocol.ExpireAfterWrite},
	})
	early := `{"id":"1","signals":[{"type":"statefun.workflow/Cancel","value":{}},{"type":"t/Early"},{"type":"t/Both"}]}`
	d.ImportValue(a, "early", state.Value{Type: workflow.InboxType, Bytes: []byte(early)}, time.Unix(5, 0))
	d.ImportValue(a, "history", state.Value{Type: workflow.HistoryType, Bytes: []byte(`{"unread":[{"type":"t/Both"}]}`)}, time.Unix(5, 0))
	d.sweepEachSecond(0, 10)
	want := `[{"inbox":"early","signal":{"type":"t/Early"}} {"inbox":"history","signal":{"type":"t/Both"}}]`
	if got, left := fmt.Sprint(notices), d.store.Count(state.KindValue); got != want || left != 0 {
		t.Errorf("%d states are left, and the notices are %s", left, got)
	}
}

func TestThePagesOfAHistoryExpireAlthoughTheyAreNotDeclared(t *testing.T) {
	for typename, want := range map[string]int{workflow.HistoryType: 0, "shop/History": 1} {
		d, a := newWorld(), address("f/0")
		d.ImportValue(a, "history_1", state.Value{Type: workflow.PageType, Bytes: []byte("{}")}, time.Unix(5, 0))
		d.sweepEachSecond(0, 10)
		d.Registry.Declare(a.Type, []protocol.StateSpec{{Name: "history", Type: typename, Mode: protocol.ExpireAfterWrite}})
		d.sweepEachSecond(10, 11)
		if left := d.store.Count(state.KindValue); left != want {
			t.Errorf("beside a history of type %s, %d states are left, want %d", typename, left, want)
		}
	}
}

func TestASweepFindsWhatItsLastPassCouldNotSee(t *testing.T) {
	d := newWorld()
	d.declare()
	d.expireAt(0, 5)
	if _, left := d.sweepEachSecond(0, 10); left != 0 {
		t.Error("a state is left that was not committed when the pass began")
	}
	d.expireAt(1, 15)
	if _, left := d.sweepEachSecond(10, 20); left != 0 {
		t.Error("a state is left that was written after the pass")
	}
}

func TestStatesThatExpireOneByOneAreNotAllReadEachSecond(t *testing.T) {
	const n, seconds = 4000, 120
	d := newWorld()
	d.declare()
	for id := range n {
		d.expireAt(id, int64(id+1))
	}
	d.commit()
	if read, left := d.sweepEachSecond(0, seconds); read > 5*n || left > n-seconds+int(longestRest.Seconds()) {
		t.Errorf("%d rows are read and %d are left", read, left)
	}
}
