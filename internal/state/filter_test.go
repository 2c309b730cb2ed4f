package state

import (
	"encoding/binary"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A filter must never say of a row that exists that it does not: the function would get an empty state, and write it back.
func TestFiltersNeverDenyARowThatExists(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &filterModel{options: inMemory(), limit: rapid.Int64Range(0, 1<<12).Draw(t, "limit"), has: [2]map[uint32]bool{{}, {}}}
		m.open(t)
		defer func() { m.close(t) }()
		t.Repeat(map[string]func(*rapid.T){
			"write":  func(t *rapid.T) { m.apply(t, []byte{1}) },
			"delete": func(t *rapid.T) { m.apply(t, nil) },
			"wipe":   m.wipe,
			"reopen": func(t *rapid.T) { m.close(t); m.open(t) },
			"refill": m.refill,
			"":       m.check,
		})
		for len(m.refills) > 0 {
			m.refill(t)
		}
		m.check(t)
	})
}

// filterModel is a store beside the keys that it must have. The model runs the refills itself, in half steps, so that any write
// can come between the reading of a page and its addition to the filter.
type filterModel struct {
	options Options
	limit   int64
	store   *Store
	has     [2]map[uint32]bool
	refills []*steppedRefill
}

type steppedRefill struct {
	*refill
	hasPage bool
}

func (m *filterModel) open(t *rapid.T) {
	var err error
	if m.store, err = Open(m.options); err != nil {
		t.Fatal(err)
	}
	m.store.filters.limit, m.store.filters.first = m.limit, 128 // filters grow, and come to their limit, in a few steps
	m.refills = nil
	for p := range int32(len(m.has)) {
		if r := claimRefill(m.store, p); r != nil {
			r.pageKeys = 100
			m.refills = append(m.refills, &steppedRefill{refill: r})
		}
	}
}

func (m *filterModel) close(t *rapid.T) {
	if err := m.store.Close(); err != nil {
		t.Fatal(err)
	}
}

func (m *filterModel) apply(t *rapid.T, value []byte) {
	p, from, count := rapid.Int32Range(0, 1).Draw(t, "partition"), rapid.Uint32Range(0, 1000).Draw(t, "from"), rapid.Uint32Range(1, 400).Draw(t, "count")
	if err := m.store.Apply([]Change{{Partition: p, Rows: filterRows(from, count, value), Position: at(1)}}); err != nil {
		t.Fatal(err)
	}
	for i := range count {
		m.has[p][from+i] = value != nil
	}
}

func (m *filterModel) wipe(t *rapid.T) {
	p := rapid.Int32Range(0, 1).Draw(t, "partition")
	if err := m.store.Wipe(p); err != nil {
		t.Fatal(err)
	}
	clear(m.has[p])
}

