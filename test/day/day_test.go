package day

import (
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

var (
	long          = flag.Bool("long", false, "the long form: all events happen to one site, in an order that the seed draws")
	seed          = flag.Uint64("seed", 1, "seed of the load and of the order of restarts; 0 takes one from the clock")
	chosen        = flag.String("events", "", "only these events, in this order: NAME,…")
	brokerVersion = flag.String("broker", realkafka.Version4, "a version of Kafka, or embedded")
	workerRelease = flag.String("worker", "", "the commit of a released worker; default: this checkout")
	sdkRelease    = flag.String("sdk", "", "the commit of a released Python SDK; default: this checkout")
)

// A day is what an event works with.
type day struct {
	*site
	customers *customers
	random    *rand.Rand
	findings  findings
}

func TestProductionDay(t *testing.T) {
	if *seed == 0 {
		*seed = uint64(time.Now().Unix())
	}
	t.Logf("to repeat: go test -v -timeout 60m ./test/day -args -long=%v -seed=%d -events=%s -broker=%s -worker=%s -sdk=%s",
		*long, *seed, *chosen, *brokerVersion, *workerRelease, *sdkRelease)
	p := findPrograms(t)
	for name, planned := range plan(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			openDay(t, p).play(planned)
		})
	}
}

func (d *day) play(planned []event) {
	t := d.t
	defer d.report() // also after a standstill, whose cause may be among the findings
	endLoad := d.customers.begin(rand.New(rand.NewPCG(*seed, 1)))
	for _, e := range planned {
		t.Logf("%s %s", time.Now().Format(time.TimeOnly), e.name)
		waiting := d.waitingRuns()
		e.happen(d)
		d.customers.giveBack(waiting...)
		d.awaitOutput(d.customers.dueOutput())
	}
	t.Logf("%s closing time", time.Now().Format(time.TimeOnly))
	endLoad()
	d.customers.giveBack(d.customers.kept...)
	d.awaitOutput(d.customers.dueOutput())
	d.customers.leave()
	d.until("status to report no problem", func() bool { return d.status().healthy() })
	d.findings.judgeOutput(d.close(), d.undisturbedOutput())
	d.findings.judgeOrders(d.customers.orders, d.effects())
	t.Logf("%d orders, %d payments, %d attempts of steps", len(d.customers.orders), len(d.customers.payments), len(d.effects()))
}

// plan gives the events of each site. Most events wait for time-outs of nginx, so the short form
// saves time with sites that run side by side.
func plan(t *testing.T) map[string][]event {
	if !*long && *chosen == "" {
		return map[string][]event{"deployments": deployments, "steps": stepEvents}
	}
	events := slices.Concat(deployments, stepEvents)
	var planned []event
	for name := range strings.FieldsFuncSeq(*chosen, func(r rune) bool { return r == ',' }) {
		i := slices.IndexFunc(events, func(e event) bool { return e.name == name })
		if i < 0 {
			t.Fatalf("there is no event %q: see the tables in events_test.go", name)
		}
		planned = append(planned, events[i])
	}
	// A release comes first, so that there is a topic for a backlog, and something to roll back.
	for random := rand.New(rand.NewPCG(*seed, 2)); planned == nil; {
		random.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
		if strings.HasPrefix(events[0].name, "release-") {
			planned = events
		}
	}
	return map[string][]event{"all": planned}
}

func openDay(t *testing.T, p programs) *day {
	folder, err := os.MkdirTemp("", "production-day-")
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the logs, modules and effects are in %s", folder)
		} else {
			must(t, os.RemoveAll(folder))
		}
	})
	d := &day{random: rand.New(rand.NewPCG(*seed, 0)), findings: findings{}, site: &site{
		programs: p, t: t, folder: filepath.Join(folder, "production"), database: debian.RunPostgres(t),
		brokers: p.startBroker(t, *brokerVersion), staging: p.startBroker(t, embedded, "--topic", "out:1"), release: release{1},
	}}
	d.open()
	d.customers = newCustomers(d.site)
	return d
}

func (d *day) placeOrders() (ids []string) {
	for range 6 {
		ids = append(ids, d.customers.place("", 1+d.random.IntN(999)))
	}
	return ids
}

// waitingRuns places orders, and gives their ids once they have been charged.
func (d *day) waitingRuns() []string {
	ids := d.placeOrders()
	for _, id := range ids {
		d.until("the booking of "+id, func() bool { return len(d.effects().about(id).of("book")) > 0 })
	}
	return ids
}

// undisturbedOutput gives the same input to another site, to which nothing happens.
func (d *day) undisturbedOutput() map[string][]string {
	brokers := d.startBroker(d.t, embedded)
	s := &site{
		programs: d.programs, t: d.t, folder: filepath.Join(d.folder, "../undisturbed"), database: d.database,
		brokers: brokers, staging: brokers, release: release{slices.Max(d.release)},
	}
	s.open()
	c := newCustomers(s)
	c.repeat(d.customers)
	s.awaitOutput(c.dueOutput())
	c.leave()
	return s.close()
}
