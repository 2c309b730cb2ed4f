package task

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
	_ "github.com/statefun-kafka/statefun-kafka/test/harness/seed"
)

// TestATaskIsItsNaiveModel lets random things happen to a task and to a naive model of it, and compares the two
// after each step. Every committed cut is compared with what the model was at that cut: so it does not matter at
// which of them a crash comes, and the crashes that do come show that reading on from there works.
func TestATaskIsItsNaiveModel(t *testing.T) {
	unlessGiven(t, "rapid.steps", "400")                                 // the default of thirty hardly fills a queue
	unlessGiven(t, "rapid.checks", "50")                                 // in each mode; FuzzATaskIsItsNaiveModel makes many more
	for _, mode := range append([]string{inClockMode}, testedModes...) { // By the clock the model is exact, so it runs twice.
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(t *rapid.T) { isItsNaiveModel(t, mode) })
		})
	}
}

func FuzzATaskIsItsNaiveModel(f *testing.F) {
	unlessGiven(f, "rapid.steps", "400")
	f.Fuzz(rapid.MakeFuzz(func(t *rapid.T) { isItsNaiveModel(t, rapid.SampledFrom(testedModes).Draw(t, "mode")) }))
}

func isItsNaiveModel(t *rapid.T, mode string) {
	s := newSchedule(t, mode)
	t.Repeat(map[string]func(*rapid.T){"": s.check, "step": s.step})
	s.finish(t)
}

// unlessGiven sets a flag of package rapid until the test ends.
func unlessGiven(t testing.TB, name, value string) {
	f := flag.Lookup(name)
	if f.Value.String() != f.DefValue {
		return
	}
	if err := f.Value.Set(value); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Value.Set(f.DefValue) })
}

// step does one thing. What is drawn from a list is more often one of its first.
func (s *schedule) step(t *rapid.T) {
	actions := map[string]func(*rapid.T){
		"read": s.read, "answer": s.answer, "take": s.take, "request": s.request, "cut": s.cut, "committed": s.committed,
		"clock": s.clock, "fire": s.fire, "spill": s.spill, "stored": s.stored, "fail": s.fail, "crash": s.crash, "operate": s.operate,
	}
	names := []string{"read", "answer", "request", "take", "read", "cut", "committed", "fire", "answer", "request", "take",
		"clock", "spill", "stored", "fail", "operate", "nothing", "crash", "nothing"}
	if action := actions[rapid.SampledFrom(names).Draw(t, "step")]; action != nil {
		action(t)
	}
}

// schedule is a run of the random test: the task, the naive model, and what is around them.
type schedule struct {
	world
	model          *naive
	cutModel       *naive // as it was at the cut of the transaction that runs
	committedModel *naive
	log            records
	ends           []int64
	inFlight       map[string]*invoked
	texts          int
	firedAt        int64 // when the task was last asked for its due timers
	lasting        bool  // the functions declare no expirations
}

// declared are the states that a function declares.
func (s *schedule) declared(fn protocol.TypeName) []protocol.StateSpec {
	specs := slices.Clone(declared[fn.Name])
	for i := range specs {
		if s.lasting {
			specs[i].Mode, specs[i].ExpireAfter = protocol.ExpireNone, 0
		}
	}
	return specs
}

// invoked is a call with what the model knows of it.
type invoked struct {
	*Call
	count   int
	specs   []protocol.StateSpec // registered when the call was made, or made again
	present map[string]bool      // states that the function was sent; nil: it was not sent the request yet
}

var (
	functions = []string{"f", "g"}
	ids       = []string{"a", "b", "c"}
	declared  = map[string][]protocol.StateSpec{
		"f": {
			{Name: "plain", Type: "t/long"},
			{Name: "write", Type: "t/long", Mode: protocol.ExpireAfterWrite, ExpireAfter: 20 * time.Millisecond},
			{Name: "invoke", Type: "t/long", Mode: protocol.ExpireAfterInvoke, ExpireAfter: 10 * time.Millisecond},
		},
		"g": {{Name: "plain", Type: "t/long"}},
	}
)

