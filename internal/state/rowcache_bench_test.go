//go:build unix

package state

import (
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
)

var benchShrink = flag.Int("shrink", 1, "divides the ids, caches and memtables of BenchmarkRecurringIDs")

// BenchmarkRecurringIDs reads and writes random states as a worker does in a backlog. An operation
// is a commit of about 10,000 records. The processor time includes flushes and compactions, so a
// run needs many commits: -benchtime 100x.
func BenchmarkRecurringIDs(b *testing.B) {
	for _, c := range []struct {
		name  string
		ids   int
		value func(id int) []byte
	}{{"documents", 800_000, benchDocument}, {"counters", 2_000_000, func(int) []byte { return make([]byte, 9) }}} {
		for _, file := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/file=%v", c.name, file), func(b *testing.B) {
				shrink, ids := int64(*benchShrink), c.ids / *benchShrink
				s := mustOpen(b, Options{
					Dir: b.TempDir(), ApplicationID: "app", CacheFile: file, CacheBytes: DefaultCacheBytes / shrink, MemTableBytes: DefaultMemTableBytes / shrink,
				})
				for id := 0; id < ids; {
					benchCommit(b, s, func() int { id++; return (id - 1) % ids }, c.value)
				}
				began, records := processorTime(b), 0
				for b.Loop() {
					benchCommit(b, s, func() int { records++; return rand.IntN(ids) }, c.value)
				}
				b.ReportMetric(float64(processorTime(b)-began)/float64(records), "cpu-ns/record")
				b.ReportMetric(float64(dbOf(s).Metrics().DiskSpaceUsage()>>20), "store-MiB")
				b.ReportMetric(float64(s.cache.overflow.size()>>20), "file-MiB")
			})
		}
	}
}

// benchDocument returns 200 bytes of JSON, of which 80 are random hexadecimal digits.
func benchDocument(id int) []byte {
	r := rand.NewPCG(uint64(id), 1)
	return fmt.Appendf(nil, `{"customer":"%016x","session":"%016x%016x","status":"active","country":"DE","cart":"%016x","lastOrder":"%016x","tier":"basic","count":"0000000"}`,
		r.Uint64(), r.Uint64(), r.Uint64(), r.Uint64(), r.Uint64())
}

// benchCommit reads states bundle by bundle, counts in their last bytes, and writes them all.
func benchCommit(b *testing.B, s *Store, nextID func() int, firstValue func(id int) []byte) {
	const bundle, partitions = 256, 8
	changes, lookups, a := make([]Change, partitions), make([]Lookup, bundle), counterAt(0)
	for p := range changes {
		changes[p] = Change{int32(p), make([]Row, 0, 6*bundle / *benchShrink), at(1)}
	}
	ids, rows, done := make([]int, bundle), make([]Row, bundle), make([]bool, bundle)
	for range max(40 / *benchShrink, 1) {
		for i := range rows {
			ids[i], done[i] = nextID(), false
			a.ID = "id-" + strconv.Itoa(ids[i])
			rows[i].Key = AppendValueKey(make([]byte, 0, 48), a, "count")
			lookups[i] = Lookup{int32(ids[i] % partitions), rows[i].Key, &rows[i].Value, &done[i]}
		}
		s.GetMany(lookups)
		for i, row := range rows {
			var err error
			c := &changes[ids[i]%partitions]
			if !done[i] {
				row.Value, err = s.GetCached(c.Partition, row.Key)
			}
			if err != nil {
				b.Fatal(err)
			}
			if row.Value == nil {
				row.Value = counterRow(ids[i], firstValue(ids[i])).Value
			}
			count := row.Value[len(row.Value)-4:]
			binary.BigEndian.PutUint32(count, binary.BigEndian.Uint32(count)+1)
			c.Rows = append(c.Rows, row)
		}
	}
	mustApply(b, s, changes...)
}
