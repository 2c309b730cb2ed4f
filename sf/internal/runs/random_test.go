package runs_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"reflect"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

var (
	firstSeed = flag.Uint64("workflows.first", 0, "seed of the first random workflow")
	seedCount = flag.Uint64("workflows.count", 40, "how many random workflows run")
)

// TestRandomWorkflowsAgreeWithAModel runs random programs on two servers, through failures, cancellations,
// retries, restarts and deployments. Each committed call must have the effects that the model has, each retry must
// do what PlanRetry has announced, and the books of the bank must balance.
func TestRandomWorkflowsAgreeWithAModel(t *testing.T) {
	seen := map[string]int{}
	seeds := []uint64{1275}
	for i := range *seedCount {
		seeds = append(seeds, *firstSeed+i)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { newWorld(t, seed, seen).play() })
	}
	for _, what := range slices.Sorted(maps.Keys(seen)) {
		if t.Logf("%8d %s", seen[what], what); seen[what] == 0 && *seedCount >= 40 {
			t.Errorf("no workflow has met this case: %s", what)
		}
	}
	wait.Until(t, "the goroutines of all runs to end", func() bool {
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
		return !strings.Contains(stacks.String(), "runs_test.runProgram")
	})
}

// A world is all that surrounds one random workflow and its children.
type world struct {
	*rand.Rand
	t    *testing.T
	log  []string
	seen map[string]int

	servers  [2]*server
	newest   int // version
	specs    map[string]string
	sites    []*site
	messages int
	restarts int

	attempts, timers []*pending
	bank             bank
	outcome          error // of the attempt at hand
	ended            []*modelRun

	badLuck int // One in so many requests fails.
	// These count down, so that each world ends.
	retries, cancels int
}

func newWorld(t *testing.T, seed uint64, seen map[string]int) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 3)), t: t, seen: seen, newest: 1, specs: map[string]string{}, bank: bank{}}
	w.badLuck, w.retries, w.cancels = 3<<w.IntN(4), 1+w.IntN(5), w.IntN(4)
	w.replaceServer(0)
	w.replaceServer(1)
	t.Cleanup(func() {
		for _, s := range w.servers {
			w.check(s.stop())
		}
		for _, s := range w.sites {
			if s.run != nil {
				s.run.stop()
			}
		}
	})
	return w
}

func (w *world) logf(format string, args ...any) { w.log = append(w.log, fmt.Sprintf(format, args...)) }

func (w *world) fatalf(format string, args ...any) {
	shown := w.log
	if !testing.Verbose() {
		shown = shown[max(len(shown)-30, 0):]
	}
	w.t.Fatalf("%s\nafter:\n%s", fmt.Sprintf(format, args...), strings.Join(shown, "\n"))
}

func (w *world) check(err error) {
	if err != nil {
		w.fatalf("%v", err)
	}
}

// count notes how often a case has come up, and returns whether it has now.
func (w *world) count(what string, has bool) bool {
	if w.seen[what] += 0; has {
		w.seen[what]++
	}
	return has
}

func (w *world) oneIn(n int) bool { return w.IntN(n) == 0 }
func (w *world) isUnlucky() bool  { return w.oneIn(w.badLuck) }

// replaceServer also empties its cache.
func (w *world) replaceServer(i int) {
	if w.servers[i] != nil {
		w.check(w.servers[i].stop())
	}
	w.servers[i] = must(newServer(w.newest, w.serveAttempt))
}

func (w *world) site(id string) *site {
	if i := slices.IndexFunc(w.sites, func(s *site) bool { return s.id == id }); i >= 0 {
		return w.sites[i]
	}
	s := &site{actor: actor{id: id}, address: protocol.Address{Type: protocol.SplitTypeName("shop/random"), ID: id}, states: map[string][]byte{}}
	s.onEnd = func(r *modelRun) { w.ended = append(w.ended, r) }
	w.sites = append(w.sites, s)
	return s
}

func jsonOf(typename string, value any) statefun.TypedValue {
	return statefun.Encoded(statefun.TypeName(typename), must(json.Marshal(value)))
}

func (w *world) play() {
	root, seed := w.site("a"), Seed{Number: w.Uint32(), Height: 1 + w.IntN(3)}
	root.queue = append(root.queue, w.fromOutside(jsonOf("shop/Seed", seed), func() { root.begin(seed) }))
	for w.deliver(root); w.move() || w.retry(root); {
		w.disturb()
	}
	for _, s := range w.sites {
		if s.isRunning() {
			w.fatalf("%s waits for ever", s.id)
		}
		for _, state := range []string{wire.Done, wire.Failed, wire.Cancelled} {
			w.count("runs that end as "+state, s.state == state)
		}
		w.count("restarted runs", s.run.seed.Lap > 0)
		w.count("runs on an earlier version", s.run.version < w.newest)
	}
}

