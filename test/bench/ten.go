package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark/plot"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

const (
	// neighbours are the functions that should notice nothing; the tenth is in trouble.
	neighbours = 9
	// backlogValue is the size of a record that waits for the tenth.
	backlogValue = 10_000
	// tenPartitions is the partition count of each topic: thirty in all, one of each topic for each of three workers.
	// More of them would fill the processors of a small machine with commits, and then everything moves everybody.
	tenPartitions = 3
	// settling is how long the neighbours work before they are measured: the broker is slow at first, with so many partitions
	// above all.
	settling = 15 * time.Second
	// tenPrefix begins the names of the scenarios.
	tenPrefix = "ten-"
)

// tenOptions are about ten functions of which one is in trouble.
type tenOptions struct {
	Backlog, BacklogIDs int
	BesideFor           time.Duration
}

func (o *tenOptions) add() {
	flag.IntVar(&o.Backlog, "backlog", 100_000, "records of 10 kB that wait for the function in trouble")
	flag.IntVar(&o.BacklogIDs, "backlog-ids", 400, "ids that they are spread over")
	flag.DurationVar(&o.BesideFor, "beside-for", 30*time.Second, "how long its neighbours are measured before and during the trouble")
}

func (o *tenOptions) check() error {
	if o.Backlog < 1 || o.BacklogIDs < 1 || o.BesideFor <= 2*time.Second {
		return errors.New("--backlog and --backlog-ids must be at least 1, --beside-for above 2s")
	}
	return nil
}

// neighbourhood is ten functions: what is wrong with one of them, and how many workers there are.
type neighbourhood struct {
	trouble  string
	title    string
	settings string // of the endpoint in trouble
	workers  int
}

// untroubled is the control: what two halves of a run differ by when nothing happens.
const untroubled = "calm"

// troubles are what can be wrong with the tenth function. All but refusing are kinds of the program with the functions.
func troubles() []neighbourhood {
	return []neighbourhood{
		{trouble: untroubled, title: "has nothing to do"},
		{trouble: "slow", title: "takes 15 s a call"},
		{trouble: "hanging", title: "never answers"},
		{trouble: "throttled", title: "takes 20 calls of 1 s at once and answers 429 to others"},
		{trouble: "refusing", title: "refuses connections"},
		{trouble: "failing", title: "answers 500"},
		{trouble: "verbose", title: "answers up to 760 kB after 5 s, where 256 KiB are allowed", settings: `  transport:
    type: io.statefun.transports.v1/async
    payload_max_bytes: 262144
`},
	}
}

func (n neighbourhood) name() string {
	if n.workers == 1 {
		return tenPrefix + n.trouble
	}
	return fmt.Sprintf("%s%s-%d", tenPrefix, n.trouble, n.workers)
}

// backlog is how many records wait for the tenth.
func (n neighbourhood) backlog(o options) int {
	if n.trouble == untroubled {
		return 0
	}
	return o.Backlog
}

// neighbourhoods are all kinds of trouble, on one worker and on three.
func neighbourhoods() (all []neighbourhood) {
	for _, workers := range []int{1, disrupted} {
		for _, n := range troubles() {
			n.workers = workers
			all = append(all, n)
		}
	}
	return all
}

func tenNames() string {
	var names []string
	for _, n := range neighbourhoods() {
		names = append(names, n.name())
	}
	return strings.Join(names, ",")
}

// tens ask what nine functions notice when the tenth is in trouble.
func tens(o options) []scenario {
	var out []scenario
	for _, n := range neighbourhoods() {
		title := fmt.Sprintf("%s records/s over nine functions; the tenth %s; records of 10 kB that wait for it: %s; workers: %d",
			plot.Thousands(o.PressureRate), n.title, plot.Thousands(n.backlog(o)), n.workers)
		out = append(out, scenario{n.name(), title, true, tenView, func(ctx context.Context, l *lab, s system) (result, error) {
			return n.measure(ctx, l, s, o)
		}})
	}
	return out
}

// hidden is a backlog whose transaction is open: it is on the broker, and nobody sees it until it is revealed at once.
type hidden struct{ client *kgo.Client }

func (l *lab) hide(ctx context.Context, topic string, records, ids int) (*hidden, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(l.brokers), kgo.TransactionalID(topic), kgo.TransactionTimeout(10*time.Minute),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(2000))
	if err != nil {
		return nil, fmt.Errorf("open the client: %w", err)
	}
	h := &hidden{client}
	if err := client.BeginTransaction(); err != nil {
		return h, fmt.Errorf("begin the backlog: %w", err)
	}
	value := make([]byte, backlogValue)
	for n := 0; n < len(value); n += record.Size {
		copy(value[n:], record.New(uint64(n), time.Time{}))
	}
	var first firstError
	for seq := range records {
		client.Produce(ctx, &kgo.Record{Topic: topic, Key: []byte(record.ID(uint32(seq % ids))), Value: value}, first.promise)
	}
	if err := client.Flush(ctx); err != nil {
		return h, fmt.Errorf("write the backlog: %w", err)
	}
	return h, first.get()
}

