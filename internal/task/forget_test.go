package task

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
)

// answer calls an address once, with effects as the scripts write them.
func (d *countingDisk) answer(to, effects string) error {
	a, now := address(to), time.Unix(1, 0)
	d.task.Deliver(newMessage(a, nil, "m"), now.UnixMilli())
	c, e := must(d.task.Take(new(Call), d.task.Queues.find(a), 1, 1<<20, now)), effectsOf(a, effects)
	if err := c.Complete(d.Get, now); err != nil {
		return err
	}
	if err := c.Check(&e); err != nil {
		return err
	}
	return c.Apply(&e, now)
}

func (d *countingDisk) mustAnswer(t *testing.T, to, effects string) {
	t.Helper()
	if err := d.answer(to, effects); err != nil {
		t.Fatal(err)
	}
}

// counts commits, and counts the values, expiry rows, delayed messages and tokens.
func (d *countingDisk) counts() [4]int {
	d.commit()
	return [4]int{len(d.kind(state.KindValue)), len(d.kind(state.KindExpiry)), len(d.kind(state.KindTimer)), len(d.kind(state.KindToken))}
}

func diskWithStates() *countingDisk {
	d := newCountingDisk()
	for _, a := range []string{"f/a", "g/a"} {
		d.task.Registry.Declare(address(a).Type, []protocol.StateSpec{
			{Name: "plain", Type: "t/long"}, {Name: "called", Type: "t/long", Mode: protocol.ExpireAfterInvoke, ExpireAfter: time.Hour},
		})
	}
	return d
}

func TestForgettingDeletesTheRowsOfOneAddressWhereverTheyAre(t *testing.T) {
	for _, place := range []string{"collected", "in the transaction", "stored", "among too many"} {
		d := diskWithStates()
		d.mustAnswer(t, "f/b", "forget") // The indexes exist before the rows do.
		d.mustAnswer(t, "g/a", "set plain=1; delay 1h g/a:stays; delay 1h f/a:stays")
		d.mustAnswer(t, "f/ab", "set plain=1; delay 1h f/a:stays")
		d.mustAnswer(t, "f/a", "set plain=1; set called=1; delay 1h f/a:goes; delay 2h f/a:goes token=t; delay 1h g/a:stays token=u")
		d.task.States.ImportValue(address("f/a"), "undeclared", state.Value{Type: "t/long"}, time.Unix(99, 0))
		var cut Cut
		switch place {
		case "in the transaction":
			cut = d.task.Cut("w/1", time.Unix(0, 0))
		case "among too many":
			d.task.limits.timers.Indexed = 2
			d.commit()
		case "stored":
			d.commit()
		}
		if r := must(d.task.Remembered(address("f/a"))); !slices.Equal(r.States, []string{"called", "plain", "undeclared"}) || r.Timers() != 2 {
			t.Errorf("%s: found %q and %d timers", place, r.States, r.Timers())
		}
		d.mustAnswer(t, "f/a", "forget")
		for _, r := range cut.Rows {
			d.put(r.Key, r.Value)
		}
		d.task.Committed()
		if got := d.counts(); got != [4]int{2, 0, 4, 1} {
			t.Errorf("%s: the rows left are %v", place, got)
		}
		for _, e := range must(d.task.Timers.TakeDue(1<<40, 100)) {
			if !strings.HasSuffix(textOf(e.Invocation), "stays") {
				t.Errorf("%s: %s fires", place, textOf(e.Invocation))
			}
		}
	}
}

func TestForgettingDoesNotDependOnTheDivisionIntoCalls(t *testing.T) {
	effects := []string{"forget", "cancel t", "delay 1h f/a:own", "delay 1h f/a:own token=t", "delay 1h g/a:other token=t"}
	for n := range 5 * 5 * 5 * 5 {
		script := []string{effects[n%5], effects[n/5%5], effects[n/25%5], effects[n/125]}
		results := map[string]bool{}
		for split := range script {
			d, result := diskWithStates(), "refused"
			if d.answer("f/a", strings.Join(script[:split], ";")) == nil && d.answer("f/a", strings.Join(script[split:], ";")) == nil {
				result = fmt.Sprint(d.counts())
			}
			results[result] = true
		}
		if len(results) != 1 {
			t.Errorf("%q gives %q", script, slices.Sorted(maps.Keys(results)))
		}
	}
}

