package sim

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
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

var (
	programsFirst    = flag.Uint64("programs.first", 0, "seed of the first random program")
	programsCount    = flag.Uint64("programs.count", 4, "number of random programs")
	programsTogether = flag.Uint64("programs.together", 8, "how many random programs share two workers, which is cheaper")
)

// eachGroup runs a test for the programs of the flags, and logs how many have had each outcome.
func eachGroup(t *testing.T, test func(*testing.T, programs.Group) (outcomes []string)) {
	t.Parallel()
	var mu sync.Mutex
	total := map[string]int{}
	t.Cleanup(func() { t.Log(total) })
	for i := range *programsCount {
		if i/programs.Shapes%*programsTogether > 0 {
			continue
		}
		seed, size := *programsFirst+i, min(*programsTogether, (*programsCount-i-1)/programs.Shapes+1)
		virtual.Subtest(t, fmt.Sprint("seed=", seed), func(t *testing.T) {
			outcomes := test(t, programs.NewGroup(seed, int(size)))
			mu.Lock()
			defer mu.Unlock()
			for _, outcome := range outcomes {
				total[outcome]++
			}
		})
	}
}

func functionsOf(t *testing.T, g programs.Group) protocol.Function {
	return inProcessOf(t, programs.Functions("test/out", "", g...))
}

func inProcessOf(t *testing.T, functions []statefun.Function) protocol.Function {
	handler, err := statefun.NewHandler(functions...)
	if err != nil {
		t.Fatal(err)
	}
	return statefun.InProcess(handler)
}

func moduleOfPrograms(g programs.Group) string {
	return g.Module("", "http://localhost:1/", "localhost:1", "app")
}

// programRun is two workers with a group of programs.
type programRun struct {
	lab.Trio
	group  programs.Group
	rng    *rand.Rand
	began  time.Time
	failIn atomic.Int64 // the call that counts it down to zero fails
}

func newProgramRun(t *testing.T, g programs.Group, application string) *programRun {
	return startPrograms(t, g, functionsOf(t, g), application, "")
}

// startPrograms takes further keys of the application, and further documents of the module.
func startPrograms(t *testing.T, g programs.Group, functions protocol.Function, application, documents string) *programRun {
	r := &programRun{group: g, rng: rand.New(rand.NewPCG(g[0].Seed, 1))}
	serve := func(ctx context.Context, request *protocol.Request, a *protocol.Answer) error {
		time.Sleep(5 * time.Millisecond)
		if r.failIn.Add(-1) == 0 {
			return lab.ErrFlaky
		}
		return functions(ctx, request, a)
	}
	r.Lab = lab.New(t, lab.Setting{
		Module: lab.Replaced("  id: app\n", "  id: app\n"+application) + moduleOfPrograms(g) + documents, Topics: programs.Topics(""),
		Change: func(c *worker.Config) { c.Functions = serve },
	}, nil)
	r.All = []*lab.Lab{r.Lab, r.Beside("w2")}
	r.startBoth()
	r.began = time.Now().Add(time.Second)
	return r
}

func (r *programRun) startBoth() {
	r.Each((*lab.Lab).Start)
	r.Until("each has a partition", func() bool { return r.OwnsOne() && r.All[1].OwnsOne() })
}

// write plays the slots in [from, to), and returns halfway through the last one.
func (r *programRun) write(from, to int) {
	for slot := from; slot < to; slot++ {
		time.Sleep(time.Until(r.began.Add(time.Duration(slot) * programs.Slot)))
		if err := r.Manual.ProduceSync(r.T.Context(), r.group.Input("", r.began, slot, slot+1)...).FirstErr(); err != nil {
			r.T.Fatal(err)
		}
		time.Sleep(programs.Slot / 2)
	}
}

// outage kills the workers before a slot, and starts them when all is written. In the backlog one call
// fails, and one address is still paused for a while.
func (r *programRun) outage(from int, pause time.Duration) {
	r.write(0, from)
	p := r.group[0]
	at := p.Acts[p.Records[r.rng.IntN(len(p.Records))]].At
	r.operate(at, control.ActionPause)
	r.Each((*lab.Lab).Kill)
	// A partition that moves forgets what its addresses have processed. So the backlog waits for both workers.
	first, second := r.Block(programs.Topics("")[0], 0), r.Block(programs.Topics("")[1], 0)
	r.write(from, r.group.Slots())
	time.Sleep(time.Minute)
	r.failIn.Store(1 + r.rng.Int64N(int64(40*len(r.group))))
	r.startBoth()
	first()
	second()
	time.Sleep(pause)
	r.operate(at, control.ActionResume)
}

