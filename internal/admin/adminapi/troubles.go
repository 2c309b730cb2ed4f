package adminapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// troubles says what is wrong, by what the workers tell. What may be the cause of the rest comes first.
func (f *findings) troubles() []Trouble {
	holders, hindrances := f.holderTroubles()
	causes, effects := hindranceTroubles(hindrances)
	list := append([]Trouble{}, f.tooOld...)
	list = append(list, causes...)
	list = append(list, missingTroubles(slices.Concat(f.partitions.Body.Missing, f.modules.Body.Missing, f.endpoints.Body.Missing, f.services.Body.Missing,
		f.functions.Body.Missing, f.backlog.Body.Missing, f.paused.Body.Missing, f.unasked))...)
	list = append(list, standbyTroubles(&f.application, len(f.workers))...)
	list = append(list, restoreTroubles(f.partitions.Body.Partitions)...)
	list = append(list, heldBackTroubles(f.partitions.Body.Partitions)...)
	list = append(list, addedPartitionTroubles(f.partitions.Body.Partitions)...)
	list = append(list, scheduleTroubles(schedulesOf(f.partitions.Body.Partitions))...)
	list = append(list, moduleTroubles(f.modules.Body.Workers)...)
	list = append(list, f.differing...)
	list = append(list, endpointTroubles(f.endpoints.Body.Endpoints)...)
	list = append(list, serviceTroubles(f.services.Body.HTTPEgresses, f.backlog.Body.Egresses, time.Now())...)
	list = append(list, egressTroubles(f.backlog.Body.Egresses, time.Now())...)
	for i := range f.functions.Body.Functions {
		list = append(list, functionTroubles(&f.functions.Body.Functions[i])...)
	}
	if slices.ContainsFunc(f.paused.Body.Addresses, f.isPausedAlone) {
		list = append(list, Trouble{
			Kind:   TroubleAddressPaused,
			What:   "some addresses are paused, and their messages wait",
			Advice: "Resume them when the cause is gone",
		})
	}
	list = append(append(list, holders...), effects...)
	return append(list, f.letterTroubles()...)
}

func restoreTroubles(partitions []control.Partition) []Trouble {
	restoring := 0
	for i := range partitions {
		if partitions[i].Stage == "restoring" {
			restoring++
		}
	}
	if restoring == 0 {
		return nil
	}
	return []Trouble{{
		Kind: TroubleRestoring,
		What: counted(restoring, "partition is being restored, and does nothing until then",
			"partitions are being restored, and do nothing until then"),
		Advice: "Wait; the worker logs how far it has come",
	}}
}

// addedPartitionTroubles tells of partitions that somebody has added to the application's topics. Workers that run do not use them, and none
// can start.
func addedPartitionTroubles(partitions []control.Partition) []Trouble {
	most := int32(0)
	for i := range partitions {
		most = max(most, partitions[i].TopicPartitions)
	}
	if most == 0 {
		return nil
	}
	return []Trouble{{
		Kind:   TroubleGrown,
		What:   fmt.Sprintf("somebody has given the mailbox topic %d partitions: the workers continue without the new ones, but none can start", most),
		Advice: fmt.Sprintf("Stop all workers and run statefun-kafka rescale --partitions %d, which keeps the state", most),
	}}
}

// heldBackTroubles tells which topics of the application refuse records. What all partitions hold back of one kind is one trouble.
func heldBackTroubles(partitions []control.Partition) (list []Trouble) {
	var all []control.HeldBack
	for i := range partitions {
		for _, h := range partitions[i].HeldBack {
			all = addHeldBack(all, h)
		}
	}
	for _, h := range all {
		list = append(list, Trouble{
			Kind:   TroubleHeldBack,
			What:   fmt.Sprintf("%d %s wait until topic %s accepts them", h.Records, h.What, h.Topic),
			Why:    h.Why,
			Since:  h.Since,
			Advice: cmp.Or(h.Advice, "Wait; they are written by themselves"),
		})
	}
	return list
}

// addHeldBack adds what one partition holds back to what others do of the same kind.
func addHeldBack(all []control.HeldBack, h control.HeldBack) []control.HeldBack {
	at := slices.IndexFunc(all, func(other control.HeldBack) bool { return other.What == h.What })
	if at < 0 {
		return append(all, h)
	}
	sum := &all[at]
	sum.Records += h.Records
	sum.Why, sum.Advice, sum.Since = cmp.Or(sum.Why, h.Why), cmp.Or(sum.Advice, h.Advice), earlier(sum.Since, h.Since)
	return all
}

