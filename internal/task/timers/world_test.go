package timers

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memstore"
)

// world is a Service with its store, and plays its Order. Function f has lane 0, and all others lane 1.
type world struct {
	*Service
	store          memstore.Store
	now            int64
	gate           [2]Horizon
	progress       Progress
	rules          Rules
	unfinished     int // of each address
	hurried, woken int
}

var self = address("f/a")

func newWorld() *world {
	w := &world{now: 10_000, gate: [2]Horizon{Open(10_000), Open(10_000)}, rules: Rules{ByCount: true}, progress: Progress{Returned: math.MaxInt64}}
	w.Service = New(&rows.Overlay{Store: &w.store}, &Limits{InMemory: 100, Parked: 100, Indexed: 100, Skipped: 100}, w)
	w.rows.StartAt(1)
	return must(w, w.Rewind())
}

func (w *world) Lane(fn protocol.TypeName) int        { return strings.Compare(fn.Name, "f") }
func (w *world) Horizon(lane int, _ int64) Horizon    { return w.gate[lane] }
func (w *world) Progress(int) Progress                { return w.progress }
func (w *world) Rules() Rules                         { return w.rules }
func (w *world) IsStuck(protocol.Address, int64) bool { return false }
func (w *world) Unfinished(protocol.Address) int      { return w.unfinished }
func (w *world) Hurry(protocol.Address)               { w.hurried++ }
func (w *world) Wake(protocol.Address)                { w.woken++ }

func (w *world) Interleave(m Timer, _ int64) (bool, error) {
	if w.rules.ByTime && !w.IsParked(m.Ref) {
		w.Park(m.Message.Target, Parked{Ref: m.Ref, Time: m.Ref.FireAt})
	}
	return w.rules.ByTime, nil
}

func (w *world) commit() { w.rows.Cut(); w.stored() }

func (w *world) stored() {
	w.store.Apply(w.rows.Committing())
	w.Committed(w.rows.Committing())
	w.rows.Committed()
}

// set lets self send a timer, whose text is its date.
func (w *world) set(to protocol.Address, date int64, token string) Ref {
	envelope := protocol.AppendEnvelope(nil, newMessage(to, &self, fmt.Sprint(date)))
	return must(w.Set(self.ID, &Delayed{Delay: time.Duration(date) * time.Millisecond, Token: token, Envelope: envelope}, time.UnixMilli(0)))
}

func (w *world) asksToBeWoken() bool {
	at, is := w.NextDue()
	return w.HasWork() || is && at <= w.now
}

// fires plays the loop, and checks the dates of the timers that fire. They become unfinished messages.
func (w *world) fires(t *testing.T, want ...int64) {
	t.Helper()
	var got []int64
	for again := true; again; again = w.asksToBeWoken() {
		for _, e := range must(w.TakeDue(w.now, 100)) {
			got, w.unfinished = append(got, e.Time), w.unfinished+1
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the timers of %v fire, want %v", got, want)
	}
}

// finish ends the messages of self.
func (w *world) finish(span int64) {
	for ; w.unfinished > 0; w.unfinished-- {
		w.Finished(self, span)
	}
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// An address is written type/id, all types are of one namespace.
func address(s string) protocol.Address {
	name, id, found := strings.Cut(s, "/")
	if !found {
		panic("an address is written type/id: " + s)
	}
	return protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: name}, ID: id}
}

func addressText(a protocol.Address) string { return a.Type.Name + "/" + a.ID }

// message gives an envelope with a text; the caller is nil for what comes from an ingress.
func newMessage(target protocol.Address, caller *protocol.Address, text string) protocol.Envelope {
	argument := protocol.AppendTypedValue(nil, "t/text", []byte(text))
	return protocol.Envelope{Target: target, Invocation: protocol.AppendInvocation(nil, caller, argument)}
}

// textOf shows an invocation as caller>text.
func textOf(invocation []byte) string {
	caller, argument, err := protocol.ParseInvocation(invocation)
	if err != nil {
		panic(err)
	}
	_, _, text, err := protocol.ParseTypedValue(argument)
	if err != nil {
		panic(err)
	}
	if caller == nil {
		return string(text)
	}
	return addressText(*caller) + ">" + string(text)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
