package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/timed"
)

// plan is all that is drawn from the seed of a run before it begins.
type plan struct {
	Seed     uint64         `json:"seed"`
	Workers  int            `json:"workers"`
	Standbys int            `json:"standbyReplicas"`
	Faults   []plannedFault `json:"faults"`
	Fleet    string         `json:"fleet"`
	// Service lets functions ask an HTTP service about some of their entries.
	Service bool `json:"service"`
	// Web lets web clients send messages to functions.
	Web bool `json:"webClients"`
	// Workflows lets a saga in Python run beside the load, and deploys a second version of it.
	Workflows bool `json:"workflows"`
	// Maps adds random operations on maps to the load.
	Maps bool `json:"maps"`
	// NoMarkers hides WriteTxnMarkers from the workers, which then get a missing marker only by an empty transaction.
	NoMarkers bool `json:"noWriteTxnMarkers"`
	// Transfers lets the run end with moves of all states, in each way that an operator has.
	Transfers bool `json:"transfers"`
}

// The kinds of workers that a run has: the command, or programs on package embedded. Which of them it is follows from the seed
// too, unless it is said.
const (
	fleetCommand  = "command"
	fleetEmbedded = "embedded"
	fleetBoth     = "both" // as the seed says
)

func (p plan) embedded() bool { return p.Fleet == fleetEmbedded }

// has tells whether the plan has a kind of fault.
func (p plan) has(kind string) bool {
	return slices.ContainsFunc(p.Faults, func(f plannedFault) bool { return f.Kind == kind })
}

// cuts tells whether ingress topics lose records.
func (p plan) cuts() bool { return p.has(kindCut) }

// properties returns the workers' Kafka properties, each as a line of YAML.
func (p plan) properties() []string {
	session := sessionTimeout
	if p.has(kindSlowCluster) {
		session = 20 * time.Second // heartbeats are slow too
	}
	all := []string{fmt.Sprintf("session.timeout.ms: %d", session.Milliseconds())}
	if p.has(kindFollower) {
		all = append(all, "client.rack: "+rackOf(nearBroker))
	}
	return all
}

// plannedFault is one fault of a plan.
type plannedFault struct {
	Kind string `json:"kind"`
	// AfterMs is when it begins, from the start of the load.
	AfterMs int64 `json:"afterMs"`
	// Draw seeds whatever else is random about it: which worker, how long.
	Draw uint64 `json:"draw"`
}

func (f plannedFault) after() time.Duration { return time.Duration(f.AfterMs) * time.Millisecond }

func (f plannedFault) isolated() bool {
	return includes(isolatedFaults, f.Kind) || includes(namedFaults, f.Kind)
}

// afterLoad reports whether the fault falls when the load is done, whatever its time.
func (f plannedFault) afterLoad() bool { return f.Kind == kindDeleted || f.isolated() }

const fewestFaults, mostFaults = 2, 4

// transfersOneIn is in how many runs one moves all states: that takes longer than the load.
const transfersOneIn = 4

// draw makes the plan of a run on so many brokers.
func draw(seed uint64, kinds []fault, load time.Duration, brokers int) plan {
	random := rand.New(rand.NewPCG(seed, 0xc4a05))
	p := plan{Seed: seed, Workers: 1 + random.IntN(3), Standbys: random.IntN(2), Fleet: fleetCommand, Transfers: seed%transfersOneIn == 0}
	// By a draw of its own: neither kind of worker is to have every second kind of fault.
	if rand.New(rand.NewPCG(seed, 0xf1ee7)).IntN(2) == 0 {
		p.Fleet = fleetEmbedded
	}
	both := rand.New(rand.NewPCG(seed, 0x724)) // by which the short runs of the tests have all four combinations
	p.Service, p.Web = both.IntN(2) == 0, both.IntN(2) == 0
	p.NoMarkers = (seed+seed/8)%2 == 1 // not by the seed's parity, or each of the eight long faults would always have the same
	named := len(kinds) < len(catalogue)
	kinds = fitting(kinds, brokers)
	if short := among(kinds, shortFaults); len(short) > 0 {
		p.drawFaults(random, short, load, brokers)
	}
	if long := among(kinds, longFaults); len(long) > 0 {
		p.drawLong(random, needing(long, brokers), load, brokers)
	}
	isolated := among(kinds, isolatedFaults)
	if named {
		isolated = append(isolated, among(kinds, namedFaults)...)
	}
	if len(isolated) > 0 {
		p.drawIsolated(random, isolated, load, brokers, named)
	}
	slices.SortFunc(p.Faults, byTime)
	return p
}