func (m *filterModel) refill(t *rapid.T) {
	if len(m.refills) == 0 {
		return
	}
	i := rapid.IntRange(0, len(m.refills)-1).Draw(t, "refill")
	r := m.refills[i]
	var err error
	switch {
	case r.hasPage:
		if r.hasPage = false; !r.addPage() {
			m.refills = slices.Delete(m.refills, i, i+1)
		}
	case rapid.IntRange(0, 4).Draw(t, "reserve") == 4:
		r.reserve(rapid.IntRange(0, 2000).Draw(t, "estimate"))
	default:
		r.hasPage, err = true, r.readPage()
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (m *filterModel) check(t *rapid.T) {
	f, size := m.store.filters, int64(0)
	for p, keys := range m.has {
		for i, exists := range keys {
			if exists && f.lacks(int32(p), filterKey(i)) {
				t.Fatalf("the filter of partition %d denies a row that exists", p)
			}
		}
		if known := f.get(int32(p)); known != nil {
			size += known.size()
		}
	}
	if size != f.bytes.Load() || size > f.limit {
		t.Fatalf("the filters have %d bytes, %d are counted, and at most %d are allowed", size, f.bytes.Load(), f.limit)
	}
}

func filterRows(from, count uint32, value []byte) []Row {
	rows := make([]Row, count)
	for i := range rows {
		rows[i] = Row{Key: filterKey(from + uint32(i)), Value: value}
	}
	return rows
}

// percentPassed returns how many of a hundred missing keys the filter of a partition lets pass.
func percentPassed(f *filters, p int32) int {
	passed := 0
	for i := range uint32(10_000) {
		if !f.lacks(p, filterKey(1<<31+i)) {
			passed++
		}
	}
	return passed / 100
}

func TestAFullFilterGoesOnTakingKeys(t *testing.T) {
	f := newFilters(firstSegment * bitsPerKey / 8)
	f.begin(0, true)
	rows := filterRows(0, 2*firstSegment, []byte{1})
	f.add(0, rows)
	if slices.ContainsFunc(rows, func(r Row) bool { return f.lacks(0, r.Key) }) {
		t.Error("the filter denies a row that exists")
	}
	if passed := percentPassed(f, 0); passed > 15 || f.bytes.Load() != f.limit {
		t.Errorf("%d %% of the missing keys pass a filter of %d bytes", passed, f.bytes.Load())
	}
}

// filterKey gives the keys of values and of expiry rows in turns.
func filterKey(i uint32) []byte {
	kinds := [...]byte{KindValue, KindExpiry}
	return binary.BigEndian.AppendUint32([]byte{kinds[i%2]}, i)
}

func TestFiltersLeaveOutTheRequestsOfWebClients(t *testing.T) {
	request := protocol.Address{Type: protocol.TypeName{Namespace: protocol.HTTPNamespace, Name: "shop"}, ID: "1"}
	if isFiltered(ValueKey(request, "answer")) || isFiltered(ExpiryKey(request, "answer")) {
		t.Error("the rows of a request would keep their room in a filter")
	}
}

func TestFiltersKnowMostRowsThatAreMissing(t *testing.T) {
	t.Parallel()
	for _, count := range []uint32{1000, firstSegment, 20 * firstSegment} {
		f := newFilters(filterBytes)
		f.begin(0, true)
		for i := range count {
			f.add(0, []Row{{Key: filterKey(i), Value: []byte{1}}})
		}
		passed := 0
		for i := range uint32(100_000) {
			if !f.lacks(0, filterKey(1<<31+i)) {
				passed++
			}
		}
		if passed > 6000 {
			t.Errorf("with %d rows, %d of 100,000 that are missing are not known to be", count, passed)
		}
	}
}

// They come for ever, and each has a key of its own.
func TestRequestsOfWebClientsTakeNoRoomInFilters(t *testing.T) {
	f := newFilters(filterBytes)
	f.begin(0, true)
	request := func(name string) []byte {
		return ValueKey(protocol.Address{Type: protocol.TypeName{Namespace: protocol.HTTPNamespace, Name: name}}, "request")
	}
	f.add(0, []Row{{Key: request("a"), Value: []byte{1}}})
	if f.lacks(0, request("a")) || f.lacks(0, request("b")) || f.bytes.Load() > 0 {
		t.Errorf("the filter has %d bytes, or denies a request", f.bytes.Load())
	}
}

func TestAFilterAnswersOnlyWhenItHasSeenAllRows(t *testing.T) {
	o := inMemory()
	s := mustOpen(t, o)
	value := func(i int, v string) Row { return Row{Key: filterKey(uint32(i)), Value: []byte(v)} }
	check := func(what string, lacks bool, want ...string) {
		t.Helper()
		if got := s.filters.lacks(0, filterKey(99)); got != lacks {
			t.Errorf("%s: the filter knows that a row is missing: %v", what, got)
		}
		for i, v := range want {
			got, found, err := s.GetTo(nil, 0, filterKey(uint32(i)))
			if err != nil || string(got) != v || found != (v != "") {
				t.Errorf("%s: row %d is %q, %v, %v; want %q", what, i, got, found, err, v)
			}
		}
	}
	check("an empty store", false, "")
	mustApply(t, s, Change{Partition: 0, Rows: []Row{value(0, "a")}, Position: at(1)}, Change{Partition: 0, Rows: []Row{value(1, "b")}, Position: at(2)})
	check("two changes in one batch", true, "a", "b", "")
	mustApply(t, s, Change{Partition: 0, Rows: []Row{{Key: filterKey(0)}, value(2, "c")}, Position: at(3)})
	check("a row is deleted", true, "", "b", "c", "")
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, o)
	check("after a start", false, "", "b", "c", "")
	awaitRefills(s)
	check("after the refill", true, "", "b", "c", "")
	mustApply(t, s, Change{Partition: 0, Rows: []Row{value(3, "d")}, Position: at(4)})
	check("one more row", true, "", "b", "c", "d", "")
	if err := s.Wipe(0); err != nil {
		t.Fatal(err)
	}
	check("a wiped partition", false, "", "", "", "")
	mustApply(t, s, Change{Partition: 0, Rows: []Row{value(1, "e")}, Position: at(1)})
	check("a partition that was wiped", true, "", "e", "", "")
}

func BenchmarkGetMissing(b *testing.B) {
	_, s := benchStore(b, benchRows)
	var key []byte
	for i := 0; b.Loop(); i++ {
		key = benchKey(key, benchRows+i)
		if _, found, err := s.GetTo(nil, int32(i%16), key); err != nil || found {
			b.Fatal(found, err)
		}
	}
}
