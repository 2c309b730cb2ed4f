package task

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
)

var textMap = mapstate.Type("text", "t/text")

const entryLife = 20 * time.Second

// modelKeys are sorted, and have the pairs that padding could confuse.
var modelKeys = []string{"", "\x01", "a", "a\x01", "aa", "b", strings.Repeat("b", 126), strings.Repeat("b", 127), "é", "\U0010ffff"}

// plainMaps has entries by address and key.
type plainMaps map[[2]string]state.Entry

// mapWorld takes the steps of calls, transactions and the sweep one by one, so that a test can mix them.
type mapWorld struct {
	*countingDisk
	t      *testing.T
	random *rand.Rand
	now    time.Time
	gate   twoLanes

	mapType                      string
	plain, cutPlain, storedPlain plainMaps
	calls                        map[string]*Call
	cut                          *Cut
	isStored, hasSearched        bool
	search                       *states.MapSearch
}

func newMapWorld(t *testing.T, seed uint64) *mapWorld {
	w := &mapWorld{countingDisk: newCountingDisk(), t: t, random: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1000, 0), storedPlain: plainMaps{}}
	w.mapType = textMap
	w.crash()
	return w
}

func (w *mapWorld) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *mapWorld) crash() {
	w.task = New(Config{Store: w.countingDisk, Registry: states.NewRegistry(), Ready: func(*Queue) {}, Held: func(int64) {}})
	w.task.limits.states.SweptEntries = 2
	w.task.Registry.Declare(address("f/a").Type, []protocol.StateSpec{{Name: "m", Type: w.mapType}})
	w.task.Registry.Declare(address("g/a").Type, []protocol.StateSpec{{Name: "m", Type: w.mapType, Mode: protocol.ExpireAfterWrite, ExpireAfter: entryLife}})
	w.check(w.task.Restore(w.end))
	w.plain, w.calls, w.cut, w.search = maps.Clone(w.storedPlain), map[string]*Call{}, nil, nil
}

func (w *mapWorld) stepTransaction() {
	switch {
	case w.cut == nil:
		w.cut, w.cutPlain, w.isStored = new(w.task.Cut("w/1", w.now)), maps.Clone(w.plain), false
	case !w.isStored:
		w.check(w.apply(w.cut.Rows))
		w.storedPlain, w.isStored = w.cutPlain, true
	default:
		w.task.Committed()
		w.cut = nil
	}
}

func (w *mapWorld) stepSweep() {
	switch {
	case w.search == nil:
		w.search, w.hasSearched = w.task.States.SearchMaps(w.now, 100), false
	case !w.hasSearched:
		w.search.Run()
		w.hasSearched = true
	default:
		must(w.task.States.SweepMaps(w.search, w.now))
		w.search = nil
	}
}

// idle lets the sweep and the transactions go on for some seconds.
func (w *mapWorld) idle(seconds int) {
	for range seconds {
		w.now = w.now.Add(time.Second)
		for range 12 {
			w.stepSweep()
			w.stepTransaction()
		}
	}
}

func (w *mapWorld) call(to string) *Call {
	if w.calls[to] == nil {
		w.task.Deliver(newMessage(address(to), nil, "m"), w.now.UnixMilli())
		w.calls[to] = must(w.task.Take(new(Call), w.task.Queues.find(address(to)), 100, 1<<20, w.now))
	}
	return w.calls[to]
}

// view reads as a function in process does.
func (w *mapWorld) view(to string, read mapstate.Read) mapstate.View {
	c := w.call(to)
	c.Reads.Rounds = mapstate.Rounds{Reader: c.Reads.Reader}
	w.check(c.Complete(w.Get, w.now))
	read.Map = "m"
	v, ok := c.ReadMap(read)
	if !ok {
		w.t.Fatalf("%s cannot read %+v", to, read)
	}
	return v
}

func (w *mapWorld) change(to string, changes mapstate.Changes, forget bool) {
	c := w.call(to)
	e := Effects{Mutations: []protocol.Mutation{{Name: "m", Type: mapstate.ChangesTypeOf(w.mapType)}}, Changes: map[int]*mapstate.Changes{0: &changes}}
	if forget {
		e.Delayed = []timers.Delayed{{Cancel: true, Forget: true}}
	}
	w.check(c.Check(&e))
	w.check(c.Apply(&e, w.now))
	delete(w.calls, to)
	if changes.Clear || forget {
		maps.DeleteFunc(w.plain, func(key [2]string, _ state.Entry) bool { return key[0] == to })
	}
	var expires time.Time
	if spec := w.task.Registry.Find(c.Target.Type, "m"); spec.Mode != protocol.ExpireNone {
		expires = w.now.Add(spec.ExpireAfter)
	}
	for _, one := range changes.Entries {
		w.plain[[2]string{to, one.Key}] = state.Entry{Expires: expires, Bytes: one.Value}
	}
}

func (w *mapWorld) plainValue(to, key string) []byte {
	if e := w.plain[[2]string{to, key}]; !e.HasExpired(w.now) {
		return e.Bytes
	}
	return nil
}

// compare checks that a view tells only the truth, and all that was asked.
func (w *mapWorld) compare(to, key string, r mapstate.Range) {
	v, keys, left := w.view(to, mapstate.Read{Keys: []string{key}, Ranges: []mapstate.Range{r}}), slices.Clone(modelKeys), r.Limit
	if r.Reverse {
		slices.Reverse(keys)
	}
	for _, k := range keys {
		got, known := v.Lookup(k)
		want := w.plainValue(to, k)
		if known && fmt.Sprintf("%#v", got) != fmt.Sprintf("%#v", want) || !known && (k == key || r.Has(k) && left > 0) {
			w.t.Fatalf("%s, reading %q and %#v: key %q is %q (known: %v), want %q", to, key, r, k, got, known, want)
		}
		if r.Has(k) && want != nil {
			left--
		}
	}
}

