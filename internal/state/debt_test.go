package state

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/statefun-kafka/statefun-kafka/test/harness/crashfs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestAFlushIsDue(t *testing.T) {
	for fact, c := range map[string]struct {
		do   func(d *replayDebt, clock *time.Time)
		want bool
	}{
		"not before there is anything": {func(_ *replayDebt, clock *time.Time) { *clock = clock.Add(time.Hour) }, false},
		"not below the limits":         {func(d *replayDebt, _ *time.Time) { d.add(replayRowsLimit-1, replayBytesLimit-1) }, false},
		"at the limit of rows": {func(d *replayDebt, _ *time.Time) {
			d.add(replayRowsLimit-1, 0)
			d.add(1, 0)
		}, true},
		"at the limit of bytes": {func(d *replayDebt, _ *time.Time) { d.add(1, replayBytesLimit) }, true},
		"when a row has waited long": {func(d *replayDebt, clock *time.Time) {
			d.add(1, 1)
			*clock = clock.Add(replayAgeLimit)
		}, true},
		"once, until it begins": {func(d *replayDebt, _ *time.Time) {
			d.add(replayRowsLimit, 0)
			d.flushDue()
			d.add(replayRowsLimit, 0)
		}, false},
		"again for what comes after it began": {func(d *replayDebt, _ *time.Time) {
			d.add(replayRowsLimit, 0)
			d.flushDue()
			d.flushBegan()
			d.add(replayRowsLimit, 0)
		}, true},
		"not for what a flush has covered": {func(d *replayDebt, clock *time.Time) {
			d.add(replayRowsLimit, 0)
			d.flushBegan()
			*clock = clock.Add(time.Hour)
		}, false},
	} {
		t.Run(fact, func(t *testing.T) {
			clock := noon
			d := newReplayDebt(func() time.Time { return clock })
			c.do(d, &clock)
			if got := d.flushDue(); got != c.want {
				t.Errorf("%v", got)
			}
		})
	}
}

func TestRowsAreUnflushedUntilTheirFlushEnds(t *testing.T) {
	d := newReplayDebt(time.Now)
	expect := func(when string, rows, bytes int64) {
		t.Helper()
		if r, b := d.unflushed(); r != rows || b != bytes {
			t.Errorf("%s: %d rows, %d bytes", when, r, b)
		}
	}
	d.add(3, 30)
	d.flushBegan()
	d.add(2, 20)
	expect("while it runs", 5, 50)
	d.flushEnded()
	expect("after it", 2, 20)
}

// A worker that is killed has little to replay, however large its memtables are.
func TestTheStoreFlushesByItself(t *testing.T) {
	t.Parallel()
	mem := crashfs.New()
	o := Options{Dir: "state", FS: mem, ApplicationID: "app", MemTableBytes: 256 << 20, CacheBytes: 512 << 20}
	s := mustOpen(t, o)
	const rowBytes = 1 << 20
	large := make([]byte, rowBytes)
	offset := int64(0)
	for offset < replayBytesLimit/rowBytes {
		offset++
		mustApply(t, s, Change{Rows: []Row{{Key: fmt.Append(nil, offset), Value: large}}, Position: at(offset)})
	}
	wait.Until(t, "a flush", func() bool { return s.Pressure().UnflushedBytes < replayBytesLimit })
	o.FS = mem.CrashClone(vfs.CrashCloneCfg{})
	again := mustOpen(t, o)
	if pos, _, err := again.Position(0); err != nil || (offset-pos.Offset)*rowBytes >= replayBytesLimit {
		t.Errorf("killed at %d, it stands at %d, %v", offset, pos.Offset, err)
	}
}

// Pressure is how a store keeps up with its writes.
type Pressure struct {
	UnflushedRows, UnflushedBytes int64 // what a crash now would make the next start replay
	Stalled                       bool  // writes wait for flushes or compactions
	Err                           error // why the store can not go on
}

// Pressure returns how the store keeps up with its writes.
func (s *Store) Pressure() Pressure {
	rows, bytes := s.debt.unflushed()
	return Pressure{UnflushedRows: rows, UnflushedBytes: bytes, Stalled: s.metrics.stallStart.Load() != 0, Err: s.Err()}
}
