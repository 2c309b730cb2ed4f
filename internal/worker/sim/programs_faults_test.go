package sim

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/programs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

type programFaultKind string

const (
	callsFail   programFaultKind = "fails"
	callsHang   programFaultKind = "hangs"
	callsPause  programFaultKind = "is paused"
	serverDown  programFaultKind = "server down"
	workerDown  programFaultKind = "one worker down"
	workersDown programFaultKind = "all workers down"

	longestFault = 150 * time.Second
)

// A programFault lasts for a period, which counts from the first slot.
type programFault struct {
	kind     programFaultKind
	at       programs.Address // without an id: the whole function
	from, to time.Duration
}

func (f programFault) String() string {
	return fmt.Sprintf("%s %s from %v to %v", f.at, f.kind, f.from, f.to)
}

type programAct struct {
	program *programs.Program
	number  int
}

// faultyRun plays a few programs live, under random faults.
type faultyRun struct {
	programRun
	faults  []programFault
	server  *lab.MortalServer // nil: the functions run in the workers
	outages []programs.Period

	mu    sync.Mutex
	ended map[programAct][]time.Time
}

// newFaultyRun draws all from the first seed of a group. It makes the programs anew, with each set of
// extras. A run costs by its duration, so more programs are nearly free.
func newFaultyRun(t *testing.T, g programs.Group, application string) *faultyRun {
	r := &faultyRun{ended: map[programAct][]time.Time{}}
	seed := g[0].Seed
	r.rng = rand.New(rand.NewPCG(seed, 3))
	for i := range uint64(max(len(g), 4)) {
		p := programs.NewWith(seed+i*programs.Shapes, programs.Extras{OtherTimers: i%2 == 1, KeptInMap: i%4 >= 2})
		if p.Kind == programs.AnyWay { // Nothing waits on a way that the module lacks.
			all := []int{0, 1, 2, 0, 1, 2}
			p.Topics[0].Reaches, p.Topics[1].Reaches = all, all
		}
		r.group = append(r.group, p)
	}
	isRemote, isPair, isTight := r.rng.IntN(4) == 0, r.rng.IntN(2) == 0, r.rng.IntN(4) == 0
	if isTight {
		application += "  limits: {readBudget: 1 KB}\n"
	}
	r.drawFaults(isRemote)
	t.Logf("remote: %t, two workers: %t, small read budget: %t, faults: %v", isRemote, isPair, isTight, r.faults)

	url, connect := r.serve(t, isRemote)
	change := func(c *worker.Config) {
		connect(c)
		c.Drain = new(2 * time.Second) // The broker in memory drops a member that awaits its join for a whole session.
	}
	text := lab.Replaced("  id: app\n", "  id: app\n"+application) + r.group.Module("", url, "localhost:1", "app")
	r.Lab = lab.New(t, lab.Setting{Module: strings.Replace(text, "http://localhost:1/", url, 1), Topics: programs.Topics(""), Change: change}, nil)
	if r.All = []*lab.Lab{r.Lab}; isPair {
		r.All = append(r.All, r.Beside("w2"))
	}
	r.Each((*lab.Lab).Start)
	r.awaitOwners(r.All...)
	r.began = time.Now().Add(3 * time.Second) // what waits right after a start counts as a backlog
	return r
}

// drawFaults begins with a fault at the address of an early record, so that each run has something that waits.
func (r *faultyRun) drawFaults(isRemote bool) {
	kinds := []programFaultKind{callsFail, callsPause, callsHang, workerDown, workersDown}
	if isRemote { // A call that hangs would move the end of the others in its request.
		kinds[2] = serverDown
	}
	for i := range 1 + len(r.group)/4 + r.rng.IntN(4) {
		p := r.group[r.rng.IntN(len(r.group))]
		a, kind, shortest := p.Acts[1+r.rng.IntN(len(p.Acts)-1)], kinds[r.rng.IntN(len(kinds))], time.Second
		if i == 0 {
			a, kind, shortest = p.Acts[p.Records[r.rng.IntN(len(p.Records)/2)]], kinds[r.rng.IntN(3)], 2*programs.Slot
		}
		f := programFault{kind: kind, at: a.At, from: time.Duration(a.Slot)*programs.Slot - time.Duration(100+r.rng.IntN(2000))*time.Millisecond}
		f.to = f.from + time.Duration(float64(shortest)*math.Pow(float64(longestFault/shortest), r.rng.Float64())).Round(time.Millisecond)
		if r.rng.IntN(3) == 0 {
			f.at.ID = ""
		}
		r.faults = append(r.faults, f)
	}
}