func newSchedule(t *rapid.T, mode string) *schedule {
	s := &schedule{world: *newWorld(), inFlight: map[string]*invoked{}}
	s.mode, s.ingress = mode, rapid.Bool().Draw(t, "ingress")
	// The task tells this world, not the one that it was copied from.
	s.task = nil
	few := rapid.IntRange(1, 4)
	s.limits = limits{timers: timers.Limits{InMemory: few.Draw(t, "delays"), Parked: 1000}, restored: few.Draw(t, "restored"), restoredBytes: 3000,
		messages: few.Draw(t, "messages"), kept: few.Draw(t, "kept"), addresses: few.Draw(t, "addresses"), states: states.Limits{Swept: few.Draw(t, "swept")}}
	for _, name := range []string{"in/0", "in/1", "mailbox/0"} {
		if err := s.addSource([]string{name + "@0"}); err != nil {
			t.Fatal(err)
		}
		s.log, s.ends = append(s.log, map[int64][]protocol.Envelope{}), append(s.ends, 0)
	}
	s.model = newNaive(len(s.sources))
	s.model.now, s.model.gated = s.millis, mode != inClockMode
	s.committedModel = s.model.clone()
	return s
}

func (s *schedule) text() string { s.texts++; return fmt.Sprint("m", s.texts) }

func drawAddress(t *rapid.T) string {
	return rapid.SampledFrom(functions).Draw(t, "function") + "/" + rapid.SampledFrom(ids).Draw(t, "id")
}

// check compares the task with the model.
func (s *schedule) check(t *rapid.T) {
	if err := invariants(s.task, s.disk, s.held); err != nil {
		t.Fatal(err)
	}
	for _, a := range slices.Sorted(maps.Keys(s.model.queues)) {
		if s.task.Queues.find(address(a)) == nil {
			t.Fatalf("%s is forgotten with %v", a, s.model.queues[a])
		}
	}
	for q := range s.task.Queues.all() {
		a := q.Address()
		var has, want []string
		for _, m := range q.whole(s.disk) {
			has = append(has, textOf(m.invocation))
		}
		for _, in := range s.model.queues[addressText(a)] {
			want = append(want, in.text)
		}
		if !slices.Equal(has, want) {
			t.Fatalf("queue of %s is %v, should be %v", addressText(a), has, want)
		}
	}
	queued := []string{}
	for q := range s.task.Queues.all() {
		a := q.Address()
		if q.turn != noTurn {
			queued = append(queued, addressText(a))
		}
	}
	if ready := slices.Sorted(slices.Values(s.ready)); !slices.Equal(ready, slices.Sorted(slices.Values(queued))) {
		t.Fatalf("told of %v, ready are %v", ready, queued)
	}
	s.checkNext(t)
}

// checkNext sees that the task asks to be woken in time.
func (s *schedule) checkNext(t *rapid.T) {
	fired := int64(0)
	earlier := func(at int64) {
		if fired == 0 || at < fired {
			fired = at
		}
	}
	for _, d := range s.model.delays {
		if !s.model.gated || d.at > s.firedAt { // Otherwise a horizon or an answer wakes the task.
			earlier(d.at)
		}
	}
	for q := range s.task.Queues.all() {
		if q.retryAt > 0 {
			earlier(q.retryAt)
		}
	}
	if next := s.task.NextMillis(); fired > 0 && (next == 0 || next > fired) {
		t.Fatalf("wants to be woken at %d, something is due at %d", next, fired)
	}
}

