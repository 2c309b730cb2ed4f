package programs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

const (
	// slowFunction is the number of the function that SlowReplies adds.
	slowFunction = functions
	// slowCall is longer than the shortest timers, and too short to count as overdue in a first call.
	slowCall = Slot + 800*time.Millisecond
)

// question has the number of the timer's act that was set with it. The reply repeats the question.
var question = statefun.Text(Namespace + "/question")

// SlowReplies adds a function to a group that is slower than timers. One of the other functions asks
// it with each timer that it sets. A reply changes no result, and is only noted, so runs must not crash.
type SlowReplies struct {
	group Group
	asker int

	mu     sync.Mutex
	timers map[askedWith]*askedTimer
}

type askedWith struct {
	id    string
	timer int
}

type askedTimer struct {
	due, fired, replied time.Time
	ofRecord            bool
}

// AddSlowReplies chooses the asking function, and gives the slow one a random place behind it in the
// topics of a group. The way back is declared.
func AddSlowReplies(g Group) *SlowReplies {
	rng := rand.New(rand.NewPCG(g[0].Seed, 2))
	s := &SlowReplies{group: g, asker: rng.IntN(functions), timers: map[askedWith]*askedTimer{}}
	for i := range g[0].Topics {
		t := &g[0].Topics[i]
		first := 0
		if !slices.Contains(t.Targets, s.asker) {
			if first = slices.Index(t.Reaches, s.asker) + 1; first == 0 {
				continue
			}
		}
		t.Reaches = append(slices.Insert(t.Reaches, first+rng.IntN(len(t.Reaches)-first+1), slowFunction), s.asker)
	}
	return s
}

// TimesOut returns the documents by which no timer waits for the slow function.
func (s *SlowReplies) TimesOut() (documents string) {
	for function := range functions {
		documents += fmt.Sprintf("---\nkind: statefun-kafka.v1/timers\nspec: {function: %s, timesOut: [%s]}\n", TypeName(function), TypeName(slowFunction))
	}
	return documents
}

// Functions returns the functions of the group, and the slow one.
func (s *SlowReplies) Functions(egress statefun.TypeName) []statefun.Function {
	list, byID := Functions(egress, "", s.group...), programsByID(s.group)
	act := list[s.asker].Invoke
	list[s.asker].Invoke = func(ctx *statefun.Context, m statefun.Message) error {
		number, err := strconv.Atoi(string(m.Bytes()))
		if err != nil {
			return err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		id := ctx.Self().ID
		switch timer := s.timers[askedWith{id, number}]; {
		case question.Is(m):
			timer.replied = ctx.Now()
			return nil
		case timer != nil && timer.fired.IsZero(): // further pages repeat the act
			timer.fired = ctx.Now()
		}
		if a := byID[id].Acts[number]; a.Timer != 0 && a.At.Function == s.asker {
			_, hasCaller := ctx.Caller()
			s.timers[askedWith{id, a.Timer}] = &askedTimer{due: ctx.Now().Add(time.Duration(a.Delay) * Slot), ofRecord: !hasCaller}
			ctx.Send(TypeName(slowFunction).At(fmt.Sprint(id, a.Timer)), question.Of(strconv.Itoa(a.Timer)))
		}
		return act(ctx, m)
	}
	return append(list, statefun.Function{Type: TypeName(slowFunction), Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		time.Sleep(slowCall)
		ctx.Reply(m.TypedValue())
		return nil
	}})
}

// Fired counts the timers that have fired, and those that came before the reply which a record had
// asked for. It also returns the longest time by which a timer was late.
func (s *SlowReplies) Fired() (all, beforeReply int, latest time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.timers {
		if t.fired.IsZero() {
			continue
		}
		all, latest = all+1, max(latest, t.fired.Sub(t.due))
		if t.ofRecord && (t.replied.IsZero() || t.fired.Before(t.replied)) {
			beforeReply++
		}
	}
	return all, beforeReply, latest
}
