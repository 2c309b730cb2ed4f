package dispatch

import (
	heaps "container/heap"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// server is an endpoint and what calls it, in a time of their own: hours of it pass in a moment. It has more messages of each
// address than it can answer, unless the test says how long the next one takes to come.
type server struct {
	*Endpoint
	now, began time.Time
	chance     *rand.Rand // seeded: with other numbers, one run in some hundreds has a second that misses its bound
	events     events
	turn       time.Time // when the loop turns next by itself

	atWork  int
	refuses func(m *task.Queue) (is bool, after time.Duration)
	takes   func() time.Duration              // to answer
	next    func(m *task.Queue) time.Duration // until the next message
	ready   map[*task.Queue]time.Time

	answers, refusals []int                         // in each second
	wasted            int64                         // bytes that refused calls may have had
	latest            map[*task.Queue]time.Duration // how long a message waited at most
}

type event struct {
	at time.Time
	do func()
}

type events []event

func (h events) Len() int           { return len(h) }
func (h events) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h events) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *events) Push(x any)        { *h = append(*h, x.(event)) }
func (h *events) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	*h = (*h)[:last]
	return e
}

// newServer has a function that takes 50 ms.
func newServer(addresses int) (*server, []*task.Queue) {
	s := &server{
		Endpoint: &Endpoint{limit: newLimit(FewestCalls)}, now: time.Unix(1000, 0), began: time.Unix(1000, 0),
		takes: func() time.Duration { return 50 * time.Millisecond },
		next:  func(*task.Queue) time.Duration { return 0 },
		ready: map[*task.Queue]time.Time{}, latest: map[*task.Queue]time.Duration{},
	}
	s.chance = rand.New(rand.NewPCG(1, 2))
	s.throttle.places.random = s.chance
	all := make([]*task.Queue, addresses)
	for i := range all {
		all[i] = &task.Queue{}
	}
	return s, all
}

func (s *server) after(d time.Duration, do func()) { heaps.Push(&s.events, event{s.now.Add(d), do}) }

// run lets seconds pass.
func (s *server) run(all []*task.Queue, seconds int) {
	s.answers, s.refusals = make([]int, seconds+1), make([]int, seconds+1)
	for _, m := range all {
		s.after(s.next(m), func() { s.arrive(m) })
	}
	for len(s.events) > 0 && s.now.Before(s.began.Add(time.Duration(seconds)*time.Second)) {
		e := heaps.Pop(&s.events).(event)
		s.now = e.at
		e.do()
		s.step()
	}
}

func (s *server) second() int { return int(s.now.Sub(s.began) / time.Second) }

func (s *server) arrive(m *task.Queue) {
	s.ready[m] = s.now
	s.queues[other].push(m)
}

// step does what the loop does for an endpoint.
func (s *server) step() {
	t := &s.throttle
	for m := t.release(s.now, s.flight, s.Endpoint.Ready()); m != nil; m = t.release(s.now, s.flight, s.Endpoint.Ready()) {
		s.queues[fresh].push(m)
	}
	for s.Endpoint.Ready() > 0 && s.flight < s.limit.now() && s.flight+s.resting(s.now) < s.limit.now() {
		s.send(s.Endpoint.next())
	}
	s.wake(s.Endpoint.Ready() > 0 && t.places.resting > 0, t.places.next)
	if len(t.waiting) > 0 {
		s.wake(true, t.due())
	}
}

// wake lets the loop turn at a time if nothing happens before.
func (s *server) wake(is bool, at time.Time) {
	if is && at.After(s.now) && (!s.turn.After(s.now) || at.Before(s.turn)) {
		s.turn = at
		heaps.Push(&s.events, event{at, func() {}})
	}
}

// way is how long a request or an answer travels.
func (s *server) way() time.Duration {
	return backoff.JitterFrom(s.chance, time.Millisecond, 0.5, 1)
}