// among returns the kinds that belong to a group.
func among(kinds, group []fault) []fault {
	return slices.DeleteFunc(slices.Clone(kinds), func(f fault) bool { return !includes(group, f.name) })
}

func includes(group []fault, name string) bool {
	return slices.ContainsFunc(group, func(f fault) bool { return f.name == name })
}

// drawIsolated adds an isolated fault. Neighbouring seeds take the kinds in turn: each kind falls on every
// fourth run on several brokers, and on every twelfth on one. The runs with transfers are long already,
// and get none. If the kinds were named by --faults, every run gets one.
func (p *plan) drawIsolated(random *rand.Rand, kinds []fault, load time.Duration, brokers int, named bool) {
	period := uint64(transfersOneIn)
	if named {
		period = uint64(len(kinds))
	} else if brokers == 1 {
		period *= 3
	}
	if turn := (p.Seed - 1) % period; turn < uint64(len(kinds)) {
		p.Faults = append(p.Faults, plannedFault{Kind: kinds[turn].name, AfterMs: load.Milliseconds(), Draw: random.Uint64()})
	}
}

// needing are the kinds that need so many brokers, or all if none does.
func needing(kinds []fault, brokers int) []fault {
	if special := slices.DeleteFunc(slices.Clone(kinds), func(f fault) bool { return f.brokers < brokers }); len(special) > 0 {
		return special
	}
	return kinds
}

// pairingSeeds is after how many seeds the turn of the long faults skips one. Otherwise each would always meet the same first fault.
const pairingSeeds = 10_000

// drawLong replaces the last fault that was drawn by a long one: in every run on several brokers, and in half of the runs on one. Neighbouring
// seeds take the kinds in turn. The fault begins early, so that it meets the full load.
func (p *plan) drawLong(random *rand.Rand, kinds []fault, load time.Duration, brokers int) {
	n := uint64(len(kinds))
	if brokers == 1 && len(p.Faults) > 0 && p.Seed/n%2 == 1 {
		return
	}
	k := kinds[(p.Seed+p.Seed/pairingSeeds)%n]
	p.Workers = max(p.Workers, k.workers)
	p.Faults = append(p.Faults[:max(len(p.Faults)-1, 0)], plannedFault{Kind: k.name, AfterMs: load.Milliseconds() / 10, Draw: random.Uint64()})
}

// drawFaults draws two to four faults. The first kind follows from the seed's place among its neighbours, so that as many runs as there are
// kinds have each of them at least once. On several brokers it is one that needs them, and half of the others are too.
func (p *plan) drawFaults(random *rand.Rand, kinds []fault, load time.Duration, brokers int) {
	special := needing(kinds, brokers)
	for i := range fewestFaults + random.IntN(mostFaults-fewestFaults+1) {
		k := special[p.Seed%uint64(len(special))]
		switch {
		case i > 0 && brokers > 1 && random.IntN(2) == 0:
			k = special[random.IntN(len(special))]
		case i > 0:
			k = kinds[random.IntN(len(kinds))]
		}
		p.Workers = max(p.Workers, k.workers)
		after := load/10 + time.Duration(random.Int64N(int64(load*7/10)))
		p.Faults = append(p.Faults, plannedFault{Kind: k.name, AfterMs: after.Milliseconds(), Draw: random.Uint64()})
	}
}

func byTime(a, b plannedFault) int { return int(a.AfterMs - b.AfterMs) }

// addWorkflows gives the plan workflows, enough workers, and a kill of the process that runs the workflows.
func (p *plan) addWorkflows(load time.Duration) {
	random := rand.New(rand.NewPCG(p.Seed, 0x3f10))
	p.Workflows, p.Workers = true, max(p.Workers, tripWorkers)
	p.Faults = append(p.Faults, plannedFault{Kind: "fn-kill", AfterMs: 1 + random.Int64N(load.Milliseconds()*8/10), Draw: random.Uint64()})
	slices.SortFunc(p.Faults, byTime)
}