func programType(function int) protocol.TypeName {
	return protocol.TypeName{Namespace: programs.Namespace, Name: fmt.Sprint("f", function)}
}

func (r *programRun) operate(at programs.Address, action control.Action) {
	a := protocol.Address{Type: programType(at.Function), ID: at.ID}
	var err error
	for _, l := range r.All {
		if l.Worker == nil {
			continue
		}
		if _, err = l.Worker.Control().Change(r.T.Context(), a, control.Change{Action: action, Caller: "ann"}); err == nil {
			return
		}
	}
	r.T.Fatalf("%s %s: %v", action, a, err)
}

// results waits until nothing is missing.
func (r *programRun) results() (got programs.Results) {
	wait.Every(time.Second, 3*wait.Patience, func() bool {
		got = programs.Results{}
		for _, record := range r.Read(programs.ResultsTopic) {
			got.Add(record)
		}
		return r.group.Audit(got) == nil
	})
	if err := r.group.Audit(got); err != nil {
		r.T.Fatal(err)
	}
	return got
}

var lateLine = regexp.MustCompile(`address=programs/(\S+) message_time_ms=(\d+)`)

// reports returns the messages that the workers have called late, and checks that operators see them.
func (r *programRun) reports() (all []programs.Report) {
	r.Each(func(l *lab.Lab) {
		lines := r.loggedBy(l)
		all = append(all, lines...)
		if n := int(l.Metric("statefun_out_of_order_total")); n != len(lines) || l.HasNote(control.NoteOutOfOrder, "") != (n > 0) {
			r.T.Errorf("%s has logged %d late messages and counted %d, or its notes say otherwise", l.Name, len(lines), n)
		}
	})
	return all
}

// loggedBy returns the messages that any process of a worker has called late.
func (r *programRun) loggedBy(l *lab.Lab) (all []programs.Report) {
	for _, line := range lateLine.FindAllStringSubmatch(l.Said.Tail(1<<30), -1) {
		millis, _ := strconv.ParseInt(line[2], 10, 64)
		all = append(all, programs.Report{Address: line[1], Slot: int(time.UnixMilli(millis).Add(time.Second).Sub(r.began) / programs.Slot)})
	}
	return all
}

// judge allows differences only if they are reported, and neither of the two in an exact run.
func (r *programRun) judge(exact bool) (outcomes []string) {
	got, reports := r.results(), r.reports()
	if exact && len(reports) > 0 {
		r.T.Errorf("messages are called late: %v", reports)
	}
	for _, p := range r.group {
		if err := p.Compare(got, reports); err != nil {
			r.T.Errorf("%v\nreported: %v", err, reports)
		}
		outcomes = append(outcomes, fmt.Sprintf("%s, equal=%t, reported=%t", p.Kind, p.Compare(got, nil) == nil, p.IsReported(reports)))
	}
	return outcomes
}

func TestRandomProgramsGiveTheirLiveResultsOrSaySo(t *testing.T) {
	eachGroup(t, judgeAfterOutage)
}

func judgeAfterOutage(t *testing.T, g programs.Group) []string {
	r := newProgramRun(t, g, lab.ByTime)
	exact, pause := g[0].Kind != programs.AnyWay, time.Duration(r.rng.IntN(2))*time.Second
	if !exact { // so that messages on undeclared ways come late
		pause *= 8
	}
	r.outage(r.rng.IntN(3), pause)
	return r.judge(exact)
}

// In the fifth program of the first group, and the third of the second, a message on a way that the
// module lacks overtakes a due timer and cancels it.
func TestATimerThatIsOvertakenAndCancelledCountsAsLate(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{1798879335519, 1798879335535} {
		virtual.Subtest(t, fmt.Sprint("seed=", seed), func(t *testing.T) { judgeAfterOutage(t, programs.NewGroup(seed, 16)) })
	}
}

