package task

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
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
	d.task = New(Config{Store: d, Registry: states.NewRegistry(), Ready: func(*Queue) {}, Held: func(int64) {}})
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
			end = must(d.task.States.Sweep(time.Unix(second, 0)))
		}
		d.commit()
	}
	return d.read, len(d.kind(state.KindExpiry))
}

func (d *countingDisk) declare() {
	d.task.Registry.Declare(address("f/0").Type, []protocol.StateSpec{{Name: "s", Mode: protocol.ExpireAfterWrite}})
}
