package recorder

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/module"
)

var (
	cart  = protocol.TypeName{Namespace: "shop", Name: "cart"}
	start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
)

// running is a recorder whose topic takes so many bytes in a batch.
func running(batchBytes int, rate int64, mask ...string) *Recorder {
	counter, gauge := prometheus.NewCounter(prometheus.CounterOpts{Name: "c"}), prometheus.NewGauge(prometheus.GaugeOpts{Name: "g"})
	r := New(Config{
		Topic: "calls", Process: "p", FirstPause: time.Minute, Log: slog.New(slog.DiscardHandler),
		Metrics: &Metrics{Calls: counter, Bytes: counter, Omitted: counter, Share: gauge, Paused: gauge},
	})
	r.Set(&module.Recording{Functions: []module.Pattern{{Namespace: "shop", Name: "*"}}, Share: module.AllIDs, Rate: rate, Mask: mask})
	r.Looked(batchBytes, nil, start, start)
	r.Settle(start)
	return r
}

func callWith(id string, states ...protocol.StateValue) recording.Entry {
	c := recording.Call{Head: recording.Head{Outcome: recording.Failed, Note: "card 4111"}, Target: protocol.Address{Type: cart, ID: id}, States: states}
	return c.Entry()
}

func state(name string, size int) protocol.StateValue {
	return protocol.StateValue{Name: name, Type: "shop/t", Value: []byte(strings.Repeat("x", size)), Present: true}
}

// stored are the calls that a cut gives, from records that must fit their batches.
func stored(t *testing.T, r *Recorder, batchBytes int) (calls []recording.Call) {
	t.Helper()
	var last *recording.Page
	for _, record := range r.Cut("w/p/1", []int32{0}).Records(start) {
		page, err := recording.ParsePage(record.Value)
		if err != nil || last != nil && !page.Follows(last) || len(record.Value) > batchBytes-200 {
			t.Fatalf("a page of %d bytes, after %+v: %+v, %v", len(record.Value), last, page, err)
		}
		entries, _ := page.Entries()
		for _, e := range entries {
			c, _ := e.Call()
			calls = append(calls, c)
		}
		last = page
	}
	return calls
}

func TestACallLosesNoMoreThanItMustToFit(t *testing.T) {
	const batchBytes = 16 << 10
	r, in := running(batchBytes, 1<<30), task.New(task.Config{})
	var many, countless []protocol.StateValue
	for i := range 2000 {
		countless = append(countless, state(fmt.Sprint("s", i), 1000))
	}
	many = countless[:100]
	for _, e := range []recording.Entry{
		callWith("whole", state("a", 10_000)), callWith("whole too", state("a", 10_000)), callWith("large", state("a", 1), state("b", 20_000)),
		callWith("many", many...), callWith("countless", countless...), callWith(strings.Repeat("ä", 20_000)),
	} {
		r.collect(in, e)
	}
	var got []string
	for _, c := range stored(t, r, batchBytes) {
		kept := 0
		for _, s := range c.States {
			if s.Type != recording.HiddenType {
				kept++
			}
		}
		got = append(got, fmt.Sprintf("%.9s %d/%d %v", c.Target.ID, kept, len(c.States), c.Whole()))
	}
	if want := "whole 1/1 true, whole too 1/1 true, large 1/2 false, many 0/100 false, countless 0/0 false, äääääääää 0/0 false"; strings.Join(got, ", ") != want {
		t.Errorf("stored is\n%s, want\n%s", strings.Join(got, ", "), want)
	}
}

func TestAMaskTakesValuesAndErrors(t *testing.T) {
	r := running(1<<20, 1<<30, "card*")
	r.collect(task.New(task.Config{}), callWith("a", state("cardNumber", 16), state("total", 2)))
	c := stored(t, r, 1<<20)[0]
	if got := fmt.Sprintf("%v %q %s %s", c.Masked, c.Note, c.States[0].Value, c.States[1].Value); got != `true "" shop/t xx` {
		t.Errorf("stored is %s", got)
	}
}

func TestAMaskThatHidesNothingIsReportedOnce(t *testing.T) {
	r, log := running(1<<20, 1<<30, "card*", "shop/t", "crad*"), &strings.Builder{}
	r.Log = slog.New(slog.NewTextHandler(log, nil))
	said := func(calls int) string {
		log.Reset()
		for range calls {
			r.collect(task.New(task.Config{}), callWith("a", state("cardNumber", 16)))
		}
		return log.String()
	}
	if early, due, later := said(maskPatience-1), said(1), said(2*maskPatience); early+later != "" || !strings.Contains(due, "masks=[crad*] messages=100") {
		t.Errorf("the log has %q, then %q, then %q", early, due, later)
	}
	next := *r.setting
	next.Mask = []string{"crad*", "pin", "*Number"}
	r.Set(&next)
	batch := recording.Call{Head: recording.Head{Outcome: recording.Failed}, Target: protocol.Address{Type: cart, ID: "a"},
		States: []protocol.StateValue{state("cardNumber", 16)},
		Inputs: slices.Repeat([]recording.Input{{Argument: protocol.AppendTypedValue(nil, "shop/Order", nil)}}, maskPatience)}
	r.collect(task.New(task.Config{}), batch.Entry())
	if got := log.String(); !strings.Contains(got, "masks=[pin] ") {
		t.Errorf("after a reload the log has %q", got)
	}
}