// hit returns the end of the faults of a kind that an address has now.
func (r *faultyRun) hit(kind programFaultKind, at statefun.Address) (until time.Time) {
	for _, f := range r.faults {
		isMeant := programs.TypeName(f.at.Function) == at.Type && (f.at.ID == "" || f.at.ID == at.ID)
		if now := time.Since(r.began); f.kind == kind && isMeant && f.from <= now && now < f.to {
			until = r.began.Add(f.to)
		}
	}
	return until
}

// serve makes the functions fail and hang, and notes when their calls end.
func (r *faultyRun) serve(t *testing.T, isRemote bool) (url string, change func(*worker.Config)) {
	functions := programs.Functions("test/out", "", r.group...)
	for i, f := range functions {
		functions[i].Invoke = func(ctx *statefun.Context, m statefun.Message) error {
			if until := r.hit(callsHang, ctx.Self()); !until.IsZero() {
				select {
				case <-ctx.Done():
					return ctx.Err()
				case <-time.After(time.Until(until)):
				}
			}
			if !r.hit(callsFail, ctx.Self()).IsZero() {
				return lab.ErrFlaky
			}
			if p, number := r.group.ActOf(ctx.Self().ID, m.Bytes()); programs.TypeName(p.Acts[number].At.Function) == ctx.Self().Type {
				r.mu.Lock()
				r.ended[programAct{p, number}] = append(r.ended[programAct{p, number}], time.Now())
				r.mu.Unlock()
			}
			return f.Invoke(ctx, m)
		}
	}
	handler, err := statefun.NewHandler(functions...)
	if err != nil {
		t.Fatal(err)
	}
	if isRemote {
		r.server = lab.NewMortalServer(t, http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
			time.Sleep(5 * time.Millisecond)
			handler.ServeHTTP(w, in)
		}))
		return r.server.URL, r.server.Connect
	}
	call := statefun.InProcess(handler)
	return "http://localhost:1/", func(c *worker.Config) {
		c.Functions = func(ctx context.Context, request *protocol.Request, a *protocol.Answer) error {
			time.Sleep(5 * time.Millisecond)
			return call(ctx, request, a)
		}
	}
}

// awaitOwners waits until the workers that run have shared out the partitions.
func (r *faultyRun) awaitOwners(running ...*lab.Lab) {
	isShared := func() bool { return running[0].Owns(0, 1) }
	if len(running) == 2 {
		isShared = func() bool { return running[0].OwnsOne() && running[1].OwnsOne() }
	}
	if !wait.Every(100*time.Millisecond, wait.Patience, isShared) {
		r.T.Fatal("the workers do not take the partitions")
	}
}

// play writes the records in their slots, causes the faults, and returns the results when all work has ended.
func (r *faultyRun) play() programs.Results {
	var producer sync.WaitGroup
	defer producer.Wait()
	producer.Go(func() {
		for slot := range r.group.Slots() {
			time.Sleep(time.Until(r.began.Add(time.Duration(slot) * programs.Slot)))
			if err := r.Manual.ProduceSync(r.T.Context(), r.group.Input("", r.began, slot, slot+1)...).FirstErr(); err != nil {
				r.T.Error(err)
			}
		}
	})
	var edges []time.Duration
	for _, f := range r.faults {
		edges = append(edges, f.from, f.to)
	}
	slices.Sort(edges)
	paused := map[programs.Address]bool{}
	for _, edge := range edges {
		time.Sleep(time.Until(r.began.Add(edge)))
		active := slices.DeleteFunc(slices.Clone(r.faults), func(f programFault) bool { return edge < f.from || edge >= f.to })
		has := func(kind programFaultKind) bool {
			return slices.ContainsFunc(active, func(f programFault) bool { return f.kind == kind })
		}
		if r.server != nil {
			r.server.Outage.Store(map[bool]int64{true: []int64{lab.NoProxy, 502, 503}[r.group[0].Seed%3]}[has(serverDown)])
		}
		switch {
		case has(workersDown):
			r.keepRunning(0)
		case has(workerDown):
			r.keepRunning(len(r.All) - 1)
		default:
			r.keepRunning(len(r.All))
		}
		r.keepPaused(paused, active)
	}
	producer.Wait()
	return r.results()
}

// keepRunning kills or starts workers until the first n of them run, and notes the outage.
func (r *faultyRun) keepRunning(n int) {
	began, had := time.Now(), 0
	for i, l := range r.All {
		switch {
		case l.Worker == nil && i < n:
			l.Start()
		case l.Worker == nil:
		case i < n:
			had++
		case r.rng.IntN(3) == 0:
			l.KillAndWipe()
			had++
		default:
			l.Kill()
			had++
		}
	}
	if had == n {
		return
	}
	if had > 0 {
		r.outages = append(r.outages, programs.Period{From: began})
	}
	if n > 0 {
		r.awaitOwners(r.All[:n]...)
		r.outages[len(r.outages)-1].To = time.Now()
	}
}

