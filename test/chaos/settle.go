package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/chaos/audit"
	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
	"github.com/statefun-kafka/statefun-kafka/test/harness/mapops"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/timed"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	// hangLimit is how long nothing may come while something is due, once all faults are repaired. The longest waits by
	// design are a parked address and a transaction that nobody but the broker's time-out ends.
	hangLimit = wait.Patience
	// silence is how long the end is watched for what must not come.
	silence = time.Second
	// lateSlack is how long after its time a delayed message may come.
	lateSlack = 500 * time.Millisecond
)

// figures count what a run proved.
type figures struct {
	Inputs     int `json:"inputs"`
	Addresses  int `json:"addresses"`
	Orders     int `json:"ordersCompared"`
	Cancelled  int `json:"cancelledHeld"`
	Undecided  int `json:"cancelledUndecided"`
	Rows       int `json:"changelogRows"`
	States     int `json:"statesCompared"`
	Stores     int `json:"storedPartitions"`
	Stored     int `json:"storedRows"`
	Restored   int `json:"restoredRows"`
	Level      int `json:"partitionsLevelOnDisk"`
	Moved      int `json:"leadersMoved"`
	Internal   int `json:"internalLeadersMoved"`
	Commits    int `json:"commitMarkersLeftOut"`
	Aborts     int `json:"abortMarkersLeftOut"`
	Kills      int `json:"kills"`
	Removed    int `json:"workersRemoved"`
	Mistaken   int `json:"liveWorkersRemoved"`
	Shared     int `json:"functionProcessesOfSharedCalls"`
	Appended   int `json:"appended"`
	Refused    int `json:"appendsRefused"`
	Doubtful   int `json:"appendsUnknown"`
	Changes    int `json:"changes"`
	Open       int `json:"changesUnknown"`
	Denied     int `json:"changesRefused"`
	Replayed   int `json:"lettersReplayed"`
	Dropped    int `json:"lettersDropped"`
	Delivered  int `json:"sinkDeliveries"`
	Again      int `json:"sinkDeliveriesAgain"`
	Asked      int `json:"requestsAnswered"`
	AskedAgain int `json:"requestsAgain"`
	Web        int `json:"webRequests"`
	WebAgain   int `json:"webAnswersAgain"`
	WebRefused int `json:"webRequestsRefused"`
	CutOff     int `json:"recordsCutOff"`
	Carried    int `json:"statesTransferred"`
	Trips      int `json:"workflowRuns"`
	OldTickets int `json:"ticketsOfFirstVersion"`
	NewTickets int `json:"ticketsOfSecondVersion"`
	Charges    int `json:"charges"`
	Refunds    int `json:"refunds"`
	BankAgain  int `json:"bankRequestsAgain"`
	Misfits    int `json:"misfits"`
	Steps      int `json:"steps"`
	Replaced   int `json:"stepResultsReplaced"`
	StepFails  int `json:"stepAttemptsFailed"`
	Listed     int `json:"runsListed"`
	Pages      int `json:"journalPages"`
	InTime     int `json:"deadlinesInTime"`
	TooLate    int `json:"deadlinesUndecided"`
	Unpaid     int `json:"deadlinesUnpaid"`
	Punctual   int `json:"approvalsInTime"`
	Operations int `json:"mapOperations"`
	MapEntries int `json:"mapEntries"`
	Probes     int `json:"probes"`
	Alarms     int `json:"statusChecksFailed"`
	Healthy    int `json:"statusChecksPassed"`
}

// short is for a line of progress.
func (f *figures) short() string {
	text := fmt.Sprintf("%d inputs, %d changes, %d deadlines and windows", f.Inputs, f.Changes, f.InTime)
	if f.Operations > 0 {
		text += fmt.Sprintf(", %d operations on maps", f.Operations)
	}
	if f.Appended > 0 {
		text += fmt.Sprintf(", %d appends, %d deliveries", f.Appended, f.Delivered)
	}
	if f.Asked > 0 {
		text += fmt.Sprintf(", %d requests to a service", f.Asked)
	}
	if f.Web > 0 {
		text += fmt.Sprintf(", %d of web clients", f.Web)
	}
	if f.Commits+f.Aborts > 0 {
		text += fmt.Sprintf(", %d commit and %d abort markers left out", f.Commits, f.Aborts)
	}
	if f.Probes > 0 {
		text += fmt.Sprintf(", %d probes of progress", f.Probes)
	}
	if f.Trips > 0 {
		text += fmt.Sprintf(", %d runs of a workflow with %d steps", f.Trips, f.Steps)
	}
	return text
}