func (s *server) send(m *task.Queue) {
	s.flight++
	started, bytes := s.now, s.throttle.places.batch(1<<20, s.now)
	s.after(s.way(), func() {
		if is, after := s.refuses(m); is {
			s.wasted += bytes
			s.after(s.way(), func() {
				s.flight--
				s.refusals[s.second()]++
				s.throttle.postpone(s.throttle.refuse(m, started, s.now, s.flight, s.limit.now()), s.now, after)
			})
			return
		}
		s.atWork++
		s.after(s.takes(), func() {
			s.atWork--
			s.after(s.way(), func() { s.answer(m, started) })
		})
	})
}

func (s *server) answer(m *task.Queue, started time.Time) {
	s.flight--
	s.answers[s.second()]++
	s.latest[m] = max(s.latest[m], s.now.Sub(s.ready[m]))
	if len(s.throttle.refused) > 0 || s.throttle.places.resting > 0 {
		s.throttle.serve(m, started, s.now, s.flight)
	}
	s.after(s.next(m), func() { s.arrive(m) })
}

// check compares what happened in each second from first on.
func (s *server) check(t *testing.T, first, answers, refusals int) {
	t.Helper()
	for i := first; i < len(s.answers)-1; i++ {
		if s.answers[i] < answers || s.refusals[i] > refusals {
			t.Errorf("second %d: %d answers, want %d; %d refusals, want no more than %d", i, s.answers[i], answers, s.refusals[i], refusals)
		}
	}
	if t.Failed() {
		t.Logf("answers %v, refusals %v", s.answers, s.refusals)
	}
}

// longest is how long a message of one of the addresses waited at most.
func (s *server) longest(all []*task.Queue) (longest time.Duration) {
	for _, m := range all {
		if s.latest[m] == 0 {
			return time.Hour // it was never answered
		}
		longest = max(longest, s.latest[m])
	}
	return longest
}

// Twenty calls of 50 ms are 400 a second, a little less with the way there and back.
func TestAnEndpointThatTakesFewCallsIsUsed(t *testing.T) {
	for _, addresses := range []int{40, 400, 20_000} {
		s, all := newServer(addresses)
		s.refuses = func(*task.Queue) (bool, time.Duration) { return s.atWork >= 20, 0 }
		s.run(all, 20)
		s.check(t, 0, 360, 360)
		s.check(t, 1, 360, 360)
		refusals := 0 // a trial that met a free place by chance brings some hundred in one second, so they count together
		for _, n := range s.refusals[1:] {
			refusals += n
		}
		if most := 20 * 360 / 6; refusals > most {
			t.Errorf("%d of %d addresses' calls were refused after the first second, want no more than %d: %v", refusals, addresses, most, s.refusals)
		}
		if longest := s.longest(all[:min(addresses, 400)]); addresses <= 400 && longest > 8*time.Second {
			t.Errorf("an input of %d addresses waited for %v, each has its turn once a second", addresses, longest)
		}
	}
}

// An endpoint takes 20 calls of a second at once, and each address has 1 MiB of messages for its next call. The calls that find out how
// many it takes have few of them: only the first 44 that are refused have all.
func TestCallsThatAreLikelyToBeRefusedCarryLittle(t *testing.T) {
	s, all := newServer(400)
	s.takes = func() time.Duration { return time.Second }
	s.refuses = func(*task.Queue) (bool, time.Duration) { return s.atWork >= 20, time.Second }
	s.run(all, 30)
	s.check(t, 1, 19, 40)
	if mib := s.wasted >> 20; mib > 60 {
		t.Errorf("refused calls had %d MiB of inputs, want hardly more than 44", mib)
	}
}

// The endpoint goes on refusing some addresses. Its 64 calls of 50 ms are 1,240 a second, for the others.
func TestRefusedAddressesLeaveTheOthersAtFullSpeed(t *testing.T) {
	for _, addresses := range []int{400, 20_000} {
		s, all := newServer(addresses)
		refused := map[*task.Queue]bool{}
		for _, m := range all[:addresses/2] {
			refused[m] = true
		}
		s.refuses = func(m *task.Queue) (bool, time.Duration) { return refused[m], 0 }
		s.chance.Shuffle(addresses, func(i, j int) { all[i], all[j] = all[j], all[i] })
		s.run(all, 10)
		s.check(t, 0, 0, 2000) // to find out takes a tenth of a second mostly, and two seconds where chance misleads
		s.check(t, 3, 1100, 2000)
	}
}

