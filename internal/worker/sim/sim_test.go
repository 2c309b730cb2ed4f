package sim

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/mapops"
	"github.com/statefun-kafka/statefun-kafka/test/harness/programs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/timed"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// The simulation runs one to four real workers on brokers in the process, lets faults fall on every step of a
// transaction and of the membership, kills and stalls workers, with their disks kept, cut short, lost or put back from
// an older copy, adds and stops some, and holds what read_committed readers, the changelog and the stores have at the
// end against what the records asked for. A seed decides the load, the faults and the shape of the group; goroutines and clocks remain, so a seed repeats a run only in kind.
//
// Some worlds have more: a module that changes, schedules, deadlines and windows, maps, a sink, a topic that the programs fill themselves, an egress or an
// ingress on another cluster. What goes to a sink or there may come again, under the same id, and is otherwise held against the committed egress records.
var (
	simSeed  = flag.Uint64("sim.seed", 0, "run this seed only")
	simFirst = flag.Uint64("sim.first", 1, "first seed")
	simFault = flag.String("sim.fault", "", "only faults whose name contains this")
	simRuns  = flag.Uint64("sim.runs", 12, "number of seeds")
)

// TestSimulation makes runs side by side. The first bad one ends it.
func TestSimulation(t *testing.T) {
	t.Parallel()
	first, n := *simFirst, *simRuns
	if *simSeed != 0 {
		first, n = *simSeed, 1
	}
	total := simTotal{faults: map[string]int{}, tally: map[string]int{}}
	var bad atomic.Pointer[sim]
	t.Cleanup(func() {
		if s := bad.Load(); s != nil { // behind thousands of lines of logs and records, where the end of the output shows it
			t.Logf("seed %d has failed (%s):\n%s", s.seed, s.shape, s.t.summary())
		} else {
			total.log(t, first, n)
		}
	})
	for seed := first; seed < first+n; seed++ {
		virtual.Subtest(t, fmt.Sprint("seed=", seed), func(t *testing.T) {
			if bad.Load() != nil {
				return
			}
			began, s := time.Now(), newSim(t, seed)
			defer func() {
				if t.Failed() {
					bad.CompareAndSwap(nil, s)
				}
			}()
			s.run()
			total.add(s)
			t.Logf("%s, %v on its clock", s.summary(), time.Since(began).Round(time.Second))
		})
	}
}

// simTotal is what all runs have done.
type simTotal struct {
	mu             sync.Mutex
	runs, messages int
	faults, tally  map[string]int
}

func (all *simTotal) add(s *sim) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.runs++
	all.messages += len(s.want)
	for f, count := range s.faults {
		all.faults[f] += count
	}
	s.tally["deletions of records that are done"] += int(s.deletions.Load())
	s.tally["workers taken for gone"] += int(s.board.removed.Load())
	s.tally["workers taken for gone that lived"] += int(s.board.alive.Load())
	for what, count := range s.tally {
		all.tally[what] += count
	}
}

func (all *simTotal) log(t *testing.T, first, n uint64) {
	total := 0
	for _, f := range slices.Sorted(maps.Keys(all.faults)) {
		t.Logf("%-50s %d", f, all.faults[f])
		total += all.faults[f]
	}
	for _, what := range slices.Sorted(maps.Keys(all.tally)) {
		t.Logf("%-50s %d", what, all.tally[what])
	}
	t.Logf("%d runs, seeds %d to %d: %d inputs checked, %d faults of %d kinds", all.runs, first, first+n-1, all.messages, total, len(all.faults))
}

const (
	simPartitions = 3
	simUnaligned  = 2 // partitions of the second ingress topic
	simAddresses  = 9
	simBrokers    = 3
	simSession    = time.Second
	// simTransaction is how long the brokers leave a silent transaction open.
	simTransaction = 2 * time.Second
	// simSettle is how long nothing may come of what is left when the faults are over. The longest wait by design is that of a web client
	// which asks three workers that are not the owner, twice, for 2 s each.
	simSettle = 20 * time.Second
)

// sim is one run.
type sim struct {
	*lab.World
	t       *findings
	seed    uint64
	shape   shape
	rng     *rand.Rand
	cluster *kfake.Cluster
	admin   *kadm.Client
	want    map[string]int // message id → address that must process it once
	sent    []ingressRecord
	// committed are what the egress has of each message, by its id.
	committed map[string]string
	faults    map[string]int
	tally     map[string]int // of what a run was about, beside messages and faults
	pending   []armed        // faults that may not have happened yet
	log       *lab.LogBuffer
	mood      atomic.Int64 // of the functions
	manual    *kgo.Client
	loaded    int    // records produced
	named     int    // names given
	doing     string // the fault that is being done
	missed    bool   // its moment did not come
	poked     time.Time

	starts      int  // of processes
	unrecording bool // one of them did not record its calls

	processes []*process
	board     *board         // between them
	sink      *sink          // nil: there is none
	far       *elsewhere     // nil: there is none
	bank      *simBank       // nil: there is none
	web       *simWeb        // with the bank
	schedules *simSchedules  // nil: there are none
	timed     *simTimed      // nil: there are no deadlines and windows
	maps      *simMaps       // nil: there are none
	programs  programs.Group // with backlogOrder: time
	appends   appends
	operator  operator
	text      string // of the module at the start
	files     moduleFiles
	deletions atomic.Int64 // of records that are done
}