// keepPaused pauses and resumes as the active faults demand, unless no worker runs.
func (r *faultyRun) keepPaused(paused map[programs.Address]bool, active []programFault) {
	for _, f := range r.faults {
		wanted := slices.ContainsFunc(active, func(other programFault) bool { return other.kind == callsPause && other.at == f.at })
		if r.Worker == nil || wanted == paused[f.at] {
			continue
		}
		paused[f.at] = wanted
		action := map[bool]control.Action{true: control.ActionPause, false: control.ActionResume}[wanted]
		if f.at.ID != "" {
			r.operate(f.at, action)
			continue
		}
		for _, l := range r.All {
			if l.Worker == nil {
				continue
			}
			change := control.FunctionChange{Action: control.FunctionAction(action)}
			if _, err := l.Worker.Control().ChangeFunction(r.T.Context(), programType(f.at.Function), change); err != nil {
				r.T.Fatal(err)
			}
		}
	}
}

func (r *faultyRun) endOf(p *programs.Program, number int) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ends := r.ended[programAct{p, number}]; len(ends) > 0 {
		return ends[len(ends)-1]
	}
	return time.Time{}
}

func (r *faultyRun) shares(p *programs.Program, act, other int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.ended[programAct{p, act}], func(end time.Time) bool {
		return slices.ContainsFunc(r.ended[programAct{p, other}], end.Equal)
	})
}

// outcomes says what the faults have done, and fails a run in which they have made nothing wait.
func (r *faultyRun) outcomes() (all []string) {
	var longest time.Duration
	for _, p := range r.group {
		for _, number := range p.Records {
			longest = max(longest, r.endOf(p, number).Sub(r.began)-time.Duration(p.Acts[number].Slot)*programs.Slot)
		}
	}
	if longest < programs.Slot {
		r.T.Errorf("no record has waited for longer than %v", longest)
	}
	for outcome, is := range map[string]bool{
		"runs": true, "a record waited over a minute": longest > time.Minute, "workers were killed": len(r.outages) > 0,
		"the reorder buffer overflowed": slices.ContainsFunc(r.All, func(l *lab.Lab) bool { return l.Said.Has("some wait on disk") }),
	} {
		if is {
			all = append(all, outcome)
		}
	}
	return all
}

func TestRandomProgramsUnderFaultsByTime(t *testing.T) {
	eachGroup(t, judgeFaultsByTime)
}

// judgeFaultsByTime demands the live results. Records wait neither for the timers of other ids, nor for
// the replies in a cycle without deadlines. What they overtake must be reported, but a partition that
// moves forgets what its addresses have processed.
func judgeFaultsByTime(t *testing.T, g programs.Group) []string {
	r := newFaultyRun(t, g, lab.ByTime)
	got := r.play()
	var reports []programs.Report
	r.Each(func(l *lab.Lab) { reports = append(reports, r.loggedBy(l)...) })
	for _, p := range r.group {
		isExact := p.Kind != programs.AnyWay && !p.Extras.OtherTimers
		if isExact && p.IsReported(reports) {
			t.Errorf("messages of program %d are called late: %v", p.Seed, reports)
		}
		if err := p.Compare(got, reports); err != nil && (isExact || len(r.outages) == 0) {
			t.Errorf("%v\nreported: %v; %+v", err, reports, p.Extras)
		}
	}
	return r.outcomes()
}

func TestACycleThatAPausedFunctionHasHeldIsNotTakenForJammed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) { judgeFaultsByTime(t, programs.NewGroup(1799218101514, 16)) })
}

func TestRandomProgramsUnderFaultsByArrival(t *testing.T) {
	eachGroup(t, judgeFaultsByArrival)
}

func TestRareOrdersUnderFaultsByArrival(t *testing.T) {
	t.Parallel()
	for name, seed := range map[string]uint64{
		"the fired timer of another id keeps its place through a crash":    1799217000023,
		"an expiry waits for what a failing address has to send to itself": 1799217003584,
	} {
		virtual.Subtest(t, name, func(t *testing.T) { judgeFaultsByArrival(t, programs.NewGroup(seed, 16)) })
	}
}

func judgeFaultsByArrival(t *testing.T, g programs.Group) []string {
	r := newFaultyRun(t, g, "  backlogOrder: arrival\n")
	got := r.play()
	history := &programs.History{Began: r.began, Ended: r.endOf, Shares: r.shares, Outages: r.outages, TellsTimes: r.group.ForwardsHeaders()}
	for _, p := range r.group {
		if err := p.CheckHistory(got, history); err != nil {
			t.Errorf("%v\n%+v", err, p.Extras)
		}
	}
	return r.outcomes()
}