// In the fourth program, a message on a way that the module lacks is ahead of its function's backlog,
// and finds a state that has expired by its time.
func TestAMessageThatOvertakesAnExpiryIsReported(t *testing.T) {
	virtual.Test(t, func(t *testing.T) { judgeAfterOutage(t, programs.NewGroup(1799028597535, 16)) })
}

func TestRandomProgramsLiveAreLikeTheirModel(t *testing.T) {
	eachGroup(t, func(t *testing.T, g programs.Group) []string {
		r := newProgramRun(t, g, []string{"", lab.ByTime, lab.ByTime}[(g[0].Seed+2)%3])
		r.write(0, g.Slots())
		return r.judge(true)
	})
}

func TestRandomProgramsKeepThePromisesOfTheDefaultOrder(t *testing.T) {
	eachGroup(t, func(t *testing.T, g programs.Group) (outcomes []string) {
		r := newProgramRun(t, g, "")
		from := 2 + r.rng.IntN(8)
		r.outage(from, time.Second)
		got := r.results()
		for _, p := range g {
			if err := p.CheckArrival(got, from); err != nil {
				t.Error(err)
			}
			outcomes = append(outcomes, string(p.Kind))
		}
		return outcomes
	})
}

func TestRandomProgramsBesideASlowReplier(t *testing.T) {
	eachGroup(t, func(t *testing.T, g programs.Group) []string {
		g = programs.NewGroup(g[0].Seed, max(len(g), 8))                   // few timers of one program are short enough
		slow, variant := programs.AddSlowReplies(g), g[0].Seed+g[0].Seed/4 // each kind of program gets each variant
		order, documents := []string{"", lab.ByTime}[variant%2], []string{"", slow.TimesOut()}[variant/2%2]
		r := startPrograms(t, g, inProcessOf(t, slow.Functions("test/out")), order, documents)
		r.began = r.began.Add(2 * time.Second) // what waits right after a start counts as a backlog
		r.write(0, g.Slots())
		r.results()
		all, beforeReply, latest := slow.Fired()
		named := r.HasNote(control.NoteSlowReply, "programs/f3") || r.All[1].HasNote(control.NoteSlowReply, "programs/f3")
		switch {
		case documents != "":
			if r.judge(true); latest > 700*time.Millisecond || named {
				t.Errorf("a timeout is %v late; status names the replier: %t", latest, named)
			}
		case g[0].Kind == programs.AnyWay: // the module may lack the way to the asking function
		case order == "" && beforeReply > 0:
			t.Errorf("%d of %d deadlines have overtaken their replies", beforeReply, all)
		case latest > 3*time.Second && !named:
			t.Errorf("a deadline is %v late, and status does not name the replier", latest)
		}
		return []string{fmt.Sprintf("byTime=%t, timesOut=%t, overtaken=%t, named=%t", order != "", documents != "", beforeReply > 0, named)}
	})
}

// withPrograms adds the functions of a world's programs to the others. They are slow, so that their
// backlog lasts through the faults.
func (s *sim) withPrograms(others protocol.Function) protocol.Function {
	own := functionsOf(s.t.T, s.programs)
	return func(ctx context.Context, r *protocol.Request, a *protocol.Answer) error {
		if r.Target.Type.Namespace != programs.Namespace {
			return others(ctx, r, a)
		}
		time.Sleep(150 * time.Millisecond)
		return own(ctx, r, a)
	}
}

// writePrograms must precede the first start, because workers that run do not sort old timestamps.
func (s *sim) writePrograms() {
	history := s.programs.Input("", time.Now().Add(-time.Hour), 0, s.programs.Slots())
	if err := s.producer().ProduceSync(s.t.Context(), history...).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *sim) checkPrograms() {
	var got programs.Results
	wait.Every(2*time.Second, 2*wait.Patience, func() bool {
		s.tend()
		got = programs.Results{}
		s.EachRecord(s.admin, programs.ResultsTopic, got.Add)
		return s.programs.Audit(got) == nil
	})
	if err := s.programs.CheckAfterRestarts(got); err != nil {
		s.t.Errorf("%v", err)
	}
	s.tally["random programs"] = len(s.programs)
}