// Hundreds of addresses are refused all the time, the others have a message now and then. It is called at once.
func TestAnAddressThatIsWellDoesNotWaitForRefusedOnes(t *testing.T) {
	s, all := newServer(400)
	refused := map[*task.Queue]bool{}
	for _, m := range all[:300] {
		refused[m] = true
	}
	s.refuses = func(m *task.Queue) (bool, time.Duration) { return refused[m], 0 }
	s.next = func(m *task.Queue) time.Duration {
		if refused[m] {
			return 0
		}
		return time.Second + backoff.JitterFrom(s.chance, time.Minute, 0, 1)
	}
	s.run(all, 120)
	if longest := s.longest(all[300:]); longest > 30*time.Second { // at first, while nothing is known of any
		t.Errorf("one waited for %v", longest)
	}
	clear(s.latest)
	s.began = s.now
	s.run(nil, 120)
	if longest := s.longest(all[300:]); longest > 200*time.Millisecond {
		t.Errorf("one waited for %v in the end", longest)
	}
	s.check(t, 1, 0, 110)
}

func TestARateLimitIsUsed(t *testing.T) {
	for _, after := range []time.Duration{0, time.Second} {
		for _, addresses := range []int{400, 20_000} {
			s, all := newServer(addresses)
			s.takes = func() time.Duration { return time.Millisecond }
			s.refuses = rate(s, 100, after)
			s.run(all, 20)
			s.check(t, 0, 95, 400)
		}
	}
}

// An endpoint that refuses everybody is asked now and then, and used when it is back.
func TestAnEndpointThatRefusesEverybodyIsAskedNowAndThen(t *testing.T) {
	s, all := newServer(400)
	s.refuses = func(*task.Queue) (bool, time.Duration) { return s.second() < 60, 0 }
	s.run(all, 70)
	for i, n := range s.refusals[5:60] {
		if n > mostProbes {
			t.Errorf("%d calls in second %d", n, i+5)
		}
	}
	s.check(t, 63, 1100, 0)
	if longest := s.longest(all); longest > 65*time.Second {
		t.Errorf("one waited for %v", longest)
	}
}

// rate is a limit of calls in each second.
func rate(s *server, calls int, after time.Duration) func(*task.Queue) (bool, time.Duration) {
	second, taken := -1, 0
	return func(*task.Queue) (bool, time.Duration) {
		if s.second() != second {
			second, taken = s.second(), 0
		}
		taken++
		return taken > calls, after
	}
}

// functionAt is the address of an id of the one function.
func functionAt(id string) protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "f"}, ID: id}
}

// queueOf gives the queue of a ready address with a message.
func queueOf(t *testing.T, id string) *task.Queue {
	t.Helper()
	var m *task.Queue
	k := task.New(task.Config{Registry: states.NewRegistry(), Ready: func(r *task.Queue) { m = r }, Held: func(int64) {}})
	k.Deliver(protocol.Envelope{Target: functionAt(id)}, 0)
	return m
}

// running gives a dispatcher for which one task runs.
func running(t *task.Task, e *Endpoint) *Dispatcher {
	return &Dispatcher{Config: Config{Runs: func(other *task.Task) bool { return other == t }}, endpoints: []*Endpoint{e}}
}