// read hands in the next record of a source, a new one when there is none. Between records there are offsets that
// hold nothing, and a record that is done may be compacted away before it is read again.
func (s *schedule) read(t *rapid.T) {
	i := rapid.IntRange(0, len(s.sources)-1).Draw(t, "source")
	source := s.task.sources[i]
	offset := s.nextRecord(t, i, source.Next())
	envelopes := s.log[i][offset]
	fresh := s.model.fresh(i, offset)
	if !fresh && rapid.Bool().Draw(t, "compacted") {
		delete(s.log[i], offset)
	} else {
		if source.Fresh(offset) != fresh {
			t.Fatalf("%s: offset %d is fresh: %v, should be: %v", s.sources[i], offset, !fresh, fresh)
		}
		s.task.Arrive(source, offset, envelopes, s.millis())
	}
	s.model.arrive(i, offset, envelopes)
	end := offset + 1
	for s.log[i][end] == nil && end < s.ends[i] && rapid.Bool().Draw(t, "gap") {
		end++
	}
	source.Pass(end)
	s.model.read[i] = max(s.model.read[i], end)
}

// nextRecord gives the offset of the first record from an offset on, made when there is none.
func (s *schedule) nextRecord(t *rapid.T, i int, from int64) int64 {
	for offset := from; offset < s.ends[i]; offset++ {
		if s.log[i][offset] != nil {
			return offset
		}
	}
	offset := max(from, s.ends[i]) + int64(rapid.IntRange(0, 2).Draw(t, "gap before"))
	s.ends[i] = offset + 1 + int64(rapid.IntRange(0, 2).Draw(t, "gap after"))
	envelopes := []protocol.Envelope{}
	for range rapid.SampledFrom([]int{1, 1, 1, 2, 3, 0}).Draw(t, "targets") {
		envelopes = append(envelopes, newMessage(address(drawAddress(t)), nil, s.text()))
	}
	s.log[i][offset] = envelopes
	return offset
}

// take makes a call of an address that is ready.
func (s *schedule) take(t *rapid.T) {
	if len(s.ready) == 0 {
		return
	}
	name := rapid.SampledFrom(s.ready).Draw(t, "address")
	s.ready = slices.DeleteFunc(s.ready, func(r string) bool { return r == name })
	messages, bytes := rapid.IntRange(1, 4).Draw(t, "messages"), rapid.SampledFrom([]int{1, 60, 1000}).Draw(t, "bytes")
	q := s.task.Queues.find(address(name))
	c, err := s.task.Take(new(Call), q, messages, bytes, s.now)
	if s.mode == inTimeMode {
		s.followTimersOf(t, name)
	}
	if err == nil && c == nil && (s.mayWaitForTimer(name) || s.model.paused[name] || len(s.model.queues[name]) == 0) { // it was paused, or skipped, while it was ready
		return
	}
	if err != nil || c == nil || s.model.paused[name] {
		t.Fatalf("take %s: %v, %v", name, c, err)
	}
	size := 0
	for i := range c.Messages() {
		size += s.model.queues[name][i].bytes
	}
	if n := c.Messages(); n < 1 || n > messages || n > 1 && size > bytes {
		t.Fatalf("a call of %d messages of %d bytes, may have %d of %d", n, size, messages, bytes)
	}
	s.inFlight[name] = &invoked{Call: c, count: c.Messages(), specs: s.registry.States(c.Target.Type)}
}