// move lets one thing happen, and reports whether anything was left.
func (w *world) move() bool {
	var busy, listening []*site
	for _, s := range w.sites {
		if len(s.queue) > 0 {
			busy = append(busy, s)
		} else if s.isRunning() && s.run.receiver() != nil {
			listening = append(listening, s)
		}
	}
	for len(busy)+len(listening)+len(w.attempts)+len(w.timers) > 0 {
		switch n := w.IntN(20); {
		case n < 8 && len(busy) > 0:
			w.deliver(busy[w.IntN(len(busy))])
		case n >= 8 && n < 17 && len(w.attempts) > 0:
			w.attempt(w.takeOne(&w.attempts))
		case n == 17 && len(listening) > 0:
			s := listening[w.IntN(len(listening))]
			s.queue = append(s.queue, w.letter(s))
		case n > 17 && len(w.timers) > 0: // A timer may fire at any time, so no order is left out.
			p := w.takeOne(&w.timers)
			if !p.site.isRunning() {
				w.fatalf("a timer of %s outlasts its run", p.site.id)
			}
			p.site.queue = append(p.site.queue, p.reply)
		default:
			continue
		}
		return true
	}
	return false
}

func (w *world) takeOne(list *[]*pending) *pending {
	i := w.IntN(len(*list))
	p := (*list)[i]
	*list = slices.Delete(*list, i, i+1)
	return p
}

func (w *world) letter(s *site) message {
	text := fmt.Sprint("letter ", w.messages)
	return w.fromOutside(jsonOf("shop/Letter", Letter{text}), func() { s.signal(text) })
}

func (w *world) cancel(s *site, force bool) message {
	return w.fromOutside(jsonOf(wire.CancelType, wire.Cancel{Force: force}), func() { s.cancel(force) })
}

// disturb is what operators and other programs do meanwhile.
func (w *world) disturb() {
	s := w.sites[w.IntN(len(w.sites))*w.IntN(2)]
	switch n := w.IntN(150); {
	case s.state == "":
	case n < 2 && w.cancels > 0:
		w.cancels--
		s.queue = append(s.queue, w.cancel(s, w.oneIn(5)))
	case n == 2:
		s.queue = append(s.queue, w.letter(s))
	case n == 3:
		if w.count("deployments", w.newest < 3 && w.oneIn(2)) {
			w.newest++
		}
		w.replaceServer(w.IntN(2))
	case n < 10: // Answers and timers of the failed run may still be on their way.
		w.retry(s)
	}
}

// deliver makes a call with the next messages of an address, and commits it.
func (w *world) deliver(s *site) {
	n := 1
	for n < len(s.queue) && !s.queue[n].mayRetry && !w.oneIn(3) {
		n++
	}
	batch, to := slices.Clone(s.queue[:n]), w.anyServer(s.queue[0].mayRetry)
	if w.count("calls that are never committed", w.oneIn(5)) {
		w.callInVain(s)
	}
	var beside sync.WaitGroup
	if w.count("concurrent calls", w.oneIn(20)) {
		other := w.otherBatch(s)
		beside.Go(func() { _, _ = w.call(to, s, other) })
	}
	answer, err := w.call(to, s, batch)
	beside.Wait()
	if w.count("calls that wait for newer code", err != nil && to.version < w.newest && strings.Contains(err.Error(), wire.WaitsForNewer)) {
		return
	}
	w.check(err)
	if again := w.anyServer(false); w.count("repeated calls", w.oneIn(8) && again.version == to.version) {
		if second, err := w.call(again, s, batch); err != nil || !reflect.DeepEqual(answer, second) {
			w.fatalf("a repeated call of %s has another answer: %v\n%q\n%q", s.id, err, protocol.AppendAnswer(nil, &answer), protocol.AppendAnswer(nil, &second))
		}
	}
	s.queue = s.queue[n:]
	w.count("committed calls", true)
	w.commit(s, batch, answer, to.version)
}

func (w *world) anyServer(mustBeNewest bool) *server {
	i := w.IntN(2)
	if mustBeNewest && w.servers[i].version < w.newest {
		i = 1 - i
	}
	return w.servers[i]
}

