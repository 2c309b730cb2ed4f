package state

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// The cache is far smaller than what is written, so rings wrap and buckets overflow all the time.
func TestACachedRowIsTheOneThatPebbleHas(t *testing.T) {
	s, r := mustOpen(t, inMemory()), rand.New(rand.NewPCG(1, 2))
	s.cache = newRowCache(0)
	draw := func() (int32, []byte) {
		kinds := []byte{KindValue, KindExpiry, KindTimer, KindPending}
		return r.Int32N(2), fmt.Append([]byte{kinds[r.IntN(len(kinds))]}, r.IntN(1+r.IntN(2000)))
	}
	hits := map[bool]int{}
	for step := range int64(600) {
		change := Change{Partition: r.Int32N(2), Position: at(step)}
		sizes := []int{-1, 0, 1, 8, 8, 9, 300, largestCachedRow - 3, largestCachedRow}[:5+step/100%2*4]
		for range 100 {
			var written Row
			if size := sizes[r.IntN(len(sizes))]; size >= 0 {
				written.Value = bytes.Repeat([]byte{byte(r.Int())}, size)
			}
			_, written.Key = draw()
			change.Rows = append(change.Rows, written)
		}
		if mustApply(t, s, change); step%250 == 249 && s.Wipe(0) != nil {
			t.Fatal(s.Err())
		}
		for range 100 {
			p, key := draw()
			want, _ := s.Get(p, key)
			got, err := s.GetCached(p, key)
			if err != nil || !bytes.Equal(got, want) || (got == nil) != (want == nil) {
				t.Fatalf("step %d: %q of partition %d is %.20q, %v; Pebble has %.20q", step, key, p, got, err, want)
			}
			clear(got) // it is the caller's
			if _, known := s.cache.get(p, key); want != nil && isCached(key) {
				hits[known]++
			}
		}
	}
	if hits[true] < 1000 || hits[false] < 1000 || s.cache.used() > cacheShards*leastShardBytes {
		t.Errorf("rows found and not found in the cache: %v; it uses %d bytes", hits, s.cache.used())
	}
}

func TestWhatWasWrittenLastIsReadWithoutPebble(t *testing.T) {
	s := mustOpen(t, inMemory())
	for round := range int64(3) {
		mustApply(t, s, Change{Rows: filterRows(0, 10_000, []byte{byte(round)}), Position: at(round)})
		for i := range uint32(10_000) {
			if value, err := s.GetCached(0, filterKey(i)); err != nil || !bytes.Equal(value, []byte{byte(round)}) {
				t.Fatalf("round %d: row %d is %v, %v", round, i, value, err)
			}
		}
	}
	if reads := s.traffic.reads.Load(); reads > 30 { // in one run of ten, two keys have the same bucket and tag
		t.Errorf("Pebble was asked %d times", reads)
	}
	if err := s.Close(); err != nil || s.cache.used() > 0 {
		t.Errorf("a closed store keeps %d bytes: %v", s.cache.used(), err)
	}
}

func counterAt(id int) protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: "example", Name: "counter"}, ID: fmt.Sprint("id-", id)}
}

func counterRow(id int, value []byte) Row {
	return Row{ValueKey(counterAt(id), "count"), AppendValue(nil, Value{"io.statefun.types/long", value})}
}

// drawRow returns a row of any form, also a malformed one. Many keys differ only in their shapes.
func drawRow(r *rand.Rand, ids int) (row Row) {
	a, name := counterAt(r.IntN(1+r.IntN(ids))), []string{"a", "b", strings.Repeat("c", 20)}[r.IntN(3)]
	switch m := (Map{a, "m", fmt.Sprint(r.IntN(2))}); r.IntN(6) {
	case 0:
		row.Key = ExpiryKey(a, name)
	case 1:
		row.Key = m.Keys().Row(name)
	case 2:
		row.Key = m.MarkKey()
	case 3:
		row.Key = m.Keys().Row(name)[:1+r.IntN(100)]
	default:
		row.Key = ValueKey(a, name)
	}
	size := []int{0, 0, 8, 8, 8, 8, 9, 127, 300, largestCachedRow - len(row.Key) - r.IntN(8)}[r.IntN(10)]
	switch value := bytes.Repeat([]byte{byte(r.Int())}, size); r.IntN(8) {
	case 0: // deleted
	case 1:
		row.Value = value
	default:
		row.Value = AppendValue(nil, Value{[]string{"t/a", "t/b"}[r.IntN(2)], value})
	}
	return row
}

