package timers

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	_ "github.com/statefun-kafka/statefun-kafka/test/harness/seed"
)

// heldModel is a plain list of the delayed messages of a task.
type heldModel struct {
	*world
	moments []Horizon
	waiting [2][]Ref
}

func (m *heldModel) send(t *rapid.T) {
	lane := rapid.IntRange(0, 1).Draw(t, "lane")
	ref := Ref{m.now + rapid.Int64Range(-5, 5).Draw(t, "delay"), m.rows.Seq()}
	to := protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: "fg"[lane : lane+1]}, ID: "a"}
	m.Add(ref.FireAt, state.Timer{Sender: "a", Envelope: protocol.AppendEnvelope(nil, newMessage(to, nil, fmt.Sprint(ref)))})
	m.waiting[lane] = append(m.waiting[lane], ref)
}

func (m *heldModel) fire(t *rapid.T) {
	for _, e := range must(m.TakeDue(m.now, rapid.IntRange(1, 6).Draw(t, "limit"))) {
		lane := m.Lane(e.Target.Type)
		at := slices.IndexFunc(m.waiting[lane], func(ref Ref) bool { return fmt.Sprint(ref) == textOf(e.Invocation) })
		if at < 0 || !m.gate[lane].passes(m.waiting[lane][at]) {
			t.Fatalf("%s fires twice, or beyond the horizon %v", textOf(e.Invocation), m.gate[lane])
		}
		if slices.ContainsFunc(m.waiting[lane][:at], func(older Ref) bool { return older.before(m.waiting[lane][at]) }) {
			t.Fatalf("%s overtakes one of %v", textOf(e.Invocation), m.waiting[lane][:at])
		}
		m.waiting[lane] = slices.Delete(m.waiting[lane], at, at+1)
	}
}

// drain plays the loop, which wakes once, and then for as long as the task asks for it.
func (m *heldModel) drain(t *rapid.T) {
	m.now += 10
	for again := true; again; again = m.asksToBeWoken() {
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
		m.gate = [2]Horizon{}
		m.limits.InMemory = rapid.IntRange(1, 4).Draw(t, "in memory")
		check := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"send": m.send, "send two": func(t *rapid.T) { m.send(t); m.send(t) }, "fire": m.fire, "drain": m.drain,
			"tick":  func(*rapid.T) { m.now++ },
			"look":  func(*rapid.T) { m.moments = slices.Insert(m.moments, 0, Horizon{m.now, m.rows.Seq()}) },
			"reset": func(*rapid.T) { check(m.Rewind()) },
			"prove": func(t *rapid.T) {
				h, to := &m.gate[rapid.IntRange(0, 1).Draw(t, "lane")], rapid.SampledFrom(m.moments).Draw(t, "moment")
				*h = Horizon{max(h.Millis, to.Millis), max(h.Seq, to.Seq)}
			},
			"commit": func(*rapid.T) {
				if len(m.rows.Committing()) > 0 {
					m.stored()
				} else {
					m.rows.Cut()
				}
			},
		})
		m.gate = [2]Horizon{Open(m.now + 10), Open(m.now + 10)}
		m.drain(t)
		if m.Holds() {
			t.Fatal("the task still holds messages")
		}
	})
}