// fitting are the kinds that can fall on so many brokers.
func fitting(kinds []fault, brokers int) []fault {
	return slices.DeleteFunc(slices.Clone(kinds), func(f fault) bool { return f.brokers > brokers })
}

func (p plan) String() string {
	var parts []string
	for _, f := range p.Faults {
		when := fmt.Sprintf("%.1fs", f.after().Seconds())
		if f.afterLoad() {
			when = "end"
		}
		parts = append(parts, f.Kind+"@"+when)
	}
	workers := fmt.Sprintf("%d workers", p.Workers)
	if p.embedded() {
		workers = fmt.Sprintf("%d embedded workers", p.Workers)
	}
	if p.Standbys > 0 {
		workers += " with a standby"
	}
	if p.Service {
		workers += " with a service"
	}
	if p.Web {
		workers += " with web clients"
	}
	if p.Workflows {
		workers += " with workflows"
	}
	if p.NoMarkers {
		workers += " without WriteTxnMarkers"
	}
	if p.Transfers {
		parts = append(parts, "transfers of all states")
	}
	return workers + ", " + strings.Join(parts, ", ")
}

// fault is a kind of fault.
type fault struct {
	name, text string
	workers    int // how many there must be at least
	do         func(*hazard)
	brokers    int // how many there must be at least; 0 means any
}

// catalogue are all kinds of faults.
var catalogue = slices.Concat(shortFaults, longFaults, isolatedFaults, namedFaults)

// namedFaults are isolated faults that need other settings of workers or brokers. So they fall only
// if --faults names them, and --all gives each a run of its own.
var namedFaults = []fault{
	{kindFollower, "the follower from which workers read by client.rack falls out of sync; commits and timers must go on", 1, followerBehind, 3},
	{kindSlowCluster, "every broker takes about 1.3 s longer for each request; commits and timers may slow down only in proportion", 1, slowCluster, 0},
}

// isolatedFaults fall under a light load when the other faults are over, so that nothing else can explain
// a wait or a problem in status. A run has at most one of them.
var isolatedFaults = []fault{
	{"broker-silent", "a broker that leads nothing stays in the cluster and answers no client; commits and timers must go on", 1, silentBroker, 3},
	{"broker-slow", "a leader takes up to 1.2 s longer for each request; commits and timers may slow down only in proportion", 1, slowBroker, 0},
	{"leader-silent", "a leader or coordinator stays in the cluster and answers no client; status --check must fail", 1, silentLeader, 0},
}

// longFaults have several steps, and take up to a minute. A run has at most one of them.
var longFaults = []fault{
	{"late-requests", "requests of a worker arrive after it has repeated them and gone on", 1, lateRequests, 0},
	{"rights-revoked", "take away the rights to own topics, group, transactional ids, ingress and egress, one after the other", 1, rightsRevoked, 0},
	{kindDeleted, "when the load is done, delete the changelog, the mailbox or both, and go on from the workers' disks", 1, topicsDeleted, 0},
	{"leaderless-egress", "the egress has no leader for 5 s and for 20 s while a transaction ends; each time a kill -9 follows", 1, leaderless("out", "events", "dead-letter", "admin-audit"), 3},
	{"leaderless-changelog", "as leaderless-egress, for the changelog", 1, leaderless("changelog"), 3},
	{"broker-stale", "cut a broker off from the controller only, and restart the workers through it", 1, staleBroker, 3},
	{"coordinator-away", "transactions have no coordinator for 20 s, and a worker starts meanwhile", 1, coordinatorAway, 3},
	{"leaderless-mailbox", "as leaderless-egress, for the mailbox", 1, leaderless("mailbox"), 3},
	{"leaderless-offsets", "as leaderless-egress, for the group's offsets", 1, leaderless(offsetsTopic), 3},
	{"leaderless-ingress", "as leaderless-egress, for ingress topics", 1, leaderless("in", "wide", "side", timed.Payments, timed.Narrow), 3},
	{"below-min-isr", "SIGSTOP two brokers, so that nothing can be written, and then move the coordinators", 1, belowMinISR, 3},
}

