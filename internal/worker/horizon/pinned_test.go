package horizon

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

var (
	writePinned = flag.Bool("write", false, "write testdata anew, after an intended change of behaviour")
	traceFolder = flag.String("traces", "", "a folder for the driver's traces, to compare those of two commits")
)

var quote, mailer = function("quote"), function("mailer")

type functions = []protocol.TypeName

// route is a topic, and the functions that each of its records passes.
type route struct {
	topic      string
	path       functions
	forward    int  // so many of the functions come before any reply
	undeclared bool // the module has no reaches
	routed     bool // the module has no targets
	table      bool
	separate   bool // it has a client of its own and no offsets in the group, as in another cluster
}

var (
	orders   = route{topic: "orders", path: functions{order}, forward: 1}
	payments = route{topic: "payments", path: functions{till, order, mailer}, forward: 3}
	requests = route{topic: "requests", path: functions{order, quote, order}, forward: 2}
	offers   = route{topic: "offers", path: functions{order, quote, till, order}, forward: 1}
	letters  = route{topic: "letters", path: functions{order, mailer}, forward: 2}
	refunds  = route{topic: "refunds", path: functions{till, order, quote}, forward: 1, undeclared: true}
	events   = route{topic: "events", path: functions{till, order}, forward: 1, routed: true}
	prices   = route{topic: "prices", path: functions{audit}, forward: 1, table: true}
	rates    = route{topic: "rates", path: functions{audit}, forward: 1, table: true, separate: true}
	imports  = route{topic: "imports", path: functions{till, order}, forward: 2, separate: true}
)

func (r route) source() string {
	if r.separate {
		return "t/in:" + r.topic
	}
	return r.topic
}

type mode struct {
	name                   string
	routes                 []route
	byTime, byClock, whole bool
	timesOut               bool // order times out quote
	smallBuffers           bool
}

var modes = []mode{
	{name: "arrival", routes: []route{orders, refunds}},
	{name: "reaches", routes: []route{orders, payments}},
	{name: "cycles", routes: []route{orders, requests, payments}},
	{name: "timeouts", routes: []route{orders, offers}, timesOut: true},
	{name: "routed-timeouts", routes: []route{orders, requests, events}, timesOut: true},
	{name: "application", routes: []route{orders, refunds, rates}, whole: true},
	{name: "clock", routes: []route{orders}, byClock: true},
	{name: "clock-tables", routes: []route{orders, prices, rates}, byClock: true},
	{name: "tables", routes: []route{orders, prices}},
	{name: "other-cluster", routes: []route{orders, imports, rates}},
	{name: "time", routes: []route{orders, payments, refunds}, byTime: true},
	{name: "time-cycles", routes: []route{orders, requests, letters}, byTime: true},
	{name: "time-own-ids", routes: []route{{topic: "orders", path: functions{order, order}, forward: 1}}, byTime: true},
	{name: "time-timeouts", routes: []route{orders, offers}, byTime: true, timesOut: true},
	{name: "time-tables", routes: []route{orders, imports, prices, events}, byTime: true, smallBuffers: true},
}

func (m mode) module(wait time.Duration) *module.Module {
	in := module.Ingress{ID: function("in")}
	for _, r := range m.routes {
		t := module.IngressTopic{Topic: r.topic, First: r.table, Shared: r.separate}
		if !r.routed {
			t.Targets = r.path[:1]
		}
		if !r.undeclared {
			t.Reaches = r.path[1:]
		}
		in.Topics = append(in.Topics, t)
	}
	made := &module.Module{Ingresses: []module.Ingress{in}}
	a := &made.Application
	a.TimersWait, a.Limits.ReadBudgetBytes = wait, 1<<20
	switch {
	case m.byTime:
		a.BacklogOrder = module.BacklogOrderTime
	case m.byClock:
		a.TimersWait = -1
	case m.whole:
		a.TimersWaitFor = module.TimersWaitForApplication
	}
	if m.smallBuffers {
		a.Limits.ReadBudgetBytes = 300
	}
	if m.timesOut {
		made.Timers = []module.Timers{{Function: order, TimesOut: functions{quote}}}
	}
	return made
}

// awaitedStops returns for how many functions of a route the mode promises that horizons wait.
func (m mode) awaitedStops(r route) int {
	if m.byTime || m.timesOut || r.undeclared && !m.whole {
		return r.forward
	}
	return len(r.path)
}

// The file of a mode has the digest of each seed's trace, and one text of each form that owners have
// written. The texts are a stored format: released workers in the same group read them.
func TestTextsAndBehaviourArePinned(t *testing.T) {
	for _, m := range modes {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			var digests, texts []string
			for seed, wait := range []time.Duration{time.Second, 0, 0} {
				synctest.Test(t, func(t *testing.T) {
					digest, told := trace(t, m, uint64(seed), wait)
					digests, texts = append(digests, digest), append(texts, told...)
				})
			}
			comparePinned(t, "testdata/"+m.name+".txt", append(oneOfEachForm(texts), digests...))
		})
	}
}

func trace(t *testing.T, m mode, seed uint64, wait time.Duration) (digest string, texts []string) {
	defer func() { // so that the tests still run which name the broken rule
		if failure := recover(); failure != nil {
			t.Fatalf("panic: %v\n%s", failure, debug.Stack())
		}
	}()
	hash := sha256.New()
	d := newDriver(t, m, wait, hash)
	if *traceFolder != "" {
		var out bytes.Buffer
		d.out = io.MultiWriter(hash, &out)
		defer func() { d.check(os.WriteFile(fmt.Sprint(*traceFolder, "/", m.name, "-", seed), out.Bytes(), 0o600)) }()
	}
	for _, p := range DeclaredCycles(d.module) {
		d.note(p.Message, p.Hint)
	}
	d.run(seed)
	return fmt.Sprintf("seed %d: %x", seed, hash.Sum(nil)), d.texts
}

var numbersOfText = regexp.MustCompile(`:\w+| \d+`)

func oneOfEachForm(texts []string) []string {
	forms := map[string]string{}
	for _, text := range texts {
		forms[numbersOfText.ReplaceAllString(text, "#")] = text
	}
	return slices.Sorted(maps.Values(forms))
}

func comparePinned(t *testing.T, file string, lines []string) {
	if *writePinned {
		if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	pinned := strings.Split(string(must(os.ReadFile(file))), "\n")
	for i, line := range append(lines, "") {
		if line != pinned[i] {
			t.Fatalf("%s:%d has %q, but now it is %q; -traces shows what has changed", file, i+1, pinned[i], line)
		}
	}
}