// endpointTroubles tells which endpoints serve nobody. One that takes only so many calls may refuse all of one worker because others are
// served.
func endpointTroubles(endpoints []WorkerEndpoint) (list []Trouble) {
	told, serves := map[string]bool{}, map[string]bool{}
	for i := range endpoints {
		if e := &endpoints[i]; e.CallsInFlight > 0 && e.Circuit == "closed" && !e.RefusesAll {
			serves[e.Functions] = true
		}
	}
	for i := range endpoints {
		e := &endpoints[i]
		t := Trouble{Function: e.Functions}
		switch {
		case told[e.Functions]:
			continue
		case e.Circuit == "open" && !hasNoCalls(e):
			t = openCircuitTrouble(e)
		case e.RefusesAll && !serves[e.Functions]:
			t.Kind, t.What = TroubleRefused, fmt.Sprintf("the endpoint of %s refuses every call because there are too many", e.Functions)
			t.Advice = "See which limit it has or what it waits for, or run more instances; the worker tries again by itself"
			if e.Failure != nil {
				t.Why = e.Failure.Error
			}
		default:
			continue
		}
		told[e.Functions] = true
		list = append(list, t)
	}
	return list
}

// probesEnded is far longer than the pause between two probes of an open circuit.
const probesEnded = 20 * time.Second

// hasNoCalls reports whether a worker has nothing left to probe an endpoint with, as after its
// partitions have moved. Its circuit then stays open, even if the endpoint has long been back.
func hasNoCalls(e *WorkerEndpoint) bool {
	return e.CallsInFlight+e.ReadyAddresses == 0 && e.Failure != nil && time.Since(e.Failure.Last) > probesEnded
}

// openCircuitTrouble tells an endpoint that nobody serves from one that answers every call with an error: starting it again helps only the first.
func openCircuitTrouble(e *WorkerEndpoint) Trouble {
	t := Trouble{Kind: TroubleEndpointDown, Function: e.Functions, Advice: "Start the functions, or correct the URL in the module; the worker tries again by itself"}
	switch f := e.Failure; {
	case f == nil: // its worker is too old to say why
		t.What = fmt.Sprintf("the endpoint of %s does not answer at %s", e.Functions, e.URL)
	case f.Kind == "login":
		t.What, t.Why = fmt.Sprintf("the log-in at the endpoint of %s fails", e.Functions), f.Error
		t.Advice = "Run statefun-kafka doctor, and check which tokens the functions accept; the worker tries again by itself"
	case f.Status == 0:
		t.What, t.Why = fmt.Sprintf("the endpoint of %s does not answer", e.Functions), f.Error
	default:
		t.What, t.Why = fmt.Sprintf("the endpoint of %s answers every call with an error", e.Functions), f.Error
		t.Advice = "Look into the log of the functions; the worker tries again by itself"
	}
	return t
}

// moduleTroubles tells which workers have refused their files. Mostly all have, for one reason.
func moduleTroubles(workers []control.Module) (list []Trouble) {
	names, first := map[string][]string{}, map[string]time.Time{}
	var reasons []string
	for _, w := range workers {
		if w.Refused == nil {
			continue
		}
		why := w.Refused.Problem
		if names[why] == nil {
			reasons = append(reasons, why)
		}
		if names[why] == nil || w.Refused.Since.Before(first[why]) {
			first[why] = w.Refused.Since
		}
		names[why] = append(names[why], w.Worker)
	}
	for _, why := range reasons {
		since := first[why]
		what := "the worker " + names[why][0] + " continues with an older module than its files have"
		if len(names[why]) > 1 {
			what = "the workers " + strings.Join(names[why], ", ") + " continue with an older module than their files have"
		}
		list = append(list, Trouble{Kind: TroubleModuleRefused, What: what, Why: why, Since: &since,
			Advice: "Correct the module files, then run statefun-kafka reload; a worker that restarts reads them too"})
	}
	return list
}

// isPausedAlone tells an address that an operator has paused from those of a paused function, of which the status tells anyway.
func (f *findings) isPausedAlone(a control.Address) bool {
	return !slices.ContainsFunc(f.functions.Body.Functions, func(fn control.Function) bool { return fn.Paused && fn.Function == a.Function })
}