func TestForgettingScansTheDelayedMessagesOnlyOnce(t *testing.T) {
	const n = 100
	d := diskWithStates()
	for id := range n {
		d.mustAnswer(t, fmt.Sprint("f/", id), fmt.Sprintf("delay 2h f/%d:m; delay 1h f/%[1]d:m", id))
	}
	for id := range n {
		d.commit()
		d.mustAnswer(t, fmt.Sprint("f/", id), "forget")
	}
	if got := d.counts(); got != [4]int{} || d.read != 2*n {
		t.Errorf("%d rows were read, and %v are left", d.read, got)
	}
}

func TestWhatFollowsForgettingIsKept(t *testing.T) {
	d := diskWithStates()
	d.mustAnswer(t, "f/a", "set plain=1; set called=1; delay 1h f/a:old token=t")
	d.mustAnswer(t, "f/a", "forget; set called=1; delay 1h f/a:new token=t")
	if got := d.counts(); got != [4]int{1, 1, 1, 1} {
		t.Errorf("the rows are %v", got)
	}
}

func TestAnUndeclaredStateIsNamedAndSweptADayAfterItsDate(t *testing.T) {
	const day = 24 * 60 * 60
	d := diskWithStates()
	var named []string
	d.task.States.Undeclared = func(_ protocol.TypeName, name string) { named = append(named, name) }
	for name, expires := range map[string]int64{"sum_day1": 5, "sum_day2": 500, "plain": 5} {
		d.task.States.ImportValue(address("f/a"), name, state.Value{Type: "t/long"}, time.Unix(expires, 0))
	}
	d.mustAnswer(t, "g/a", "")
	d.sweepEachSecond(0, 10)
	if got := d.counts(); got != [4]int{3, 2, 0, 0} {
		t.Errorf("while the function may still declare them without expiration, the rows are %v", got)
	}
	d.mustAnswer(t, "f/b", "")
	d.sweepEachSecond(10, 11)
	if read, _ := d.sweepEachSecond(11, 400); read > 0 || !slices.Equal(named, []string{"sum_day1"}) {
		t.Errorf("%d rows are read in vain, and %q are named", read, named)
	}
	d.sweepEachSecond(day, day+5)
	if got := d.counts(); got != [4]int{3, 2, 0, 0} || len(named) != 2 {
		t.Errorf("before the day is over, the rows are %v, and %q are named", got, named)
	}
	d.sweepEachSecond(day+5, day+6)
	if got := must(d.task.Remembered(address("f/a"))).States; !slices.Equal(got, []string{"plain", "sum_day2"}) {
		t.Errorf("the states %q are left", got)
	}
	must(d.task.Registry.Register(address("f/a").Type, []protocol.StateSpec{{Name: "sum_day2", Type: "t/long"}}))
	d.sweepEachSecond(day+6, day+7)
	if got := d.counts(); got != [4]int{2, 0, 0, 0} {
		t.Errorf("after a declaration without expiration, the rows are %v", got)
	}
}

func BenchmarkForget(b *testing.B) {
	for _, live := range []int{200, 20_000, 200_000} {
		b.Run(fmt.Sprint(live), func(b *testing.B) { benchmarkForget(b, live) })
	}
}

// benchmarkForget forgets the oldest of so many addresses with a timer each, and adds another one.
func benchmarkForget(b *testing.B, live int) {
	const perCommit = 100
	store := must(state.Open(state.Options{Dir: b.TempDir(), ApplicationID: "app", Logger: slog.New(slog.DiscardHandler)}))
	defer store.Close()
	t, n := New(Config{Store: store.Partition(0), Registry: states.NewRegistry()}), 0
	add := func() {
		a := address(fmt.Sprint("f/", n))
		t.States.SetValue(a, "s", state.Value{Type: "t/long"}, time.Time{})
		t.Timers.Add(int64(n), state.Timer{Sender: a.ID, Envelope: protocol.AppendEnvelope(nil, newMessage(a, &a, "m"))})
		n++
		if n%perCommit > 0 {
			return
		}
		if err := store.Apply([]state.Change{{Rows: t.Cut("w/1", time.Time{}).Rows, Position: state.Position{Offset: int64(n)}}}); err != nil {
			b.Fatal(err)
		}
		t.Committed()
	}
	for range live {
		add()
	}
	for b.Loop() {
		if r := must(t.Remembered(address(fmt.Sprint("f/", n-live)))); r.Timers() != 1 || t.Forget(r) != nil {
			b.Fatal(r)
		}
		add()
	}
}
