package task

import (
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// countingDisk counts the rows that the scans of its task read.
type countingDisk struct {
	*disk
	task      *Task
	read      int
	afterScan func()
}

func newCountingDisk() *countingDisk {
	d := &countingDisk{disk: newDisk(), afterScan: func() {}}
	d.task = New(Config{Store: d, Registry: NewRegistry(), Ready: func(*Queue) {}, Held: func(int64) {}})
	return d
}

func (d *countingDisk) Scan(from, to []byte, limit int, visit func(key, value []byte) error) error {
	defer d.afterScan()
	return d.disk.Scan(from, to, limit, func(key, value []byte) error {
		d.read++
		return visit(key, value)
	})
}

func (d *countingDisk) commit() {
	for _, r := range d.task.Cut("w/1", time.Unix(0, 0)).Rows {
		d.put(r.Key, r.Value)
	}
	d.task.Committed()
}

// sweepEachSecond returns how many rows were read, and how many are left.
func (d *countingDisk) sweepEachSecond(from, to int64) (read, left int) {
	d.read = 0
	for second := from; second < to; second++ {
		for end := false; !end; {
			end = must(d.task.Sweep(time.Unix(second, 0)))
		}
		d.commit()
	}
	return d.read, len(d.kind(state.KindExpiry))
}

func (d *countingDisk) expireAt(id int, second int64) {
	d.task.stamp(address(fmt.Sprint("f/", id)), "s", time.Unix(second, 0), false)
}

func (d *countingDisk) declare() {
	d.task.Registry.Declare(address("f/0").Type, []protocol.StateSpec{{Name: "s", Mode: protocol.ExpireAfterWrite}})
}

func TestASweepReadsNothingWhileItCanDeleteNothing(t *testing.T) {
	const n = 1000
	d := newCountingDisk()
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

func TestThePagesOfAHistoryExpireAlthoughTheyAreNotDeclared(t *testing.T) {
	for typename, want := range map[string]int{workflow.HistoryType: 0, "shop/History": 1} {
		d, a := newCountingDisk(), address("f/0")
		d.task.ImportValue(a, "history_1", state.Value{Type: workflow.PageType, Bytes: []byte("{}")}, time.Unix(5, 0))
		d.sweepEachSecond(0, 10)
		d.task.Registry.Declare(a.Type, []protocol.StateSpec{{Name: "history", Type: typename, Mode: protocol.ExpireAfterWrite}})
		d.sweepEachSecond(10, 11)
		if left := len(d.kind(state.KindValue)); left != want {
			t.Errorf("beside a history of type %s, %d states are left, want %d", typename, left, want)
		}
	}
}

func TestASweepFindsWhatItsLastPassCouldNotSee(t *testing.T) {
	d := newCountingDisk()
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
	d := newCountingDisk()
	d.declare()
	for id := range n {
		d.expireAt(id, int64(id+1))
	}
	d.commit()
	if read, left := d.sweepEachSecond(0, seconds); read > 5*n || left > n-seconds+int(longestRest.Seconds()) {
		t.Errorf("%d rows are read and %d are left", read, left)
	}
}