func (h *hidden) reveal(ctx context.Context) error {
	if err := h.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("reveal the backlog: %w", err)
	}
	return nil
}

// tenModule has an endpoint and a topic for each function.
func (n neighbourhood) module(r *run, trouble string) string {
	var endpoints, topics strings.Builder
	add := func(function, url, settings, topic string) {
		endpoints.WriteString(strings.NewReplacer("FUNCTION", function, "SETTINGS", settings, "URL", url).Replace(endpointText))
		fmt.Fprintf(&topics, "    - topic: %s\n      valueType: bench/record\n      targets:\n        - %s\n", topic, function)
	}
	for i := range neighbours {
		function := "bench/neighbour" + strconv.Itoa(i)
		add(function, r.endpoint+"/"+strconv.Itoa(i), "", topicOf(r.in, i))
	}
	add("bench/trouble", trouble, n.settings, r.in+"-trouble")
	_, ingress, _ := strings.Cut(moduleText, "---\n")
	ingress = strings.Replace(ingress, "    - topic: IN\n      valueType: bench/record\n      targets:\n        - TARGET\n", topics.String(), 1)
	return endpoints.String() + strings.NewReplacer("BROKERS", r.lab.brokers, "APP", r.name, "PROPERTIES", "").Replace(ingress)
}

// tenFunctions is a running scenario: nine healthy functions, a tenth in trouble, and their workers.
type tenFunctions struct {
	*monitoredFleet
	tenth  *measured // the tenth function's server; nil if that function refuses connections
	meters string    // the URL at which that server reports its calls
	topics []string
}

func (s *tenFunctions) end() error {
	err := s.monitoredFleet.end()
	if s.tenth != nil {
		s.tenth.stop()
	}
	// A backlog is large; the next one wants the space.
	_, gone := s.lab.admin.DeleteTopics(context.Background(), s.topics...)
	return errors.Join(err, gone)
}

// ledger adds the tenth function's processor time to that of the other functions.
func (s *tenFunctions) ledger() (ledger, error) {
	l, err := s.monitoredFleet.ledger()
	if err != nil || s.tenth == nil {
		return l, err
	}
	u, err := s.tenth.usage()
	l.function += u.CPU
	return l, err
}

// start makes the topics and starts all functions and workers.
func (n neighbourhood) start(ctx context.Context, l *lab, s system, work *workload) (_ *tenFunctions, err error) {
	plan := fleetPlan{workers: n.workers, partitions: tenPartitions}
	in := fmt.Sprintf("bench-in-%s-%d", n.name(), l.runs)
	topics := []string{in + "-trouble", in + "-verbose"}
	for i := range neighbours {
		topics = append(topics, topicOf(in, i))
	}
	for _, topic := range topics {
		if err := l.createTopic(ctx, topic, plan.partitions); err != nil {
			return nil, err
		}
	}
	r, err := l.newRun(ctx, s, job{scenario: n.name(), in: in, work: work, partitions: plan.partitions})
	if err != nil {
		return nil, err
	}
	f := &fleet{run: r, fleetPlan: plan}
	server, address, err := n.tenth(r)
	if err != nil {
		return nil, errors.Join(err, f.end())
	}
	fail := func(err error) (*tenFunctions, error) {
		if server != nil {
			server.stop()
		}
		return nil, errors.Join(err, f.end())
	}
	f.module = filepath.Join(r.dir, "module.yaml")
	if err := os.WriteFile(f.module, []byte(n.module(r, "http://"+address+"/functions")+plan.application()), 0o644); err != nil {
		return fail(err)
	}
	if err := f.enlist(n.workers); err != nil {
		return fail(err)
	}
	if err := f.whole(ctx, 0); err != nil {
		return fail(err)
	}
	monitor, err := startMonitor(ctx, f)
	if err != nil {
		return fail(err)
	}
	return &tenFunctions{monitoredFleet: monitor, tenth: server, meters: "http://" + address + "/meter", topics: topics}, nil
}

// tenth starts the function in trouble. One that refuses connections is an address where nobody listens.
func (n neighbourhood) tenth(r *run) (*measured, string, error) {
	if n.trouble != "refusing" {
		return startServer(filepath.Join(r.dir, "trouble.log"), []string{r.lab.function, "--trouble", n.trouble, "--egress-topic", r.in + "-verbose"})
	}
	port, err := realkafka.FreePort()
	return nil, fmt.Sprint("127.0.0.1:", port), err
}