type ingressRecord struct {
	topic     string
	partition int32
	offset    int64
	address   int
	id        string
}

func newSim(t *testing.T, seed uint64) *sim {
	rng := rand.New(rand.NewPCG(seed, 7))
	shape := shapeOf(seed)
	options := []kfake.Opt{
		kfake.NumBrokers(simBrokers), kfake.SeedTopics(simPartitions, "in", "out", answers), kfake.SeedTopics(simUnaligned, "in2"),
		kfake.GroupMinSessionTimeout(100 * time.Millisecond),
		kfake.BrokerConfigs(map[string]string{"log.cleaner.backoff.ms": "315360000000", "group.initial.rebalance.delay.ms": "0"}),
	}
	if shape.live {
		options = append(options, kfake.SeedTopics(simPartitions, later))
	}
	if shape.ordered {
		options = append(options, kfake.SeedTopics(simPartitions, lab.TimelineTopics...), kfake.SeedTopics(simUnaligned, programs.Topics("")...))
	}
	if shape.timed {
		for topic, partitions := range timed.Topics("", simPartitions) {
			options = append(options, kfake.SeedTopics(partitions, topic))
		}
	}
	if shape.maps {
		for topic, partitions := range mapops.Topics("", simPartitions) {
			options = append(options, kfake.SeedTopics(partitions, topic))
		}
	}
	if versions := shape.versions(); versions != nil {
		options = append(options, kfake.MaxVersions(versions))
	}
	cluster, err := virtual.NewCluster(options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	broker.WantNoMetrics(cluster)
	s := &sim{
		t:    &findings{T: t},
		seed: seed, shape: shape, rng: rng, cluster: cluster, want: map[string]int{}, faults: map[string]int{}, tally: map[string]int{}, log: &lab.LogBuffer{},
		board:   &board{sockets: map[string]*socket{}},
		appends: appends{unsure: map[string]int{}}, operator: operator{notes: map[int][]string{}, paused: map[int][]bool{}},
	}
	s.limitTime(simLimit, abortTests)
	for a := range simAddresses {
		s.operator.notes[a], s.operator.paused[a] = []string{""}, []bool{false}
	}
	s.outfit(t)
	s.admin = kadm.NewClient(s.Client)
	s.shortRebalances()
	if shape.redpanda {
		s.likeRedpanda()
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("seed %d, %s: the workers said:\n%s", seed, shape, s.log.Tail(400))
			s.dump("out")
			s.dump("app-changelog")
			s.dump("app-mailbox")
		}
	})
	return s
}

// outfit gives the application what is not on its own brokers.
func (s *sim) outfit(t *testing.T) {
	s.World = &lab.World{T: t}
	address := ""
	if s.shape.far || s.shape.away {
		s.far = newElsewhere(s)
		address = s.far.address()
	}
	s.text = s.shape.module(address)
	if s.shape.bank {
		s.bank, s.web = newSimBank(s), newSimWeb(s)
		s.text += s.bank.module() + webIngress
	}
	if s.shape.ticks {
		s.schedules = newSimSchedules(s)
		s.text += s.schedules.module()
	}
	if s.shape.timed {
		s.timed = newSimTimed(s)
		s.text = s.timed.addTo(s.text)
	}
	if s.shape.maps {
		s.maps = newSimMaps(s)
		s.text += simMapsModule
	}
	if s.shape.ordered {
		s.text = strings.Replace(s.text, "  id: app\n", "  id: app\n"+lab.ByTime, 1) + lab.TimelineModule
		s.programs = programs.NewGroup(s.seed/3, 3)
		s.text += moduleOfPrograms(s.programs)
	}
	s.World = lab.NewWorldAt(t, s.text, s.cluster.ListenAddrs()...)
	if s.shape.live {
		s.files = moduleFiles{rng: rand.New(rand.NewPCG(s.seed, 8)), call: time.Second}
		s.files.write(s)
	}
	if s.shape.sink {
		s.sink = &sink{arrivals: newArrivals(s, "the sink")}
		s.World.Module.Sinks = []module.Sink{{ID: lab.TestSink}}
	}
	if s.shape.own {
		own := lab.OfProgram(t, simPartitions, s.Brokers)
		s.World.Module.Ingresses = append(s.World.Module.Ingresses, own.Ingresses...)
		s.watchDeletions()
		s.tellEnds()
	}
}

func (s *sim) count(fault string) { s.faults[fault]++ }

// armed is a fault of the brokers that comes with the next request that fits.
type armed struct {
	name   string
	handle *kfake.FaultHandle
}

