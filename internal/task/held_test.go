package task

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// twoLanes is a gate with one lane for function f, and one for all others.
type twoLanes [2]Horizon

func (*twoLanes) Lane(fn protocol.TypeName) int {
	if fn.Name == "f" {
		return 0
	}
	return 1
}

func (g *twoLanes) Horizon(lane int, _ int32, _ int64) Horizon { return g[lane] }
func (*twoLanes) Hurry(*Queue)                                 {}

// heldModel is a plain list of the delayed messages of a task.
type heldModel struct {
	*world
	gate    twoLanes
	moments []Horizon
	waiting [2][]delayRef
}

func (m *heldModel) send(t *rapid.T) {
	lane := rapid.IntRange(0, 1).Draw(t, "lane")
	ref := delayRef{m.millis() + rapid.Int64Range(-5, 5).Draw(t, "delay"), m.task.Seq()}
	to := protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: "fg"[lane : lane+1]}, ID: "a"}
	m.task.addDelayed(ref.fireAt, state.Timer{Sender: "a", Envelope: protocol.AppendEnvelope(nil, newMessage(to, nil, fmt.Sprint(ref)))})
	m.waiting[lane] = append(m.waiting[lane], ref)
}

func (m *heldModel) fire(t *rapid.T) {
	for _, e := range must(m.task.TakeDelayed(m.millis(), rapid.IntRange(1, 6).Draw(t, "limit"), &m.gate)) {
		lane := m.gate.Lane(e.Target.Type)
		at := slices.IndexFunc(m.waiting[lane], func(ref delayRef) bool { return fmt.Sprint(ref) == textOf(e.Invocation) })
		if at < 0 || !m.gate[lane].passes(m.waiting[lane][at]) {
			t.Fatalf("%s fires twice, or beyond the horizon %v", textOf(e.Invocation), m.gate[lane])
		}
		if slices.ContainsFunc(m.waiting[lane][:at], func(older delayRef) bool { return older.before(m.waiting[lane][at]) }) {
			t.Fatalf("%s overtakes one of %v", textOf(e.Invocation), m.waiting[lane][:at])
		}
		m.waiting[lane] = slices.Delete(m.waiting[lane], at, at+1)
	}
}

// drain plays the loop, which wakes once, and then for as long as the task asks for it.
func (m *heldModel) drain(t *rapid.T) {
	m.now = m.now.Add(10 * time.Millisecond)
	for again := true; again; again = m.task.NextMillis() > 0 && m.task.NextMillis() <= m.millis() {
		m.fire(t)
	}
	for lane, waiting := range m.waiting {
		if slices.ContainsFunc(waiting, m.gate[lane].passes) {
			t.Fatalf("one of %v stays within the horizon %v", waiting, m.gate[lane])
		}
	}
}

func TestHeldMessagesFireOnceAndInOrderWhenTheirHorizonHasCome(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &heldModel{world: newWorld(), moments: []Horizon{{}}}
		m.task.limits.delays = rapid.IntRange(1, 4).Draw(t, "in memory")
		check := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"send": m.send, "send two": func(t *rapid.T) { m.send(t); m.send(t) }, "fire": m.fire, "drain": m.drain,
			"tick":  func(*rapid.T) { m.now = m.now.Add(time.Millisecond) },
			"look":  func(*rapid.T) { m.moments = slices.Insert(m.moments, 0, Horizon{m.millis(), m.task.Seq()}) },
			"reset": func(*rapid.T) { check(m.task.forgetLanes()) },
			"prove": func(t *rapid.T) {
				h, to := &m.gate[rapid.IntRange(0, 1).Draw(t, "lane")], rapid.SampledFrom(m.moments).Draw(t, "moment")
				*h = Horizon{max(h.Millis, to.Millis), max(h.Seq, to.Seq)}
			},
			"commit": func(*rapid.T) {
				if m.cutting {
					check(m.committed(nil))
				} else {
					check(m.cut(nil))
				}
			},
		})
		m.gate = twoLanes{Open(m.millis() + 10), Open(m.millis() + 10)}
		m.drain(t)
		if m.task.HoldsDelayed() {
			t.Fatal("the task still holds messages")
		}
	})
}

func TestMessagesBeyondTheLimitOfParkedOnesFireInTheirOrder(t *testing.T) {
	w, to := newWorld(), protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: "f"}, ID: "a"}
	w.task.limits.parked = 2
	w.task.Deliver(newMessage(to, nil, "never done"), w.millis())
	fire := func(texts ...string) (fired []string) {
		for _, text := range texts {
			w.task.addDelayed(w.millis(), state.Timer{Sender: "a", Token: text, Envelope: protocol.AppendEnvelope(nil, newMessage(to, nil, text))})
		}
		for w.task.NextMillis() > 0 {
			for _, e := range must(w.task.TakeDelayed(w.millis(), 10, &twoLanes{Open(w.millis())})) {
				fired = append(fired, textOf(e.Invocation))
			}
		}
		return fired
	}
	if fired := fire("1", "2"); fired != nil {
		t.Errorf("%v fire while their address has a message", fired)
	}
	if fired := fire("3"); !slices.Equal(fired, []string{"1", "2", "3"}) {
		t.Errorf("%v fire at the limit", fired)
	}
}