// Everybody is refused when a transaction is aborted. All tasks are new ones from then on, and the endpoint is well again.
func TestAddressesOfBeforeAnAbortDoNotHoldUpThoseAfterIt(t *testing.T) {
	now := time.Unix(1000, 0)
	e := &Endpoint{limit: newLimit(FewestCalls), circuit: &invoker.Circuit{}}
	th := &e.throttle
	for range 20 {
		th.postpone(th.refuse(queueOf(t, "before"), now, now, 0, 64), now, 0)
	}
	m := queueOf(t, "after")
	d := running(m.Task, e)
	d.Forget() // as an abort does
	now = now.Add(5 * time.Second)
	th.postpone(th.refuse(m, now, now, 0, 64), now, 0)
	began := now
	for e.Ready() == 0 && now.Sub(began) < time.Hour {
		now = now.Add(100 * time.Millisecond)
		d.recall(e, now)
	}
	if waited := now.Sub(began); waited > 2*longestRefusal {
		t.Errorf("the only address of the endpoint was called again after %v", waited)
	}
}

// A delayed message has given an address a second turn before its call was refused for a minute.
func TestASecondTurnDoesNotBreakRetryAfter(t *testing.T) {
	now := time.Unix(1000, 0)
	m := queueOf(t, "a")
	e := &Endpoint{limit: newLimit(FewestCalls), circuit: &invoker.Circuit{}}
	d := running(m.Task, e)
	d.Limits, d.Answers = module.Limits{InFlight: 64, ReadBudgetBytes: 1 << 20}, invoker.NewBodies(1<<20)
	c, err := m.Task.Take(new(task.Call), m, 1, 1, now)
	if err != nil {
		t.Fatal(err)
	}
	c.Rest()
	e.throttle.postpone(e.throttle.refuse(m, now, now, 0, 64), now, time.Minute)
	e.queues[fresh].push(m)
	d.HandOut(now.Add(time.Second), func(*Endpoint, *task.Queue) { t.Error("the address is called before its time has come") })
	if e.Ready() != 0 {
		t.Error("the address was not looked at")
	}
	if !e.throttle.mustWait(m) {
		t.Error("the address does not wait any more")
	}
	if m := e.throttle.release(now.Add(2*time.Minute), 1, 0); m == nil || e.throttle.mustWait(m) {
		t.Error("the address is not called again when its time has come")
	}
}

// An endpoint takes 20 calls of a second at once and has refused the addresses of a backlog. It lacks messages only if those do not
// keep it busy, or if it answers nobody: others may lie behind them then.
func TestAnEndpointThatTakesFewCallsLacksNoInputs(t *testing.T) {
	now := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		resting, refused int
		took, quiet      time.Duration // an answered call, and since the last one
		lacks            bool
	}{
		"enough addresses wait":       {10, 100, time.Second, time.Second, false},
		"few addresses wait":          {10, 10, time.Second, time.Second, true},
		"it answers nobody":           {10, 100, time.Second, 5 * time.Second, true},
		"addresses are limited alone": {0, 100, time.Second, time.Second, true},
		"its first calls are at work": {10, 100, 0, time.Second, false},
		"they take long":              {10, 100, 0, 12 * time.Second, true},
	} {
		e := &Endpoint{limit: newLimit(1024), flight: 20, called: now}
		e.throttle.took, e.throttle.answered, e.throttle.places.resting = c.took, now.Add(-c.quiet), c.resting
		for range c.refused {
			e.throttle.waiting = append(e.throttle.waiting, &refusal{})
		}
		if lacks := e.Lacks(now, time.Minute); lacks != c.lacks {
			t.Errorf("%s: it lacks inputs: %v", name, lacks)
		}
	}
}