// shortFaults may fall on one run in any number.
var shortFaults = []fault{
	{"kill", "kill -9 a worker and start it again", 1, kill, 0},
	{"kill-twice", "kill -9 a worker, and again while it starts", 1, killTwice, 0},
	{"kill-each", "kill -9 every worker, one after the other, and start it again after its session", 2, killEach, 0},
	{"kill-takeover", "kill -9 or stop a worker, and kill -9 another that is taking its partitions over", 2, killTakeover, 0},
	{"stall", "SIGSTOP a worker past its session time-out, then SIGCONT", 1, stall, 0},
	{"rolling", "stop and start every worker, one after the other", 2, rolling, 0},
	{"scale", "start workers up to 4, then go down to 2", 1, scale, 0},
	{"wipe", "kill -9 a worker, delete its disk, start it again", 1, wipe, 0},
	{"topics-lost", "kill -9 all workers, lose the application's own topics, and go on from a backup", 1, topicsLost, 0},
	{"old-disk", "put a worker's disk back from an older copy", 1, oldDisk, 0},
	{"disk-full", "let a worker run, or start, on a disk that is full", 2, diskFull, 0},
	{"same-id", "start a second worker with the same --worker-id", 1, sameID, 0},
	{"copied-disk", "start a second worker on a copy of a worker's disk", 1, copiedDisk, 0},
	{"peer-refuse", "let a worker that lives refuse the connections of the others, which take it for dead", 2, peerRefuse, 0},
	{"peer-cut", "the others do not reach a worker, or get no answers, or it does not get theirs", 2, peerCut, 0},
	{"fn-kill", "kill -9 the function process", 1, functionKill, 0},
	{"fn-slow", "functions take up to 1.5 s longer", 1, functionSlow, 0},
	{"fn-hang", "functions do not answer", 1, functionHang, 0},
	{"fn-twice", "functions carry calls out and answer too late or not at all, so that they answer twice", 1, functionTwice, 0},
	{"fn-picks", "functions refuse the calls of half of the ids with 429", 1, functionPicks, 0},
	{"fn-waits", "functions take 100 ms longer for each input", 1, functionWaits, 0},
	{"fn-busy", "functions refuse more than 4 calls at once with 429, and say when to come again or not", 1, functionBusy, 0},
	{"fn-large", "functions give answers to more than 2 inputs that are too large", 1, functionLarge, 0},
	{"broker-kill", "kill -9 a broker and start it again", 1, brokerKill, 0},
	{"broker-restart", "stop a broker cleanly and start it again", 1, brokerRestart, 0},
	{"net-down", "no worker reaches a broker, up to 30 s; connections break, or bytes vanish, both ways or one", 1, netDown, 0},
	{"net-cut", "one worker reaches no broker, past its session time-out", 1, netCut, 0},
	{"net-break", "all connections break, several times", 1, netBreak, 0},
	{"leader-kill", "kill -9 the broker that leads a partition of the application, and start it again", 1, leaderKill, 3},
	{"coordinator-kill", "kill -9 the broker that has the group or transactions, and start it again", 1, coordinatorKill, 3},
	{"broker-stall", "SIGSTOP a broker, mostly until it has lost what it led, then SIGCONT", 1, brokerStall, 3},
	{"broker-rolling", "stop and start every broker, one after the other", 1, brokerRolling, 3},
	{"leaders-elect", "let other brokers lead half of all partitions, several times, by preferred-leader elections", 1, leadersElect, 3},
	{"leaders-reassign", "take half of all partitions from the brokers that lead them, and give them back", 1, leadersReassign, 3},
	{"net-part", "one worker does not reach one of the brokers", 1, partWay, 3},
	{kindCut, "let a broker lead ingress topics that lacks acknowledged records of them: an unclean election", 1, logCut, 3},
}

// chooseFaults are the kinds of a comma separated list, or all.
func chooseFaults(list string) ([]fault, error) {
	if list == "" {
		return catalogue, nil
	}
	var chosen []fault
	for _, name := range strings.Split(list, ",") {
		at := slices.IndexFunc(catalogue, func(f fault) bool { return f.name == strings.TrimSpace(name) })
		if at < 0 {
			return nil, fmt.Errorf("--faults: no fault is called %q; --list shows them", name)
		}
		chosen = append(chosen, catalogue[at])
	}
	return chosen, nil
}