// otherBatch is what an earlier owner of the partition may have sent instead.
func (w *world) otherBatch(s *site) []message {
	batch := slices.Clone(s.queue)
	if len(w.timers) > 0 && w.timers[0].site == s {
		batch = append(batch, w.timers[0].reply)
	}
	batch = append(batch, []message{w.letter(s), w.cancel(s, false)}[w.IntN(2)])
	if s.state == wire.Failed || s.state == wire.Cancelled {
		retry, _ := w.anyRetry(s)
		batch = append(batch, w.fromOutside(jsonOf(wire.RetryType, retry), nil))
	}
	w.Shuffle(len(batch), func(i, j int) { batch[i], batch[j] = batch[j], batch[i] })
	return batch[:1+w.IntN(len(batch))]
}

// callInVain leaves a run in a cache that has gone another way, or has met a panic.
func (w *world) callInVain(s *site) {
	to := w.anyServer(false)
	to.fuse.Store(int64(w.IntN(10) * w.IntN(2)))
	_, err := w.call(to, s, w.otherBatch(s))
	to.fuse.Store(0)
	if err != nil && !w.count("panics", strings.Contains(err.Error(), "the fuse has blown")) && !strings.Contains(err.Error(), wire.WaitsForNewer) {
		w.check(err)
	}
}

// serveAttempt is the function of the step. An attempt that fails may have done its work.
func (w *world) serveAttempt(ctx context.Context, _ Order) (receipt string, err error) {
	if w.outcome == nil || w.outcome == errPlain && w.oneIn(2) {
		receipt = w.bank.carryOut(workflow.Key(ctx))
	}
	return receipt, w.outcome
}

func (w *world) attempt(p *pending) {
	s := p.site
	if p.body == nil {
		s.queue = append(s.queue, p.reply)
		return
	}
	if w.outcome = nil; w.isUnlucky() || p.task.failures > 0 && w.oneIn(2) {
		w.outcome = []error{errPlain, errPlain, errPlain, errDeclined, errBusy}[w.IntN(5)]
	}
	request, answer, value, err := decoded[steps.Request](p.body), statefun.Answer{Error: "ended"}, "", errPlain
	if !w.count("withdrawn attempts", p.task.wasStopped && w.oneIn(2)) {
		report := must(statefun.StepServerOf(w.anyServer(false).Handler).Run(w.t.Context(), p.body))
		report.Took = 0
		if answer, err = (statefun.Answer{Status: http.StatusOK, Bytes: must(json.Marshal(report))}), w.outcome; err == nil {
			value = w.bank[request.Key].receipt
		}
	}
	if w.count("lost attempts", w.oneIn(15)) { // The worker repeats the request.
		w.attempts = append(w.attempts, p)
		return
	}
	if w.count("notices of lost answers", w.oneIn(30) && s.waitsFor(p.effect)) { // The run repeats the request.
		s.queue = append(s.queue, w.fromOutside(jsonOf(wire.WakeType, map[string]string{"lost": request.Tag}), func() {
			if s.waitsFor(p.effect) {
				s.run.request(p.task)
			}
		}))
		return
	}
	answer.Tag = must(json.Marshal(request.Tag))
	m := w.fromOutside(statefun.AnswerType.Of(answer), func() {
		if s.waitsFor(p.effect) {
			s.run.answer(p.task, value, err)
		}
	})
	m.text = fmt.Sprint(err, " for ", strings.TrimSpace(p.text))
	s.queue = append(s.queue, m)
	if w.count("repeated answers", w.oneIn(15)) {
		w.attempts = append(w.attempts, &pending{effect: p.effect, site: s, reply: m})
	}
}

// withdrawAttempts ends the attempts of a failed run at once. Their answers may still come after a retry.
func (w *world) withdrawAttempts(r *modelRun) {
	for r.err != nil {
		i := slices.IndexFunc(w.attempts, func(p *pending) bool { return p.body != nil && p.task.in.run == r })
		if i < 0 {
			return
		}
		p := w.attempts[i]
		w.attempts = slices.Delete(w.attempts, i, i+1)
		w.attempt(p)
		if s, last := p.site, len(p.site.queue)-1; w.oneIn(2) && last >= 0 && strings.HasSuffix(s.queue[last].text, strings.TrimSpace(p.text)) {
			w.attempts, s.queue = append(w.attempts, &pending{effect: p.effect, site: s, reply: s.queue[last]}), s.queue[:last]
		}
	}
}