func functionTroubles(fn *control.Function) (list []Trouble) {
	waiting := counted(fn.WaitingInputs, "message waits", "messages wait")
	if fn.Endpoint == "" && fn.WaitingInputs > 0 && fn.FailingAddresses == 0 {
		return []Trouble{{
			Kind:     TroubleNoEndpoint,
			What:     fmt.Sprintf("%s for %s, which no endpoint of the module serves", waiting, fn.Function),
			Function: fn.Function,
			Since:    fn.OldestInput,
			Advice:   "Add an endpoint for it to the module, and restart the workers",
		}}
	}
	if fn.Paused {
		list = append(list, Trouble{
			Kind:     TroubleFunctionPaused,
			What:     fmt.Sprintf("%s is paused; %s for it", fn.Function, waiting),
			Function: fn.Function,
			Advice:   "Resume it when the cause is gone",
		})
	}
	if fn.FailingAddresses > 0 {
		failing := Trouble{
			Kind:     TroubleFailing,
			What:     counted(fn.FailingAddresses, "address of "+fn.Function+" fails", "addresses of "+fn.Function+" fail") + waitingPartitions(fn),
			Function: fn.Function,
			Since:    fn.OldestFailure,
			Advice:   "Look at one of them; when the cause is gone, retry",
		}
		if fn.LastFailure != nil {
			failing.Why = fn.LastFailure.Error
		}
		if workflow.WaitsForNewerCode(failing.Why) {
			failing.Advice = "A run waits for newer code: finish the deployment. To roll back, keep the newer SDK, and the newer code " +
				"as earlier={NUMBER: …}, or in Go with workflow.Earlier"
		}
		list = append(list, failing)
	}
	return list
}

// waitingPartitions names the first records at which a function that takes batches fails.
func waitingPartitions(fn *control.Function) string {
	const mostNamed = 3
	var named []string
	for _, o := range fn.WaitsAt[:min(len(fn.WaitsAt), mostNamed)] {
		named = append(named, fmt.Sprintf("topic %s partition %d waits at offset %d", o.Topic, o.Partition, o.Offset))
	}
	if len(named) == 0 {
		return ""
	}
	if more := fn.FailingAddresses - len(named); more > 0 {
		named = append(named, fmt.Sprintf("and %d more", more))
	}
	return ": " + strings.Join(named, ", ")
}

// isOpen tells whether somebody has to decide what becomes of a dead letter.
func isOpen(l control.DeadLetter) bool { return l.Treated == nil && l.Reason != skippedReason }

// letterTroubles tells of the dead letters of the last hour that are open, and that there may be some if they could not all be looked at.
func (f *findings) letterTroubles() []Trouble {
	t := Trouble{Kind: TroubleGivenUp}
	if f.unreadable != nil {
		t.What = "the dead letters cannot be read, so it is unknown whether there are any"
		t.Why, t.Advice = f.unreadable.Error(), "Look at the dead-letter topic, and allow the workers to read it"
		return []Trouble{t}
	}
	open := 0
	var last *control.DeadLetter
	for i := range f.letters.DeadLetters {
		if l := &f.letters.DeadLetters[i]; isOpen(*l) {
			open++
			if last == nil || l.Time.After(last.Time) {
				last = l
			}
		}
	}
	more := f.letters.Cursor != ""
	switch {
	case last == nil && !more:
		return nil
	case last == nil:
		t.What = "the last hour has too many dead letters to check, so it is unknown whether all were replayed or dropped"
		t.Advice = "List them with statefun-kafka dead-letters"
		return []Trouble{t}
	}
	t.What = counted(open, "message was dead-lettered in the last hour, and neither replayed nor dropped",
		"messages were dead-lettered in the last hour, and neither replayed nor dropped")
	if more {
		t.What = "at least " + t.What
	}
	t.Why, t.Advice = last.Detail, "Fix the cause and replay them; drop those that nobody needs"
	return append([]Trouble{t}, f.tableTroubles()...)
}

// tableTroubles names the tables whose rows are among the open dead letters. Unlike another dead
// letter, a lost row also changes the results of the records after it.
func (f *findings) tableTroubles() (troubles []Trouble) {
	named := map[string]bool{}
	for i := range f.letters.DeadLetters {
		l := &f.letters.DeadLetters[i]
		if !l.TableRow || !isOpen(*l) || named[l.Origin.Topic] {
			continue
		}
		named[l.Origin.Topic] = true
		troubles = append(troubles, Trouble{
			Kind: TroubleGivenUp, Why: l.Detail,
			What: fmt.Sprintf("table %s has lost a row as a dead letter, so functions may use an outdated row or none; a replay could replace a newer row",
				l.Origin.Topic),
			Advice: "Fix the cause, write the current row to the table again, and drop the letter",
		})
	}
	return troubles
}

// counted puts a number before what is there once, or several times.
func counted(n int, one, many string) string {
	if n == 0 {
		return "no " + one
	}
	return wording.Count(n, one, many)
}