var modelAddresses = []string{"f/a", "g/a", "g/b"}

func (w *mapWorld) stepCall(keys []string) {
	n := w.random.IntN
	to, bounds := modelAddresses[n(3)], append(slices.Clone(modelKeys), "", "", mapstate.End, mapstate.End, mapstate.End, mapstate.After(modelKeys[7]))
	switch n(4) {
	case 0:
		w.call(to).Reads.Round = n(mapstate.WideFromRound + 1)
	case 1:
		span := mapstate.Span{Start: bounds[n(len(bounds))], Stop: bounds[n(len(bounds))]}
		w.compare(to, keys[n(len(keys))], mapstate.Range{Span: span, Limit: 1 + n(4), Reverse: n(2) == 0})
	default:
		changes := mapstate.Changes{Clear: n(15) == 0}
		for range n(4) {
			changes.Entries = append(changes.Entries, mapstate.Entry{Key: keys[n(len(keys))], Value: [][]byte{nil, nil, {}, fmt.Append(nil, n(1000))}[n(4)]})
		}
		w.change(to, changes, n(30) == 0)
	}
}

func TestAMapIsAPlainSortedMap(t *testing.T) {
	for seed := range uint64(120) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newMapWorld(t, seed)
			for range 1000 {
				switch n := w.random.IntN(200); {
				case n == 0:
					w.crash()
				case n < 20:
					w.now = w.now.Add(time.Duration(n) * 500 * time.Millisecond)
				case n < 90:
					w.stepTransaction()
				case n < 130:
					w.stepSweep()
				default:
					w.stepCall(modelKeys[:1+seed%10]) // With few keys, maps are often empty.
				}
			}
			w.idle(90)
			w.hasOnlyLiveRows()
		})
	}
}

func (w *mapWorld) hasOnlyLiveRows() {
	want := 0
	for _, to := range modelAddresses {
		all := mapstate.Range{Span: mapstate.All, Limit: 100}
		w.compare(to, "", all)
		entries := len(w.view(to, mapstate.Read{Ranges: []mapstate.Range{all}}).Entries)
		want += entries + min(entries, 1)
	}
	if rows := w.kind(state.KindValue); len(rows) != want {
		w.t.Fatalf("the sweep has left %d rows, want %d: %q", len(rows), want, rows)
	}
}

func puts(from, to int) (c mapstate.Changes) {
	for i := from; i < to; i++ {
		c.Entries = append(c.Entries, mapstate.Entry{Key: fmt.Sprintf("n%06d", i), Value: []byte("v")})
	}
	return c
}

func TestATakeoverFindsEntriesWhoseHeadAnOlderWorkerHasDeleted(t *testing.T) {
	w := newMapWorld(t, 0)
	w.change("f/a", puts(0, 9), false)
	w.change("f/b", puts(0, 2), false)
	w.idle(1)
	w.put(rows.ValueKey(address("f/a"), "m"), nil)
	w.crash()
	w.idle(10)
	if rows := w.kind(state.KindValue); len(rows) != 3 {
		t.Errorf("%d rows are left, want the head and two entries of f/b", len(rows))
	}
	w.read = 0
	w.idle(100)
	if w.read > 0 {
		t.Errorf("the sweep has read %d rows, although nothing expires", w.read)
	}
}

func TestTheSweepKeepsUpWithABusyExpiringMap(t *testing.T) {
	const perSecond = 20
	w := newMapWorld(t, 0)
	for second := range 100 {
		w.now = w.now.Add(time.Second)
		w.change("g/a", puts(second*perSecond, (second+1)*perSecond), false)
		w.call("g/a")
		for range 6 {
			w.stepSweep()
		}
		w.commit()
	}
	if rows, live := len(w.kind(state.KindValue)), perSecond*int(entryLife.Seconds()); rows < live || rows > live+3*perSecond {
		t.Errorf("the store has %d rows for %d live entries", rows, live)
	}
}

func TestWhatACallMayNotDoWithAMap(t *testing.T) {
	c := newMapWorld(t, 0).call("f/a")
	for _, typename := range []string{textMap, "t/text", mapstate.ChangesTypeOf(mapstate.Type("int", "t/text"))} {
		if err := c.Check(&Effects{Mutations: []protocol.Mutation{{Name: "m", Type: typename}}}); err == nil {
			t.Errorf("the map can be written as %s", typename)
		}
	}
	for want, wanted := range map[string]mapstate.Wanted{
		"not declared as a map": {Reads: []mapstate.Read{{Map: "other"}}},
		"message 2 of 1":        {Reads: []mapstate.Read{{Map: "m"}}, Messages: 2},
		"of 0 maps":             {Messages: 1},
		"a key has 128 bytes":   {Reads: []mapstate.Read{{Map: "m", Keys: []string{strings.Repeat("k", 128)}}}},
		"a limit above 0":       {Reads: []mapstate.Read{{Map: "m", Ranges: []mapstate.Range{{Span: mapstate.All}}}}},
	} {
		if err := c.Want(wanted.Append(nil)); err == nil || !strings.Contains(err.Error(), want) || c.NeedsRound(err) {
			t.Errorf("got %v, want a failure with %q", err, want)
		}
	}
	if _, err := states.NewRegistry().Register(c.Target.Type, []protocol.StateSpec{{Name: "m", Type: textMap, Mode: protocol.ExpireAfterInvoke}}); err == nil {
		t.Error("a map can expire after a call")
	}
}