func TestTheRateLowersTheShareForAMinuteAtLeast(t *testing.T) {
	r, now := running(1<<20, 100_000), start
	// second offers a call of 1,000 bytes for each of so many ids, and tells how many were recorded.
	second := func(ids int) (recorded int) {
		for i := range ids {
			if id := fmt.Sprint("id", i); r.Wants(protocol.Address{Type: cart, ID: id}, recording.Answered) {
				r.collect(task.New(task.Config{}), callWith(id, state("a", 950)))
				recorded++
			}
		}
		r.Drop()
		now = now.Add(time.Second)
		r.Settle(now)
		return recorded
	}
	first := r.run.name
	second(600)
	lowered := r.run.name
	for range 200 {
		if n := second(600); n < 50 || n > 100 || r.run.selection.Share != 12.5 || r.run.name != lowered || lowered == first {
			t.Fatalf("at six times the rate %d calls are recorded in a second, in run %+v", n, r.run)
		}
	}
	for range 121 {
		second(10)
	}
	if r.run.selection.Share != module.AllIDs {
		t.Errorf("after two quiet minutes the share is %s", r.run.selection.Share)
	}
}

func TestEachRefusalDoublesThePause(t *testing.T) {
	r, now := running(1<<20, 1<<30), start
	for _, minutes := range []int{1, 2, 4, 8, 16, 32, 60, 60} {
		r.Refused(errors.New("no"), now)
		r.Settle(now)
		now = now.Add(time.Duration(minutes) * time.Minute)
		_, early := r.Look(now.Add(-time.Second))
		if _, due := r.Look(now); early || !due || r.Wants(protocol.Address{Type: cart}, recording.Answered) || len(r.Hindrances("w")) != 1 {
			t.Fatalf("the pause is not one of %d minutes: %+v", minutes, r.topic)
		}
		r.Looked(1<<20, nil, now, now)
		r.Settle(now)
		if !r.Wants(protocol.Address{Type: cart}, recording.Answered) || r.Hindrances("w") != nil {
			t.Fatalf("the pause does not end: %+v", r.topic)
		}
	}
}

// A reload that leaves a function out may take its mask away too. The function is recorded until the next cut.
func TestAMaskHoldsForAsLongAsTheSelectionThatItCameWith(t *testing.T) {
	r := running(1<<20, 1<<30, "card*")
	r.Set(&module.Recording{Functions: []module.Pattern{{Namespace: "shop", Name: "stock"}}, Share: module.AllIDs, Rate: 1 << 30, Mask: []string{"pin"}})
	r.collect(task.New(task.Config{}), callWith("a", state("cardNumber", 16), state("pin", 4)))
	if c := stored(t, r, 1<<20)[0]; c.States[0].Type != recording.HiddenType || c.States[1].Type != recording.HiddenType {
		t.Errorf("before the cut %+v is stored", c.States)
	}

	r = running(1<<20, 1<<30, "card*")
	unmasked := *r.setting
	unmasked.Mask = nil
	r.Set(&unmasked)
	r.Settle(start)
	r.collect(task.New(task.Config{}), callWith("a", state("cardNumber", 16)))
	if c := stored(t, r, 1<<20)[0]; c.Masked {
		t.Errorf("after the cut %+v is stored", c.States)
	}
}

// The function was sent the messages to find out what it declares, and has failed over them.
func TestTheErrorOfACallWithoutStatesIsMaskedByItsMessages(t *testing.T) {
	for mask, want := range map[string]string{"shop/Payment": maskedStateError, "other": "card 4111"} {
		r := running(1<<20, 1<<30, mask)
		var ready *task.Queue
		of := task.New(task.Config{Registry: states.NewRegistry(), Ready: func(q *task.Queue) { ready = q }, Held: func(int64) {}})
		of.Deliver(protocol.Envelope{Target: protocol.Address{Type: cart, ID: "a"}, Invocation: protocol.AppendIngressInvocation(nil, "shop/Payment", []byte("4111"))}, 1)
		c, err := of.Take(new(task.Call), ready, 1, 1<<20, start)
		if err != nil {
			t.Fatal(err)
		}
		r.Add(of, c, recording.Head{Outcome: recording.Failed, Note: "card 4111"}, nil)
		if got := stored(t, r, 1<<20)[0]; got.Note != want || !got.FailedOverStates() {
			t.Errorf("with the mask %s the call is %+v", mask, got.Head)
		}
	}
}
