package main

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
	"github.com/statefun-kafka/statefun-kafka/test/harness/mapops"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/timed"
)

// partitions is the number of partitions of the application under test.
const partitions = 8

// keys is how many ids the load has, with three function types each.
const keys = 60

// lateDelay is the delay of messages that another input cancels: long enough that most cancellations are certain to
// come in time, short enough to wait for the others.
const lateDelay = 12 * time.Second

// run is one application under load and faults.
type run struct {
	options options
	plan    plan
	id      string
	dir     string
	cluster *cluster
	began   time.Time // of the load
	journal *os.File

	command    string // the program statefun-kafka
	fleet      *fleet
	functions  *functions
	functionMu sync.Mutex // held by the fault that has the function process
	ingresses  []load.Ingress
	out        string
	generation string // ends the names of changelog and mailbox, once they have been written anew
	generator  *load.Generator
	entries    *entries
	cut        *cutLogs    // nil when no log is cut off
	appends    *appends    // of embedded workers, once the load is over
	deliveries *deliveries // to the sink of embedded workers
	operator   *operator
	service    *httpService // nil: functions ask none
	web        []*webClient
	deadlines  *deadlines
	maps       *mapLoad
	trips      *trips       // nil: there are no workflows
	balancer   *balancer    // before the function processes, where there are workflows
	processes  atomic.Int64 // numbers the log files

	acknowledged    atomic.Int64 // records of the load that Kafka has taken
	probes          []probe      // that were judged
	standstills     []standstill // while the faults fell
	healthy, alarms int          // checks of status that had to pass or to fail, and did

	cancel   context.CancelCauseFunc
	progress func() // tells the suite that the run does not hang

	mu         sync.Mutex
	violations []violation
	missed     map[string]int // faults that found nobody to fall on
	moves      moves          // of leaders, while the faults fell
}

// violation is one broken promise.
type violation struct {
	Rule string `json:"rule"`
	Text string `json:"text"`
}

// newRun makes the folder, the topics, the module and the processes of a run.
func newRun(ctx context.Context, o options, p plan, c *cluster, dir, worker string) (_ *run, err error) {
	r := &run{
		options: o, plan: p, cluster: c, dir: dir, command: worker, missed: map[string]int{}, began: time.Now(),
		id: fmt.Sprintf("chaos-%d-%x", p.Seed, time.Now().UnixMilli()&0xffffff),
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("make the folder of run %d: %w", p.Seed, err)
	}
	if r.journal, err = os.Create(filepath.Join(dir, "run.log")); err != nil {
		return nil, fmt.Errorf("make the log of run %d: %w", p.Seed, err)
	}
	r.note("seed %d on Kafka %s: %s", p.Seed, c.kind.name, p)
	defer func() {
		if err != nil {
			r.close()
		}
	}()
	c.noMarkers.Store(p.NoMarkers)
	r.out, r.ingresses = outTopic(r.id), ingresses(r.id)
	if err := r.createTopics(ctx); err != nil {
		return nil, err
	}
	program, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	if p.Service {
		if r.service, err = newHTTPService(serviceName); err != nil {
			return nil, err
		}
	}
	sink := ""
	if p.embedded() {
		worker, sink, r.deliveries = program, sinkName, newDeliveries(filepath.Join(dir, sinkFile))
		if err := r.appending(true); err != nil {
			return nil, err
		}
	}
	if err := r.startFunctions(ctx, program, sink); err != nil {
		return nil, err
	}
	if r.deadlines, err = newDeadlines(r); err != nil {
		return nil, err
	}
	r.maps = &mapLoad{Load: mapops.NewLoad(r.topic(""), partitions, p.Seed), run: r}
	module := filepath.Join(dir, "module.yaml")
	if err := os.WriteFile(module, []byte(r.moduleText(r.id, !p.embedded())), 0o644); err != nil {
		return nil, fmt.Errorf("write the module: %w", err)
	}
	r.generator = load.NewGenerator(p.Seed, r.ingresses, keys)
	r.generator.Fan, r.generator.Late = 40, lateDelay
	if r.entries, err = readEntries(c.addrs(), r.out); err != nil {
		return nil, err
	}
	r.fleet = newFleet(r, worker, module)
	r.operator = newOperator(r)
	r.web = newWebClients(r)
	return r, nil
}