func (f *figures) add(o figures) {
	f.Inputs += o.Inputs
	f.Addresses += o.Addresses
	f.Orders += o.Orders
	f.Cancelled += o.Cancelled
	f.Undecided += o.Undecided
	f.Rows += o.Rows
	f.States += o.States
	f.Stores += o.Stores
	f.Stored += o.Stored
	f.Restored += o.Restored
	f.Level += o.Level
	f.Moved += o.Moved
	f.Internal += o.Internal
	f.Commits += o.Commits
	f.Aborts += o.Aborts
	f.Kills += o.Kills
	f.Removed += o.Removed
	f.Mistaken += o.Mistaken
	f.Shared += o.Shared
	f.Appended += o.Appended
	f.Refused += o.Refused
	f.Doubtful += o.Doubtful
	f.Changes += o.Changes
	f.Open += o.Open
	f.Denied += o.Denied
	f.Replayed += o.Replayed
	f.Dropped += o.Dropped
	f.Delivered += o.Delivered
	f.Again += o.Again
	f.Asked += o.Asked
	f.AskedAgain += o.AskedAgain
	f.Web += o.Web
	f.WebAgain += o.WebAgain
	f.WebRefused += o.WebRefused
	f.CutOff += o.CutOff
	f.Carried += o.Carried
	f.Trips += o.Trips
	f.OldTickets += o.OldTickets
	f.NewTickets += o.NewTickets
	f.Charges += o.Charges
	f.Refunds += o.Refunds
	f.BankAgain += o.BankAgain
	f.Misfits += o.Misfits
	f.Steps += o.Steps
	f.Replaced += o.Replaced
	f.StepFails += o.StepFails
	f.Listed += o.Listed
	f.Pages += o.Pages
	f.InTime += o.InTime
	f.TooLate += o.TooLate
	f.Unpaid += o.Unpaid
	f.Punctual += o.Punctual
	f.Operations += o.Operations
	f.MapEntries += o.MapEntries
	f.Probes += o.Probes
	f.Alarms += o.Alarms
	f.Healthy += o.Healthy
}

// settle waits until every input is done and nothing more can come, asks every address once more what it remembers,
// stops all workers and compares everything with everything.
func (r *run) settle(ctx context.Context) (figures, error) {
	r.operator.finish(ctx)
	r.finishWeb(ctx)
	if err := r.collectAppends(ctx); err != nil {
		return figures{}, err
	}
	gone, err := r.cut.compare(ctx, r.generator.Inputs)
	if err != nil {
		return figures{}, err
	}
	r.note("%d records of the load were cut off", gone)
	complete := r.trips.finish(ctx) && r.awaitAll(ctx, "the load") && r.maps.awaitResults(ctx) && r.injectIsolated(ctx) && r.deadlines.finish(ctx)
	if complete {
		process.Pause(ctx, time.Until(r.entries.lastDue(r.expected(), r.began.Add(r.options.Load/2)).Add(lateSlack)))
		for _, f := range r.plan.Faults {
			if f.Kind == kindDeleted && r.awaitAnswers(ctx) {
				r.inject(ctx, f)
			}
		}
		r.askAll(ctx)
		complete = r.awaitAll(ctx, "the questions") && r.awaitSink(ctx) && r.awaitAnswers(ctx) && r.maps.finish(ctx)
	}
	if complete {
		r.expectHealthy(ctx)
	}
	process.Pause(ctx, silence)
	if err := context.Cause(ctx); err != nil {
		return figures{}, err
	}
	r.note("stopping all workers")
	r.fleet.stopAll()
	log, err := r.entries.all()
	if err != nil {
		return figures{}, err
	}
	f, list := r.checkHistory(log), log.Entries()
	f.CutOff, f.Probes = gone, len(r.probes)
	r.checkStandstills(list, &f)
	if f.Removed, f.Mistaken, err = r.fleet.removals(); err != nil {
		return f, err
	}
	if f.Shared, err = r.functions.shared(); err != nil {
		return f, err
	}
	if err := r.checkSink(list, &f); err != nil {
		return f, err
	}
	r.checkService(list, &f)
	r.checkWeb(list, &f)
	if !complete {
		return f, nil // what is left is left: an audit would only repeat it
	}
	if err := r.audit(ctx, list, &f); err != nil || !r.plan.Transfers {
		return f, err
	}
	if f.Carried, err = r.transferStates(ctx, f.States, f.MapEntries); err != nil {
		return f, err
	}
	return f, r.checkNoneOpen(ctx)
}