func (s *sim) arm(f kfake.Fault) { s.pending = append(s.pending, armed{s.doing, s.cluster.Fault(f)}) }

// disarm takes back the faults that have not happened, and does not count them.
func (s *sim) disarm() {
	for _, f := range s.pending {
		f.handle.Remove()
		if f.handle.Hits() > 0 {
			s.count(f.name)
		}
	}
}

// summary is one line on a run that is over.
func (s *sim) summary() string {
	n := 0
	for _, count := range s.faults {
		n += count
	}
	return fmt.Sprintf("seed %d: %s: %d records, %d inputs, %d faults", s.seed, s.shape, len(s.sent), len(s.want), n)
}

func (s *sim) run() {
	if s.shape.ordered {
		s.writePrograms()
	}
	for range s.shape.workers {
		s.add()
	}
	var line *lab.Timeline
	if s.shape.ordered {
		line = s.beginTimeline()
	}
	for step := range s.shape.steps {
		if s.schedules != nil {
			s.schedules.strike(s, step)
		}
		s.loadStep()
		s.fault(s.processes[s.rng.IntN(len(s.processes))])
		if s.shape.own && s.rng.IntN(2) == 0 {
			s.trim()
		}
		s.change(step)
		s.disturbRecording(step)
		if s.shape.live {
			s.revise(step)
		}
		if s.shape.operator {
			s.operate()
			s.treatPoisons()
		}
		time.Sleep(time.Duration(s.rng.IntN(s.shape.pause)) * time.Millisecond) // the pace of the load; nothing waits for it
		s.supervise()
	}
	s.disarm()
	for _, p := range s.processes {
		p.network.Heal()
	}
	if s.far != nil {
		s.far.come()
	}
	if s.shape.live {
		s.reloadAll()
	}
	if s.shape.operator {
		s.resumeAll()
		s.treatAll()
	}
	s.settle()
	if s.timed != nil && !s.t.Failed() {
		s.timed.stallInCalm(s)
		if s.shape.outages {
			s.outages()
		}
		s.settle()
		s.timed.awaitIgnored(s)
	}
	if line != nil {
		s.checkTimeline(line)
		s.checkPrograms()
	}
	s.awaitNotices()
	s.stopAll()
	s.checkRows()
	if s.shape.rebuilt && !s.t.Failed() {
		s.again()
	}
}

func (s *sim) stopAll() {
	if s.maps != nil {
		s.maps.awaitSweep()
	}
	for _, p := range s.processes {
		p.stop()
	}
}

// again goes on with one new worker after every disk was lost: each address must have the state that it had.
func (s *sim) again() {
	s.processes = nil
	s.add()
	for a := range simAddresses {
		s.loadOne(a)
	}
	s.settle()
	s.awaitNotices()
	s.stopAll()
	s.checkRows()
}

// loadStep gives each part of the world its work for one step.
func (s *sim) loadStep() {
	s.load(2 + s.rng.IntN(8))
	if s.web != nil {
		s.web.load(2)
	}
	if s.timed != nil {
		s.timed.Begin(s.t.Context())
	}
	if s.maps != nil {
		s.maps.produce(s.maps.Burst())
	}
}

// load produces records of random addresses.
func (s *sim) load(n int) {
	for range n {
		s.loadOne(s.rng.IntN(simAddresses))
	}
}

// loadOne produces a record of an address: in the topic that is aligned with the application or in the other one, and
// now and then to another partition than its key's, as a producer with a partitioner of its own does.
func (s *sim) loadOne(a int) {
	if s.shape.own && s.rng.IntN(3) == 0 {
		s.loadOwn(s.processes[s.rng.IntN(len(s.processes))], a)
		return
	}
	id := fmt.Sprintf("r%d", s.loaded)
	s.loaded++
	topic, partitions := "in", int32(simPartitions)
	if s.rng.IntN(4) == 0 {
		topic, partitions = "in2", simUnaligned
	}
	if s.shape.live && s.files.rng.IntN(4) == 0 {
		topic, partitions = later, simPartitions
	}
	p := router.Partition(address(a), partitions)
	if s.rng.IntN(5) == 0 {
		p = int32(s.rng.IntN(int(partitions)))
	}
	client, name := s.producer(), topic
	if s.shape.away && topic == "in" && s.rng.IntN(3) == 0 {
		client, name = s.far.client, "in elsewhere"
	}
	r := &kgo.Record{Topic: topic, Partition: p, Key: []byte(address(a)), Value: []byte(id)}
	if err := client.ProduceSync(context.Background(), r).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
	s.sent = append(s.sent, ingressRecord{name, r.Partition, r.Offset, a, id})
	s.expect(id, a)
}

func (s *sim) producer() *kgo.Client {
	if s.manual == nil {
		s.manual = lab.ManualProducer(s.t.T, s.Brokers)
	}
	return s.manual
}

func (s *sim) expect(id string, address int) {
	s.want[id] = address
	for _, c := range children(id, address) {
		if c.kind != cancelled {
			s.expect(c.id, c.to)
		}
	}
}