// createTopics creates the ingress and egress topics.
func (r *run) createTopics(ctx context.Context) error {
	topics := timed.Topics(r.topic(""), partitions)
	maps.Copy(topics, mapops.Topics(r.topic(""), partitions))
	topics[r.out] = 4
	cut := map[string]int32{}
	for _, in := range r.ingresses {
		if r.plan.cuts() && len(in.Targets) == 1 && in.Topic != r.topic("wide") {
			cut[in.Topic] = in.Partitions
			continue
		}
		topics[in.Topic] = in.Partitions
	}
	err := r.cluster.createTopics(ctx, topics)
	if err == nil && r.plan.cuts() {
		r.cut, err = newCutLogs(ctx, r.cluster, r.plan.Seed, cut)
	}
	return err
}

// startFunctions starts the function process on the SDK that the options name, and what workflows need.
func (r *run) startFunctions(ctx context.Context, program, sink string) (err error) {
	switch {
	case r.plan.Workflows:
		if r.functions, err = startPython(r.options.python, r.dir, r.out, r.service.name(), 1); err == nil {
			r.balancer = newBalancer(r.functions.addr)
			r.trips, err = newTrips(ctx, r)
		}
	case r.options.Functions == functionsPython:
		r.functions, err = startPython(r.options.python, r.dir, r.out, r.service.name(), 0)
	default:
		r.functions, err = startFunctions(program, r.dir, r.out, sink, r.service.name(), r.plan.Seed%2 == 0)
	}
	return err
}

// endpoint is where workers call the functions.
func (r *run) endpoint() string {
	if r.balancer != nil {
		return r.balancer.URL
	}
	return r.functions.url()
}

func (r *run) topic(suffix string) string { return r.id + "-" + suffix }

// outTopic is where an application's functions write their entries.
func outTopic(id string) string { return id + "-out" }

// ingresses are the topics of an application's load.
func ingresses(id string) []load.Ingress {
	return []load.Ingress{
		{Topic: id + "-in", Partitions: partitions, Targets: []string{"a"}, Keyed: true},
		{Topic: id + "-wide", Partitions: 2 * partitions, Targets: []string{"c"}, Keyed: true},
		{Topic: id + "-side", Partitions: 3, Targets: []string{"b"}},
		{Topic: id + "-both", Partitions: 5, Targets: []string{"b", "c"}},
	}
}

// appending lets embedded programs append records, or stop doing so.
func (r *run) appending(goesOn bool) error {
	path := filepath.Join(r.dir, appendingFile)
	if !goesOn {
		return os.Remove(path)
	}
	return os.WriteFile(path, nil, 0o644)
}

const egressName = "e2e.load/out"

// moduleText is a module of the command for an application. Embedded programs have all of it in Go save the documents of the application and of the
// HTTP service, so theirs is not whole.
func (r *run) moduleText(application string, whole bool) string {
	text := fmt.Sprintf(`kind: statefun-kafka.v1/application
spec:
  id: %s
  partitions: %d
%s`, application, partitions, r.settings()) + r.service.egress() + r.webIngress()
	if !whole {
		return text
	}
	text += fmt.Sprintf(`---
kind: io.statefun.endpoints.v2/http
spec:
  functions: %[2]s/*
  urlPathTemplate: %[3]s
  transport:
    type: io.statefun.transports.v1/async
    call: %[4]s
    connect: 1s
    payload_max_bytes: %[8]d
---
kind: io.statefun.kafka.v1/egress
spec:
  id: %[5]s
  address: "%[6]s"
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: %[2]s/in
  address: "%[6]s"
  consumerGroupId: %[1]s
  startupPosition: {type: earliest}
  properties:
    - %[7]s
  topics:
`, application, load.Namespace, r.endpoint(), budget(r.plan.Workflows), egressName,
		r.cluster.workerProxies[0].addr(), strings.Join(r.plan.properties(), "\n    - "), largestAnswer)
	for _, in := range r.ingresses {
		text += fmt.Sprintf("    - topic: %s\n      valueType: %s\n      targets:\n", in.Topic, load.CommandType)
		for _, target := range in.Targets {
			text += fmt.Sprintf("        - %s/%s\n", load.Namespace, target)
		}
	}
	return text + timed.ModuleTopics(r.topic("")) + mapops.ModuleTopic(r.topic("")) + r.trips.module() + r.deadlines.endpoint() + r.maps.endpoint()
}