func (n neighbourhood) measure(ctx context.Context, l *lab, s system, o options) (res result, err error) {
	inputs := int((settling + 2*o.BesideFor).Seconds() * float64(o.PressureRate))
	work := newWorkload(inputs, min(o.IDs, inputs))
	work.topics, work.linger = neighbours, 5*time.Millisecond
	ten, err := n.start(ctx, l, s, work)
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, ten.end()) }()
	backlog, err := l.hide(ctx, ten.in+"-trouble", n.backlog(o), o.BacklogIDs)
	if backlog != nil {
		defer backlog.client.Close()
	}
	if err != nil {
		return res, err
	}
	syscall.Sync() // else the disk would be busy with the backlog while nothing is to happen
	produced := make(chan error, 1)
	go func() { produced <- work.producePaced(ctx, l.client, ten.in, 0, inputs, o.PressureRate) }()
	if err := rest(ctx, settling); err != nil {
		return res, err
	}
	before, err := ten.ledger()
	if err != nil {
		return res, err
	}
	if err := rest(ctx, o.BesideFor); err != nil {
		return res, err
	}
	between, err := ten.ledger()
	if err != nil {
		return res, err
	}
	if err := backlog.reveal(ctx); err != nil {
		return res, err
	}
	if err := <-produced; err != nil {
		return res, err
	}
	after, err := ten.ledger()
	if err != nil {
		return res, err
	}
	late := ten.await(ctx, "all outputs of the neighbours", ten.reader.reached(inputs), fleetPatience)
	return ten.judge(inputs, o, before, between, after, late)
}

// judge compares the two halves. late says that not all outputs came, which the checker counts.
func (s *tenFunctions) judge(inputs int, o options, before, between, after ledger, late error) (res result, err error) {
	var served struct{ Calls, Invocations int64 }
	if s.tenth != nil {
		if served.Calls, served.Invocations, err = readMeter(s.meters); err != nil {
			return res, err
		}
	}
	res = s.finish(inputs)
	s.phases(inputs, o.PressureRate, settling, settling+o.BesideFor, o.BesideFor)
	if late != nil && len(res.Problems) == 0 {
		res.Problems = append(res.Problems, late.Error())
	}
	var calm, trouble result
	half := int(o.BesideFor.Seconds() * float64(o.PressureRate))
	between.enter(&calm, before, half, 0)
	after.enter(&trouble, between, half, 0)
	res.Busy, res.Others = trouble.Busy, max(calm.Others, trouble.Others)
	res.CPUMicros, res.FunctionMicros, res.BrokerMicros = trouble.CPUMicros, trouble.FunctionMicros, trouble.BrokerMicros
	res.Workers = len(s.crew)
	res.Pressure.WorkerBefore, res.Pressure.BrokerBefore = calm.CPUMicros, calm.BrokerMicros
	res.Pressure.BusyBefore, res.Pressure.Calls, res.Pressure.Served = calm.Busy, served.Calls, served.Invocations
	return res, nil
}

var tenView = view{"p50 ms before/during\tp99 ms before/during\tlongest ms before/during\tMiB\tbudget MiB most\tcalls of the tenth\tits inputs\tworkers' CPU µs before/during\tbroker's\tfunctions'\tbusy % before/during\tothers %", func(_ table, r *result) string {
	p := r.Pressure
	if p == nil || p.Before == nil || p.During == nil {
		return ""
	}
	return fmt.Sprintf("%s/%s\t%s/%s\t%.0f/%.0f\t%.0f\t%.0f\t%d\t%d\t%.0f/%.0f\t%.0f/%.0f\t%.0f\t%.0f/%.0f\t%.0f", p.Before.p50(), p.During.p50(), p.Before.p99(), p.During.p99(),
		p.Before.Max, p.During.Max, r.PeakRSSMiB, p.most(func(s moment) float64 { return s.Held }), p.Calls, p.Served,
		p.WorkerBefore, r.CPUMicros, p.BrokerBefore, r.BrokerMicros, r.FunctionMicros, p.BusyBefore*100, r.Busy*100, r.Others*100)
}}

// unmovedNeighbours is how far the 99th percentile of the others may rise: by less than a fifth.
const unmovedNeighbours = 1.2

func (t table) tenGoals(add func(scenario, name, unit string, want, got float64, atLeast bool)) {
	for _, n := range neighbourhoods() {
		if r := t.find(n.name(), "worker"); r != nil && r.Pressure != nil && r.Pressure.Before != nil && r.Pressure.During != nil {
			add(n.name(), n.name()+": p99 of the other nine", "× before", unmovedNeighbours, r.Pressure.During.P99/r.Pressure.Before.P99, false)
		}
	}
}

// tenGroups are the bars of the neighbours' latency before and during each trouble.
func (r *report) tenGroups() []plot.Group {
	var out []plot.Group
	for _, n := range neighbourhoods() {
		g := plot.Group{Name: fmt.Sprintf("the tenth %s; workers: %d", n.title, n.workers)}
		for _, row := range r.Results {
			if p := row.Pressure; row.Scenario == n.name() && p != nil && p.Before != nil && p.During != nil {
				g.Bars = append(g.Bars, plot.Bar{Label: row.Title + ", before", Color: 0, Value: p.Before.P99},
					plot.Bar{Label: "during", Color: 3, Value: p.During.P99, Note: fmt.Sprintf("%.2f ×", p.During.P99/p.Before.P99)})
			}
		}
		if len(g.Bars) > 0 {
			out = append(out, g)
		}
	}
	return out
}