// drawCall picks a call in flight whose request was sent, or was not.
func (s *schedule) drawCall(t *rapid.T, sent bool) *invoked {
	var names []string
	for name, c := range s.inFlight {
		if (c.present != nil) == sent {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return s.inFlight[rapid.SampledFrom(names).Draw(t, "call")]
}

// request reads the states of a call as its goroutine does, and compares what the function is sent. A function that
// misses states asks for some of them, and one that was deployed anew declares all.
func (s *schedule) request(t *rapid.T) {
	c := s.drawCall(t, false)
	if c == nil {
		return
	}
	if err := c.Complete(s.disk.Get, s.now); err != nil {
		t.Fatal(err)
	}
	request, err := c.Request(nil, protocol.Generation3)
	if err != nil {
		t.Fatal(err)
	}
	states, messages, err := parseRequest(request, c.Target)
	if err != nil {
		t.Fatal(err)
	}
	name := addressText(c.Target)
	var wantStates, wantMessages []string
	present := map[string]bool{}
	judged, _ := s.timesOf(c)
	for _, spec := range c.specs {
		value := " absent"
		if text, is := s.model.visible(name, &spec, judged); is {
			value, present[spec.Name] = "="+text, true
		}
		wantStates = append(wantStates, spec.Name+value)
	}
	for _, in := range s.model.queues[name][:c.count] {
		wantMessages = append(wantMessages, in.text)
	}
	if !slices.Equal(states, wantStates) || !slices.Equal(messages, wantMessages) {
		t.Fatalf("%s is sent %v %v, should be %v %v", name, states, messages, wantStates, wantMessages)
	}
	all := s.declared(c.Target.Type)
	if rapid.IntRange(0, 9).Draw(t, "deployed anew") == 0 { // it declares its states in another order, while other calls are in flight
		if _, err := s.registry.Renew(c.Target.Type, rapid.Permutation(all).Draw(t, "order")); err != nil {
			t.Fatal(err)
		}
		s.callAgain(c)
		return
	}
	if len(c.specs) == len(all) {
		c.present = present
		return
	}
	from := rapid.IntRange(0, len(all)-1).Draw(t, "missing from")
	if _, err := s.registry.Register(c.Target.Type, all[from:]); err != nil {
		t.Fatal(err)
	}
	s.callAgain(c)
}

// callAgain prepares a call anew whose function has declared states.
func (s *schedule) callAgain(c *invoked) {
	c.Again()
	c.specs = s.registry.States(c.Target.Type)
	if s.model.gated { // The batch ends where one of the states expires.
		c.count = min(c.count, c.Messages())
	}
}

// drawEffects draws what a function answers.
func (s *schedule) drawEffects(t *rapid.T, sender protocol.Address) (e Effects) {
	send := func() protocol.Envelope { return newMessage(address(drawAddress(t)), &sender, s.text()) }
	for range rapid.IntRange(0, 2).Draw(t, "mutations") {
		spec := rapid.SampledFrom(declared[sender.Type.Name]).Draw(t, "state")
		m := protocol.Mutation{Name: spec.Name, Delete: rapid.IntRange(0, 3).Draw(t, "delete") == 0}
		if !m.Delete {
			m.Type, m.Value = spec.Type, []byte(s.text())
		}
		e.Mutations = append(e.Mutations, m)
	}
	for range rapid.SampledFrom([]int{0, 1, 2, 4}).Draw(t, "messages") {
		e.Messages = append(e.Messages, send())
	}
	for range rapid.SampledFrom([]int{0, 1, 0, 3}).Draw(t, "delayed") {
		d := timers.Delayed{Token: rapid.SampledFrom([]string{"", "t", "u"}).Draw(t, "token")}
		if d.Token != "" && rapid.Bool().Draw(t, "cancel") {
			d.Cancel = true
		} else {
			d.Delay = time.Duration(rapid.IntRange(0, 30).Draw(t, "delay")) * time.Millisecond
			m := send()
			d.Envelope, d.To = protocol.AppendEnvelope(nil, m), m.Target
		}
		e.Delayed = append(e.Delayed, d)
	}
	return e
}

// answer applies an answer, or refuses it when it uses a token twice.
func (s *schedule) answer(t *rapid.T) {
	if c := s.drawCall(t, true); c != nil {
		s.apply(t, c, s.drawEffects(t, c.Target))
	}
}

func (s *schedule) apply(t *rapid.T, c *invoked, e Effects) {
	name := addressText(c.Target)
	refusal := c.Check(&e)
	taken := s.model.delay(c.Target.ID, e.Delayed, s.millis(), s.model.gated && refusal == nil)
	if (refusal == nil) != taken {
		t.Fatalf("delayed messages %+v of %s with %+v are refused: %v", e.Delayed, name, s.model.delays, refusal)
	}
	delete(s.inFlight, name)
	if refusal != nil {
		c.Failed(s.now.Add(time.Millisecond))
		return
	}
	_, written := s.timesOf(c)
	if err := c.Apply(&e, s.now); err != nil {
		t.Fatal(err)
	}
	s.model.finish(name, c.count)
	s.model.mutate(name, e.Mutations, c.present, s.declared(c.Target.Type), written)
	for _, m := range e.Messages {
		s.task.Deliver(m, s.millis())
		s.model.deliver(m)
	}
}

// fail lets a call fail: for now, for its size, or for good.
func (s *schedule) fail(t *rapid.T) {
	c := s.drawCall(t, rapid.Bool().Draw(t, "sent"))
	if c == nil {
		return
	}
	name := addressText(c.Target)
	switch rapid.SampledFrom([]string{"failed", "returned", "too large", "dropped"}).Draw(t, "how") {
	case "failed":
		c.Failed(s.now.Add(time.Duration(rapid.IntRange(0, 30).Draw(t, "pause")) * time.Millisecond))
	case "returned": // its endpoint is down
		c.Return()
	case "too large":
		if halved := c.Halve(); halved != (c.count > 1) {
			t.Fatalf("a call of %d messages can be halved: %v", c.count, halved)
		} else if !halved {
			return
		}
	case "dropped":
		var has, want []string
		for _, e := range c.Drop() {
			has = append(has, addressText(e.Target)+":"+textOf(e.Invocation))
		}
		for _, in := range s.model.queues[name][:c.count] {
			want = append(want, name+":"+in.text)
		}
		if !slices.Equal(has, want) {
			t.Fatalf("dropped %v, should be %v", has, want)
		}
		s.model.finish(name, c.count)
	}
	delete(s.inFlight, name)
}

func (s *schedule) clock(t *rapid.T) {
	s.now = s.now.Add(time.Duration(rapid.IntRange(0, 15).Draw(t, "later")) * time.Millisecond)
	s.task.Queues.Resume(s.millis(), math.MaxInt)
	for q := range s.task.Queues.all() {
		if q.retryAt > 0 && q.retryAt <= s.millis() {
			t.Fatalf("%s stays retried at %d at %d", addressText(q.Address()), q.retryAt, s.millis())
		}
	}
}

func (s *schedule) spill(t *rapid.T) {
	switch rapid.SampledFrom([]string{"sweep", "spill", "copies", "records", "age", "hold"}).Draw(t, "what") {
	case "hold":
		names := slices.Sorted(maps.Keys(s.model.queues))
		if len(names) == 0 {
			return
		}
		name := rapid.SampledFrom(names).Draw(t, "held")
		for q := range s.task.Queues.all() {
			if addressText(q.Address()) == name {
				s.task.Queues.Hold(q)
			}
		}
	case "spill":
		s.task.Queues.SpillOldest(int64(rapid.IntRange(1, 800).Draw(t, "bytes")), nil)
	case "copies":
		s.task.Queues.LimitCopies(rapid.SampledFrom([]int{0, 1, 3, 1000}).Draw(t, "copies"), 1<<30, rapid.SampledFrom([]time.Duration{0, 20 * time.Millisecond}).Draw(t, "within"))
	case "records":
		s.task.Queues.Unblock(rapid.SampledFrom(s.task.sources).Draw(t, "source"), rapid.IntRange(1, 3).Draw(t, "records"), rapid.IntRange(1, 5).Draw(t, "most"), 0)
	case "age":
		age := int64(rapid.IntRange(0, 30).Draw(t, "age"))
		s.task.Queues.Unblock(rapid.SampledFrom(s.task.sources).Draw(t, "source"), 0, rapid.IntRange(1, 5).Draw(t, "most"), s.millis()-age)
	case "sweep":
		if _, err := s.task.States.Sweep(s.now); err != nil {
			t.Fatal(err)
		}
	}
}