// An address is refused for long. Its messages go to disk, so that others may be found behind them; when there are none, what comes for it
// stays in memory.
func TestInputsOfARefusedAddressStayInMemoryWhereNobodyIsFoundBehindThem(t *testing.T) {
	now := time.Unix(1000, 0)
	m := queueOf(t, "a")
	e := &Endpoint{limit: newLimit(FewestCalls), circuit: &invoker.Circuit{}, flight: 2}
	d := running(m.Task, e)
	d.Limits.TransactionEffects = 100
	e.throttle.took, e.throttle.answered = time.Second, now
	e.throttle.refused = map[*task.Queue]*refusal{m: {queue: m, times: 1}}
	d.Postpone(&Call{Call: task.Call{Queue: m}, endpoint: e}, now, time.Minute)
	others := true
	mayFind := func(protocol.TypeName) bool { return others }
	d.HoldOutages(now, mayFind)
	if !m.Task.Queues.Copies() || m.Task.Queues.Hold(m) != 0 {
		t.Error("its inputs do not go to disk")
	}
	others = false
	now = now.Add(judgedFor)
	d.HoldOutages(now, mayFind)
	if m.Task.Queues.Hold(m) == 0 {
		t.Error("what comes for it still goes to disk")
	}
	m.Task.Queues.Keep(m)
	others = true
	now = now.Add(judgedFor)
	d.HoldOutages(now, mayFind)
	if m.Task.Queues.Hold(m) != 0 {
		t.Error("its inputs do not go to disk again, although others may be found now")
	}
}

// All addresses of a tenant are refused. One that is served becomes ready after them, and is found about as soon as probesLast says.
func TestAnAddressThatIsServedIsFoundBehindRefusedOnes(t *testing.T) {
	for _, addresses := range []int{30, 400, 2000, 20_000} {
		s, all := newServer(addresses)
		served := all[addresses-1]
		s.refuses = func(m *task.Queue) (bool, time.Duration) { return m != served, time.Second }
		s.next = func(m *task.Queue) time.Duration {
			switch {
			case m != served:
				return 0
			case s.latest[m] > 0:
				return time.Hour
			}
			return time.Millisecond
		}
		s.run(all, 120)
		if longest := s.longest(all[addresses-1:]); longest > 2*probesLast {
			t.Errorf("behind %d addresses it waited for %v", addresses, longest)
		}
	}
}

// An address was refused once, and waits for a moment only. Then the endpoint turns out to refuse everybody.
func TestInputsOfAllRefusedAddressesGoToDiskInAnOutage(t *testing.T) {
	now := time.Unix(1000, 0)
	m := queueOf(t, "a")
	e := &Endpoint{limit: newLimit(FewestCalls), circuit: &invoker.Circuit{}}
	d := running(m.Task, e)
	d.Limits.TransactionEffects = 100
	call := &Call{endpoint: e}
	c, err := m.Task.Take(&call.Call, m, 1, 1, now)
	if err != nil {
		t.Fatal(err)
	}
	d.Refused(call, now)
	c.Rest()
	d.Postpone(call, now, 0)
	d.HoldOutages(now.Add(time.Minute), func(protocol.TypeName) bool { return true })
	if !e.Down() || m.Task.Queues.Hold(m) != 0 {
		t.Errorf("down %v: its inputs stay in memory", e.Down())
	}
}

// An endpoint has refused everybody. Then the only address that is left is called again and fails otherwise, which its caller tries again for
// long: the endpoint does not refuse calls any more.
func TestAnEndpointThatFailsOtherwiseNoLongerRefusesCalls(t *testing.T) {
	now := time.Unix(1000, 0)
	m := queueOf(t, "a")
	e := &Endpoint{limit: newLimit(FewestCalls), circuit: &invoker.Circuit{}}
	d := running(m.Task, e)
	d.Limits.TransactionEffects = 100
	call := &Call{endpoint: e}
	c, err := m.Task.Take(&call.Call, m, 1, 1, now)
	if err != nil {
		t.Fatal(err)
	}
	d.Refused(call, now)
	c.Rest()
	d.Postpone(call, now, time.Minute)
	now = now.Add(time.Minute)
	d.HoldOutages(now, func(protocol.TypeName) bool { return true })
	if !e.StillRefuses(now) {
		t.Error("its only address waits because it was refused, and nobody is told")
	}
	now = now.Add(time.Minute)
	if !d.recall(e, now) {
		t.Fatal("the address is not called again")
	}
	d.HoldOutages(now, func(protocol.TypeName) bool { return true })
	if e.StillRefuses(now) {
		t.Error("nobody was refused for a minute, and it is said to refuse everybody")
	}
}
