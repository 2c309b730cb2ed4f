package state

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// getMany looks up the keys of rows in partition 0.
func getMany(s *Store, rows []Row) (values [][]byte, done []bool) {
	values, done = make([][]byte, len(rows)), make([]bool, len(rows))
	getUndone(s, 1, rows, values, done)
	return values, done
}

// getUndone looks up the rows that are not done. Row i is in partition i modulo partitions.
func getUndone(s *Store, partitions int, rows []Row, values [][]byte, done []bool) {
	var lookups []Lookup
	for i := range rows {
		if !done[i] {
			lookups = append(lookups, Lookup{int32(i % partitions), rows[i].Key, &values[i], &done[i]})
		}
	}
	s.GetMany(lookups)
}

func TestGetManyAgreesWithAMap(t *testing.T) {
	s, r, model := mustOpen(t, inMemory()), rand.New(rand.NewPCG(1, 2)), cacheModel{{}, {}}
	s.cache = newRowCache(0)
	for step := range int64(150) {
		rows := make([]Row, r.IntN(4*rowsAtOnce))
		for i := range rows {
			rows[i] = drawRow(r, 200)
		}
		values, done := make([][]byte, len(rows)), make([]bool, len(rows))
		for range len(rows) + 100 { // a busy machine looks like a slow disk
			getUndone(s, 2, rows, values, done)
		}
		for i, got := range values {
			if want := model[i%2][string(rows[i].Key)]; !done[i] || !reflect.DeepEqual(got, want) {
				t.Fatalf("step %d: %q is %.20q, %v; want %.20q", step, rows[i].Key, got, done[i], want)
			}
			clear(got[:cap(got)]) // it is the caller's
		}
		p := r.Int32N(2)
		mustApply(t, s, Change{p, rows, at(step)})
		for _, row := range rows {
			model[p][string(row.Key)] = row.Value
		}
		if step == 100 && s.Wipe(p) == nil {
			clear(model[p])
		}
	}
}

func TestGetManyLeavesASlowOrFailingDiskToItsCaller(t *testing.T) {
	for name, fault := range map[string]func() error{
		"slow":    func() error { time.Sleep(5 * diskPatience); return nil },
		"failing": func() error { return syscall.EIO },
	} {
		t.Run(name, func(t *testing.T) {
			disk := &errorfs.Toggle{Injector: errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".sst") {
					return fault()
				}
				return nil
			})}
			o, rows := inMemory(), filterRows(0, 100, []byte("value"))
			o.FS = errorfs.Wrap(o.FS, disk)
			s := mustOpen(t, o)
			mustApply(t, s, Change{0, rows, at(1)})
			if err := s.Flush(); err != nil {
				t.Fatal(err)
			}
			s.cache.empty()
			mustApply(t, s, Change{0, rows[99:], at(2)})
			disk.On()
			values, done := getMany(s, rows)
			disk.Off()
			for i := range rows {
				if i > 0 && done[i] != (i == 99) || done[i] && string(values[i]) != "value" {
					t.Errorf("row %d is %q, %v", i, values[i], done[i])
				}
			}
			s.Close() // Pebble's own reads may have met the fault, too
		})
	}
}
