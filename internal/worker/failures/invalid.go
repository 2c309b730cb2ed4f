package failures

import (
	"cmp"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A function that calls a few messages invalid is probably right. A function that calls most messages invalid is probably the wrong version,
// and giving them up would empty a whole topic into the dead letters. So each stream of messages has a budget: giving up an invalid message
// takes one from it, and each message that the function accepts adds one. Without a budget, invalid messages wait.
//
// A count of the last messages would not do. An address that waits hides the valid messages behind its invalid one, so after a burst of invalid
// messages for all addresses the count would never change again. With a budget, the valid messages behind those that were given up pay for
// the next ones.

// InvalidInARow is the budget of a stream while none of its addresses waits.
const InvalidInARow = 20

// Stream is the messages of a function that come from one topic.
type Stream struct {
	Function protocol.TypeName
	Topic    string // empty for all messages that were no record: those of functions, timers, services and web clients
}

// Held tells of a stream whose messages wait, because its budget is used up or because module and code differ.
type Held struct {
	Stream
	Addresses int
	Since     time.Time
	NoWiring  bool // the last failure had no digest, so it is unknown whether module and code differ
}

// budget is that of a stream which has had an invalid message lately.
type budget struct {
	Held
	left int
}

// limit keeps a long time without invalid messages from paying for a wrong deployment. The budget may grow by one for each address that
// waits, because these addresses are retried only after a pause.
func (g *budget) limit() { g.left = min(g.left, InvalidInARow+g.Addresses) }

// budgetOf finds the budget of a stream; nil: it is full. Streams for which there is no place share the one of the zero Stream.
func (b *Book) budgetOf(s Stream) (Stream, *budget) {
	if b.budgets[s] == nil && len(b.budgets) >= mostFunctions {
		s = Stream{}
	}
	return s, b.budgets[s]
}

// MayGiveUp reports whether an invalid message of the stream may be given up, and if so takes it from the budget.
func (b *Book) MayGiveUp(s Stream) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	s, g := b.budgetOf(s)
	if g == nil {
		g = &budget{Held: Held{Stream: s}, left: InvalidInARow}
		b.budgets[s] = g
		b.budgeted.Store(true)
	}
	if g.limit(); g.left == 0 {
		return false
	}
	g.left--
	return true
}

// HasBudgets reports whether Accepted has anything to do. It takes no lock, so it can be asked for every answer.
func (b *Book) HasBudgets() bool { return b.budgeted.Load() }

// Accepted adds a message that its function has processed to the budget of the stream.
func (b *Book) Accepted(s Stream) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s, g := b.budgetOf(s)
	if g == nil {
		return
	}
	g.left++
	if g.limit(); g.Addresses == 0 && g.left == InvalidInARow {
		delete(b.budgets, s)
		b.budgeted.Store(len(b.budgets) > 0)
	}
}

// Hold notes that a failing address waits because MayGiveUp has said no. The address counts as held until its next attempt has ended. Hold reports
// whether the stream begins to wait with this attempt.
func (b *Book) Hold(a protocol.Address, s Stream) (begins bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.of[a]
	_, g := b.budgetOf(s)
	if t == nil || g == nil {
		return false
	}
	t.holdIn(&g.Held)
	return g.Addresses == 1 && t.Attempts == 1
}

func (t *Address) holdIn(held *Held) {
	t.release()
	if held.Addresses == 0 || t.First.Before(held.Since) {
		held.Since = t.First
	}
	held.Addresses++
	t.heldBy = held
}

func (t *Address) release() {
	if t.heldBy != nil {
		t.heldBy.Addresses--
		t.heldBy = nil
	}
}

// Held lists the streams whose invalid messages wait, by function and topic.
func (b *Book) Held() (list []Held) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, g := range b.budgets {
		if g.Addresses > 0 {
			list = append(list, g.Held)
		}
	}
	return sortHeld(list)
}

func sortHeld(list []Held) []Held {
	slices.SortFunc(list, func(a, b Held) int {
		return cmp.Or(cmp.Compare(a.Function.String(), b.Function.String()), cmp.Compare(a.Topic, b.Topic))
	})
	return list
}