// injectIsolated lets the plan's isolated fault fall on workers that have done the load. It reports
// whether all work is done afterwards.
func (r *run) injectIsolated(ctx context.Context) bool {
	at := slices.IndexFunc(r.plan.Faults, plannedFault.isolated)
	if at < 0 {
		return true
	}
	if !r.awaitSink(ctx) || !r.awaitAnswers(ctx) {
		return false
	}
	r.expectHealthy(ctx)
	r.inject(ctx, r.plan.Faults[at])
	return r.awaitAll(ctx, "the light load")
}

// askAll asks every address what it remembers. The questions lead to no messages.
func (r *run) askAll(ctx context.Context) {
	for _, in := range r.ingresses {
		for _, key := range r.generator.Keys() {
			r.produce(ctx, r.generator.Probe(in, key), r.check)
		}
	}
}

// awaitAll waits until every input has an entry. When nothing moves any more it lets the workers write down what they
// do, and gives up.
func (r *run) awaitAll(ctx context.Context, what string) bool {
	began := time.Now()
	for {
		missing, quiet := r.entries.missing(r.expected())
		if len(missing) == 0 {
			r.note("%s is done %v after its end", what, time.Since(began).Round(time.Millisecond))
			return true
		}
		if min(quiet, time.Since(began)) > hangLimit {
			in := missing[0]
			r.violate("hang", "%d inputs of %s were not done when nothing had come for %v, for example %s of %s (sender's input %q)",
				len(missing), what, hangLimit, in.ID, in.Address, in.Parent)
			r.dumpWorkers()
			return false
		}
		if !process.Pause(ctx, 100*time.Millisecond) { // it looks at all inputs each time
			return false
		}
	}
}

// dumpWorkers lets every worker write its goroutines to its log, which ends it.
func (r *run) dumpWorkers() {
	r.fleet.each(func(s *slot) {
		if s.running() {
			s.worker.told.Store(true)
			s.worker.signal(syscall.SIGQUIT)
			s.worker.AwaitEnd()
			r.note("the goroutines of %s are in %s", s.name, s.worker.Log)
		}
		r.fleet.retire(s)
	})
}

func (r *run) checkHistory(log history.Log) figures {
	report := history.Check(r.expected(), log)
	for _, v := range report.Violations {
		r.violate(string(v.Rule), "%s", v.Text)
	}
	f := figures{
		Inputs: report.Inputs, Addresses: report.Addresses, Orders: report.Pairs,
		Cancelled: report.Cancelled, Undecided: report.Undecided,
		Moved: r.moves.application, Internal: r.moves.internal, Kills: int(r.fleet.kills.Load()),
	}
	if r.appends != nil {
		f.Appended, f.Refused, f.Doubtful = r.appends.durable, r.appends.refused, r.appends.unknown
	}
	return f
}