// settings are further lines of the application's document.
func (r *run) settings() (lines string) {
	if r.plan.Standbys > 0 {
		lines = fmt.Sprintf("  standbyReplicas: %d\n", r.plan.Standbys)
	}
	for _, s := range r.options.Settings {
		lines += "  " + s + "\n"
	}
	if r.options.setsTimers() {
		lines += r.deadlines.ModuleSettings()
		if r.options.Earlier != "" { // The timers of the last release would give up after a minute.
			lines += "  timersWait: 1h\n"
		}
	}
	return lines
}

// note writes a line to the run's log.
func (r *run) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.journal, "%s %7.3f %s\n", time.Now().Format("15:04:05.000"), time.Since(r.began).Seconds(), fmt.Sprintf(format, args...))
}

// violate notes a broken promise; the run goes on.
func (r *run) violate(rule, format string, args ...any) {
	v := violation{Rule: rule, Text: fmt.Sprintf(format, args...)}
	r.note("VIOLATION %s: %s", v.Rule, v.Text)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.violations = append(r.violations, v)
}

// fail ends the run: the suite itself cannot do what it must.
func (r *run) fail(err error) {
	r.note("the run fails: %v", err)
	r.cancel(err)
}

func (r *run) check(err error) {
	if err != nil {
		r.fail(err)
	}
}

func (r *run) skipped(kind string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.missed[kind]++
}

// close ends everything that the run started.
func (r *run) close() {
	if r.fleet != nil {
		r.fleet.close()
	}
	if r.functions != nil && r.functions.process != nil {
		r.functions.process.kill()
	}
	if r.entries != nil {
		r.entries.close()
	}
	r.cut.close()
	r.service.close()
	r.trips.close()
	if r.deadlines != nil {
		r.deadlines.server.Close()
	}
	if r.balancer != nil {
		r.balancer.Close()
	}
	_ = r.journal.Close()
}

// play lets the load and the faults happen, and waits until the faults are over and repaired.
func (r *run) play(ctx context.Context) error {
	r.fleet.grow(ctx, r.plan.Workers)
	for _, s := range r.fleet.slots[:r.plan.Workers] {
		s.mu.Lock()
		ready := r.fleet.awaitReady(ctx, s)
		s.mu.Unlock()
		if !ready {
			r.violate("start", "%s does not get ready; its log is %s", s.name, s.worker.Log)
		}
	}
	r.trips.begin(ctx)
	leaders := r.cluster.watchLeaders()
	r.began = time.Now()
	feeding, stopFeed := context.WithTimeout(ctx, r.options.Load)
	defer stopFeed()
	falling, faultsOver := context.WithCancel(ctx)
	var busy, faults sync.WaitGroup
	busy.Go(func() { r.check(r.feed(feeding, falling, ctx)) })
	if r.plan.embedded() {
		busy.Go(func() {
			<-feeding.Done()
			r.check(r.appending(false))
		})
	}
	busy.Go(func() { r.operator.work(feeding, ctx) })
	busy.Go(func() { r.trouble(ctx, r.service, r.plan.Seed) })
	busy.Go(func() { r.deadlines.work(feeding, falling, ctx) })
	busy.Go(func() { r.maps.work(feeding, falling, ctx) })
	busy.Go(func() { r.standstills = r.watchStatus(falling) })
	busy.Go(func() { r.trips.work(feeding, ctx) })
	for _, c := range r.web {
		busy.Go(func() { c.work(feeding) })
	}
	for _, f := range r.plan.Faults {
		faults.Go(func() {
			if !f.afterLoad() && process.Pause(ctx, f.after()) {
				r.inject(ctx, f)
			}
		})
	}
	faults.Wait()
	faultsOver()
	busy.Wait()
	r.cluster.setNetwork(proxy.Working)
	r.check(r.place(ctx, everywhere))
	r.moves = leaders.stop()
	r.note("leaders moved: %+v", r.moves)
	return context.Cause(ctx)
}

func (r *run) inject(ctx context.Context, planned plannedFault) {
	for _, k := range catalogue {
		if k.name != planned.Kind {
			continue
		}
		h := &hazard{ctx: ctx, run: r, random: rand.New(rand.NewPCG(planned.Draw, 1)), kind: k.name}
		h.note("begins")
		k.do(h)
		h.note("is over")
		r.progress()
	}
}