// cacheModel has the last value of each row of two partitions.
type cacheModel [2]map[string][]byte

// exercise reads and then writes random rows. It returns the percentage of hits among known rows.
func (m *cacheModel) exercise(t *testing.T, c *rowCache, r *rand.Rand, steps int) int {
	t.Helper()
	hits, reads := 0, 0
	for range steps {
		p, row := r.Int32N(2), drawRow(r, 200)
		want, written := m[p][string(row.Key)]
		got, known := c.get(p, row.Key)
		if known && (!written || !reflect.DeepEqual(got, want)) {
			t.Fatalf("%q of partition %d is %.20q, want %.20q", row.Key, p, got, want)
		}
		if known {
			hits++
		}
		if written {
			reads++
		}
		m[p][string(row.Key)] = row.Value
		c.put(p, []Row{row})
	}
	return 100 * hits / reads
}

func TestTheRowCacheAgreesWithAMap(t *testing.T) {
	for name, prepare := range map[string]func(*rowCache){
		"new": func(*rowCache) {},
		"positions pass 32 bits": func(c *rowCache) {
			for i := range c.shards {
				c.shards[i].next = 1<<32 - 50_000
			}
		},
		"shapes run out": func(c *rowCache) {
			for i := range mostShapes - 5 {
				c.shapes.number(rowShape{keyPrefix: fmt.Append(nil, i)})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, r := newRowCache(0), rand.New(rand.NewPCG(1, 2))
			prepare(c)
			for range 2 {
				if hits := (&cacheModel{{}, {}}).exercise(t, c, r, 15_000); hits < 10 || hits > 60 {
					t.Errorf("%d%% of the reads are hits", hits)
				}
				c.empty()
			}
		})
	}
}

// The cache has a 64th of its default size.
func TestTheRowCacheHoldsTwoMillionCountersOrHalfAMillionEntries(t *testing.T) {
	for count, rowOf := range map[int]func(int) Row{
		2_000_000 / 64: func(i int) Row { return counterRow(64*i, make([]byte, 9)) },
		500_000 / 64: func(i int) Row {
			m := Map{counterAt(64 * i), "seen", fmt.Sprintf("%016x", i)}
			return Row{m.Keys().Row(fmt.Sprint("order-", i)), AppendEntry(nil, Entry{Bytes: make([]byte, 9)})}
		},
	} {
		c, hits := newRowCache(DefaultCacheBytes/64), 0
		for i := range count {
			c.put(0, []Row{rowOf(i)})
		}
		for i := range count {
			if _, known := c.get(0, rowOf(i).Key); known {
				hits++
			}
		}
		if c.empty(); hits < count*97/100 {
			t.Errorf("the cache has %d of %d rows", hits, count)
		}
	}
}

// Positions advance by many times 32 bits, while some hashes are hardly ever written.
func TestTheRowIndexAgreesWithAMap(t *testing.T) {
	s, r := &cacheShard{size: leastShardBytes}, rand.New(rand.NewPCG(1, 2))
	s.open()
	defer release(s.memory)
	model := map[uint64]uint64{}
	for step := range 50_000 {
		n := r.Uint64N(1 + r.Uint64N(32*bucketSlots))
		hash := n<<59 | (n+1)<<8 // no bucket of the 32 overflows
		want, has := model[hash]
		got, found := s.index.get(hash, s.next)
		if found && (!has || got != want) || !found && has && s.next-want <= indexReach {
			t.Fatalf("step %d: position %d, %v; want %d, %v", step, got, found, want, has)
		}
		if step%200 == 0 {
			s.next |= sweepEvery - 1
		}
		model[hash] = s.next
		if s.add(hash, []byte{0}); r.IntN(10) == 0 {
			s.index.remove(hash)
			delete(model, hash)
		}
	}
}