// audit compares changelog, disks, offsets and transactions with what the functions said last.
func (r *run) audit(ctx context.Context, list []history.Entry, f *figures) error {
	a := audit.Application{
		ID: r.id, Brokers: r.cluster.addrs(), Partitions: partitions, Generation: r.generation,
		Folders: map[string]string{}, MostTransactions: mostWorkers*transactionsOfWorker + 1, // one is for the try at the start
	}
	if r.plan.has("topics-lost") {
		a.MostTransactions++ // the restore has an id of its own
	}
	if r.plan.has(kindDeleted) {
		a.MostTransactions++ // and so has the recovery
	}
	a.MostTransactions += r.fleet.countLines("continuing under another transactional id")
	a.MostTransactions += r.fleet.countLines("claiming a missing commit marker")
	const leftOut = "Kafka has left out the marker of a transaction, and was asked for it again"
	f.Commits, f.Aborts = r.fleet.countLines(leftOut, `"committed":true`), r.fleet.countLines(leftOut, `"committed":false`)
	r.operator.count(f)
	for _, in := range r.ingresses {
		a.Ingresses = append(a.Ingresses, in.Topic)
	}
	for _, topic := range timed.Ingresses {
		a.Ingresses = append(a.Ingresses, r.topic(topic))
	}
	if r.plan.Maps {
		a.Ingresses = append(a.Ingresses, r.topic(mapops.Ingress))
	}
	if r.plan.Workflows {
		a.Ingresses = append(a.Ingresses, r.topic("trips"), r.topic("approvals"), r.topic("cancels"))
	}
	if r.plan.embedded() {
		a.Ingresses = append(a.Ingresses, appendedTopic(r.id))
	}
	for _, s := range r.fleet.slots {
		if _, err := os.Stat(s.folder); err == nil {
			a.Folders[s.name] = s.folder
		}
	}
	e, err := r.collect(ctx, a.Collect)
	if err != nil {
		return err
	}
	e.Last = lastSaid(list)
	if err := r.operator.check(ctx, a, &e, list); err != nil {
		return err
	}
	report := audit.Check(e)
	for _, v := range report.Violations {
		r.violate(string(v.Rule), "%s", v.Text)
	}
	f.Rows, f.States, f.Stores, f.Stored, f.Level, f.Pages = report.Rows, report.States, report.Stores, report.StoredRows, report.Level, report.Pages
	if err := r.trips.check(ctx, a, report.OfTrips, f); err != nil {
		return err
	}
	if err := r.deadlines.check(ctx, a, f); err != nil {
		return err
	}
	if err := r.maps.check(ctx, a, report.OfMaps, f); err != nil {
		return err
	}
	r.progress()
	f.Restored, err = r.checkRestore(ctx, a, e.Stores)
	r.note("audited: %+v", *f)
	return err
}

// collect asks again while the evidence cannot be read: on a busy machine leaders move without a fault, too.
func (r *run) collect(ctx context.Context, read func(context.Context) (audit.Evidence, error)) (e audit.Evidence, err error) {
	err = r.cluster.persist(ctx, func(ctx context.Context) error {
		e, err = read(ctx)
		return err
	})
	return e, err
}

// checkNoneOpen waits until no transaction is open on any topic. That of a command that was killed may have to time out.
func (r *run) checkNoneOpen(ctx context.Context) (err error) {
	var open []string
	wait.Eventually(ctx, func() bool {
		open, err = audit.OpenTransactions(ctx, r.cluster.admin)
		return err == nil && len(open) == 0
	})
	if len(open) > 0 {
		r.violate(string(audit.RuleTransaction), "after the transfers, transactions stay open on %v", open)
	}
	return err
}

// whileWorking returns a context that ends when no further input has been done for hangLimit.
func (r *run) whileWorking(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		wait.Poll(ctx, func() (int, bool) { return r.entries.count(), false })
	}()
	return ctx, cancel
}

// transactionsOfWorker is how many transactional ids a worker takes turns with.
const transactionsOfWorker = 2

// lastSaid is what each address said of its states in its last entry.
func lastSaid(list []history.Entry) map[string]load.Memory {
	last := map[string]load.Memory{}
	for _, e := range list {
		if e.Seq >= last[e.Address].Count {
			last[e.Address] = load.Memory{Count: e.Seq, Chain: e.Chain, Note: e.Note}
		}
	}
	return last
}

// summary counts violations by rule, for a line of progress.
func summary(violations []violation) string {
	count := map[string]int{}
	for _, v := range violations {
		count[v.Rule]++
	}
	text := ""
	for _, rule := range slices.Sorted(maps.Keys(count)) {
		text += fmt.Sprintf(" %s×%d", rule, count[rule])
	}
	return text
}
