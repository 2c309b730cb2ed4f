package state

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// addressesOf puts rows of random addresses into a store: few bytes, so that ids are prefixes of each other, and some ids that
// are longer than one byte can tell.
func addressesOf(t *testing.T, s *Store, r *rand.Rand) (all []protocol.Address) {
	t.Helper()
	var rows []Row
	for range 400 {
		a := protocol.Address{Type: protocol.TypeName{Namespace: "ns", Name: string(rune('f' + r.IntN(3)))}}
		if r.IntN(8) == 0 {
			a.ID = strings.Repeat("a", 120+r.IntN(300))
		}
		for range r.IntN(5) {
			a.ID += string(rune('a' + r.IntN(3)))
		}
		for name := range 1 + r.IntN(3) {
			rows = append(rows, Row{ValueKey(a, strings.Repeat("s", name)), []byte{1}})
		}
		all = append(all, a)
	}
	mustApply(t, s, Change{Partition: 3, Rows: rows, Position: at(1)})
	slices.SortFunc(all, protocol.CompareAddresses)
	return slices.Compact(all)
}

func TestAddressesAreFoundInTheirOrder(t *testing.T) {
	s := mustOpen(t, inMemory())
	r := rand.New(rand.NewPCG(1, 2))
	all := addressesOf(t, s, r)
	fn := protocol.TypeName{Namespace: "ns", Name: "g"}
	prefixes := []string{"", "a", "ab", "cc", "aaaa", strings.Repeat("a", 130), "d"}
	for range 200 {
		q := AddressScan{Kind: KindValue}
		if r.IntN(3) > 0 {
			q.Function = fn
		}
		if r.IntN(3) > 0 {
			q.Prefix = prefixes[r.IntN(len(prefixes))]
		}
		if r.IntN(3) == 0 {
			q.Hidden = func(fn protocol.TypeName) bool { return fn.Name == "h" }
		}
		if r.IntN(2) == 0 {
			q.After = &all[r.IntN(len(all))]
		}
		limit := 1 + r.IntN(50)
		var want, got []protocol.Address
		for _, a := range all {
			if (q.Function == protocol.TypeName{} || a.Type == fn) && strings.HasPrefix(a.ID, q.Prefix) &&
				(q.Hidden == nil || a.Type.Name != "h") && (q.After == nil || protocol.CompareAddresses(a, *q.After) > 0) && len(want) < limit {
				want = append(want, a)
			}
		}
		err := s.Addresses(3, q, func(a protocol.Address) bool {
			got = append(got, a)
			return len(got) < limit
		})
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%+v: %d addresses, want %d:\n%v\n%v", q, len(got), len(want), got, want)
		}
	}
}

func TestAnotherPartitionHasNoneOfTheAddresses(t *testing.T) {
	s := mustOpen(t, inMemory())
	addressesOf(t, s, rand.New(rand.NewPCG(1, 2)))
	for _, p := range []int32{2, 4} {
		if err := s.Addresses(p, AddressScan{Kind: KindValue}, func(a protocol.Address) bool {
			t.Errorf("partition %d has %s", p, a)
			return true
		}); err != nil {
			t.Fatal(err)
		}
	}
}

// There may be a million addresses, and a list of them may not take longer for that: nor may one that finds nothing.
func TestAListLooksAtNoMoreThanItShows(t *testing.T) {
	var keys []string
	for i := range 100_000 {
		a := protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: []string{"cart", "hidden"}[i%2]}, ID: strconv.Itoa(i)}
		keys = append(keys, string(PendingPrefix(a)))
	}
	slices.Sort(keys)
	middle := protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "cart"}, ID: "50000"}
	for name, c := range map[string]struct {
		query       AddressScan
		shown, most int
	}{
		"a page":                     {AddressScan{}, 100, 100},
		"from the middle":            {AddressScan{After: &middle}, 100, 100},
		"by prefix":                  {AddressScan{Prefix: "77"}, 100, 100 + 2*2*5},
		"a prefix that matches none": {AddressScan{Prefix: "x"}, 0, 1 + 2*2*5},
		"a function hidden":          {AddressScan{Hidden: func(fn protocol.TypeName) bool { return fn.Name == "cart" }}, 100, 101},
	} {
		c.query.Kind = KindPending
		seeks, shown := 0, 0
		if err := c.query.Walk(func(from []byte) []byte {
			seeks++
			if i, _ := slices.BinarySearch(keys, string(from)); i < len(keys) {
				return []byte(keys[i])
			}
			return nil
		}, func(protocol.Address) bool { shown++; return shown < 100 }); err != nil {
			t.Fatal(err)
		}
		if shown != c.shown || seeks > c.most {
			t.Errorf("%s: %d steps for %d addresses, want %d steps at most for %d", name, seeks, shown, c.most, c.shown)
		}
	}
}

// Each of them is a function of its own, and there may be millions.
func TestAListPassesOverRequestsOfWebClientsAndMapsAtOnce(t *testing.T) {
	s := mustOpen(t, inMemory())
	all := []protocol.Address{{Type: protocol.TypeName{Namespace: "shop", Name: "cart"}, ID: "a"}, {Type: protocol.TypeName{Namespace: "warehouse.eu", Name: "shelf"}, ID: "b"}}
	var rows []Row
	crowded := []string{protocol.HTTPNamespace, EntryNamespace, MarkNamespace}
	for i := range 1000 {
		all = append(all, protocol.Address{Type: protocol.TypeName{Namespace: crowded[i%3], Name: strconv.Itoa(i)}, ID: "a"})
	}
	for _, a := range all {
		rows = append(rows, Row{ValueKey(a, "x"), []byte{1}})
	}
	mustApply(t, s, Change{Partition: 3, Rows: rows, Position: at(1)})
	asked, found := 0, 0
	hidden := func(fn protocol.TypeName) bool { asked++; return slices.Contains(crowded, fn.Namespace) }
	if err := s.Addresses(3, AddressScan{Kind: KindValue, Hidden: hidden}, func(protocol.Address) bool { found++; return true }); err != nil {
		t.Fatal(err)
	}
	if found != 2 || asked > 5 {
		t.Errorf("%d addresses in %d steps", found, asked)
	}
}
