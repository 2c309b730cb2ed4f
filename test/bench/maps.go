package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark/plot"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

const (
	mapPrefix   = "map-"
	mapNone     = "map-none"
	mapSmall    = "map-small"
	mapLarge    = "map-large"
	mapQueue    = "map-queue"
	mapExpiring = "map-expiring"

	// backlogFactor is how many times as many changes are measured in a backlog as one by one.
	backlogFactor = 10
	// A busy map gets busyRate inputs a second, in busyParts equal parts. The first part fills the map.
	busyRate  = 5000
	busyParts = 4
)

// mapOptions are the sizes of the scenarios about maps.
type mapOptions struct {
	Entries, Changes int
	BusyFor          time.Duration
}

func (o *mapOptions) add() {
	flag.IntVar(&o.Entries, "entries", 1_000_000, "entries of the map in "+mapLarge)
	flag.IntVar(&o.Changes, "changes", 1000, "changes of a map that are measured one by one; a backlog has ten times as many")
	flag.DurationVar(&o.BusyFor, "busy-for", 20*time.Second, "how long "+mapQueue+" and "+mapExpiring+" run")
}

func (o *mapOptions) check() error {
	if least := busyParts * record.EntryLifetime; o.Entries < 1 || o.Changes < 1 || o.BusyFor < least {
		return fmt.Errorf("--entries and --changes must be at least 1, and --busy-for at least %v", least)
	}
	return nil
}

// changeCosts are those of one change with a call and a transaction of its own. Processor times
// are of worker and function together.
type changeCosts struct {
	ChangelogBytes float64 `json:"changelogBytes"`
	// OtherBytes are of the output record, the committed offset and the transaction's own log.
	OtherBytes float64 `json:"otherKafkaBytes"`
	HTTPBytes  float64 `json:"httpBytes"`
	Micros     float64 `json:"micros"`
	// BacklogMicros is of calls that share transactions, whose cost would otherwise hide the map's.
	BacklogMicros float64 `json:"backlogMicros"`
}

// busyPart is one part of the run of a busy map.
type busyPart struct {
	Micros float64 `json:"micros"`
	// Rows is the highest number of entries that the changelog had not deleted, expired or not.
	Rows int `json:"rows"`
}

func mapScenarios(o options) []scenario {
	changes := func(name, target, title string, entries int) scenario {
		return scenario{name, title, false, changeView, func(ctx context.Context, l *lab, s system) (result, error) {
			j := job{scenario: name, target: target, work: newChanges(entries, (backlogFactor+2)*o.Changes)}
			return l.runOnOwnSDK(ctx, s, j, func(r *run) (result, error) { return r.measureChanges(ctx, entries, o.Changes) })
		}}
	}
	busy := func(name, target, title string, count func(seq int64) int64) scenario {
		title += fmt.Sprintf(", at %s inputs/s for %v", plot.Thousands(busyRate), o.BusyFor)
		return scenario{name, title, false, busyView, func(ctx context.Context, l *lab, s system) (result, error) {
			w := newWorkload(busyRate*int(o.BusyFor.Seconds()), 1)
			w.linger = 5 * time.Millisecond
			for seq := range w.rank {
				w.rank[seq] = count(int64(seq))
			}
			return l.runOnOwnSDK(ctx, s, job{scenario: name, target: target, work: w}, func(r *run) (result, error) { return r.measureBusy(ctx) })
		}}
	}
	among := fmt.Sprintf("each call reads and changes a random entry of %d bytes among ", record.EntrySize)
	return []scenario{
		changes(mapNone, "bench/counter", "each call changes a plain counter: what a call and a transaction cost without a map", 1),
		changes(mapSmall, "bench/map", among+"10", 10),
		changes(mapLarge, "bench/map", among+plot.Thousands(o.Entries), o.Entries),
		busy(mapQueue, "bench/queue", "a queue of "+plot.Thousands(record.QueueLength)+" entries", func(seq int64) int64 { return max(0, seq-record.QueueLength) }),
		busy(mapExpiring, "bench/expiring", fmt.Sprint("keys that come twice and expire after ", record.EntryLifetime), func(seq int64) int64 { return 1 + seq%2 }),
	}
}

// newChanges fills a map of one address, and then changes random entries. Each input has the number
// of its entry in the place of the count.
func newChanges(entries, changes int) *workload {
	byEntry := newFilled(entries, changes)
	return &workload{ids: make([]uint32, entries+changes), rank: byEntry.rank, value: func(seq uint64) ([]byte, error) {
		value := record.New(seq, time.Now())
		record.SetCount(value, int64(byEntry.ids[seq]))
		return value, nil
	}}
}

// runOnOwnSDK measures a job with an empty input topic, and checks its outputs.
func (l *lab) runOnOwnSDK(ctx context.Context, s system, j job, measure func(*run) (result, error)) (res result, err error) {
	s.sdk, j.in, j.partitions = ownGo, fmt.Sprintf("bench-in-%s-%d", j.scenario, l.runs), partitions
	if err := l.createTopic(ctx, j.in, partitions); err != nil {
		return res, err
	}
	r, err := l.newRun(ctx, s, j)
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, r.end()) }()
	if res, err = measure(r); err != nil {
		return res, err
	}
	r.reader.finish()
	res.SDK, res.Problems = ownGo, r.reader.problems()
	return res, nil
}

// measureChanges fills the map, and restarts the worker with one message in each call. So no entry
// is in memory only because it was just written.
func (r *run) measureChanges(ctx context.Context, entries, changes int) (result, error) {
	fill, err := r.workOff(ctx, 0, entries, true)
	if err != nil {
		return fill, err
	}
	r.renamed = []string{fmt.Sprint("maxNumBatchRequests: ", manyInputs), "maxNumBatchRequests: 1"}
	warm, single := entries+changes, len(r.work.ids)-changes
	if _, err := r.workOff(ctx, entries, warm, true); err != nil {
		return result{}, err
	}
	backlog, err := r.workOff(ctx, warm, single, false)
	if err != nil {
		return backlog, err
	}
	res, err := r.changeOneByOne(ctx, single, changes)
	if err != nil {
		return res, err
	}
	res.Change.BacklogMicros = backlog.CPUMicros + backlog.FunctionMicros
	res.PeakRSSMiB, res.Others = max(res.PeakRSSMiB, fill.PeakRSSMiB), max(res.Others, backlog.Others)
	return res, nil
}

// changeOneByOne sends each input when the output of the previous one is committed.
func (r *run) changeOneByOne(ctx context.Context, from, changes int) (res result, err error) {
	logs := []string{topics.Changelog(r.name), r.out, "__consumer_offsets", "__transaction_state"}
	before, err := r.markTraffic(ctx, logs...)
	if err != nil {
		return res, err
	}
	for seq := from; seq < from+changes; seq++ {
		if err := r.work.produce(ctx, r.lab.client, r.in, seq, seq+1); err != nil {
			return res, err
		}
		if err := r.await(ctx, seq+1, startPatience); err != nil {
			return res, err
		}
	}
	after, err := r.markTraffic(ctx, logs...)
	if err != nil {
		return res, err
	}
	after.used.enter(&res, before.used, changes, 0)
	res.Inputs = changes
	res.Change = &changeCosts{HTTPBytes: float64(after.httpBytes-before.httpBytes) / float64(changes), Micros: res.CPUMicros + res.FunctionMicros}
	for i, topic := range logs {
		bytes, err := r.lab.readLog(ctx, topic, before, after, func(*kgo.Record) {})
		if err != nil {
			return res, err
		}
		if i == 0 {
			res.Change.ChangelogBytes = float64(bytes) / float64(changes)
		} else {
			res.Change.OtherBytes += float64(bytes) / float64(changes)
		}
	}
	return res, nil
}

// measureBusy sends the inputs at a steady pace. It reads the changelog only afterwards, so that the
// worker gets no pause in which to catch up with its deletions.
func (r *run) measureBusy(ctx context.Context) (res result, err error) {
	sent := 2 // These inputs show that the worker runs.
	if _, err := r.workOff(ctx, 0, sent, true); err != nil {
		return res, err
	}
	changelog, each := topics.Changelog(r.name), len(r.work.ids)/busyParts
	marks := make([]trafficMark, 1+busyParts)
	for part := 1; part <= busyParts; part++ {
		if err := r.work.producePaced(ctx, r.lab.client, r.in, sent, part*each, busyRate); err != nil {
			return res, err
		}
		sent = part * each
		if err := r.await(ctx, sent, startPatience); err != nil {
			return res, err
		}
		if marks[part], err = r.markTraffic(ctx, changelog); err != nil {
			return res, err
		}
	}
	stored := map[string]bool{}
	for part := range busyParts {
		rows := 0
		_, err := r.lab.readLog(ctx, changelog, marks[part], marks[part+1], func(k *kgo.Record) {
			if k.Value == nil {
				delete(stored, string(k.Key))
			} else if state.IsEntryKey(k.Key) {
				stored[string(k.Key)] = true
			}
			rows = max(rows, len(stored))
		})
		if err != nil {
			return res, err
		}
		marks[part+1].used.enter(&res, marks[part].used, each, 0)
		res.Parts = append(res.Parts, busyPart{res.CPUMicros + res.FunctionMicros, rows})
	}
	res.Inputs, res.Parts = sent-each, res.Parts[1:]
	marks[busyParts].used.enter(&res, marks[1].used, res.Inputs, 0)
	return res, nil
}

var changeView = view{
	"changelog B\toutput, offset and transaction B\tHTTP B\tCPU µs with function\tin a backlog\tbroker µs\tMiB\tothers %",
	func(_ table, r *result) string {
		c := r.Change
		if c == nil {
			return ""
		}
		return fmt.Sprintf("%.0f\t%.0f\t%.0f\t%.0f\t%.0f\t%.0f\t%.0f\t%.0f",
			c.ChangelogBytes, c.OtherBytes, c.HTTPBytes, c.Micros, c.BacklogMicros, r.BrokerMicros, r.PeakRSSMiB, r.Others*100)
	},
}

var busyView = view{"CPU µs with function, by part\tmost rows, by part\tMiB\tothers %", func(_ table, r *result) string {
	if r.Parts == nil {
		return ""
	}
	var micros, rows string
	for _, part := range r.Parts {
		micros, rows = fmt.Sprintf("%s %.0f", micros, part.Micros), fmt.Sprint(rows, " ", part.Rows)
	}
	return fmt.Sprintf("%s\t%s\t%.0f\t%.0f", micros, rows, r.PeakRSSMiB, r.Others*100)
}}

// mapGoals say that the cost of a map depends on neither its size nor its past.
func (t table) mapGoals(add func(scenario, name, unit string, want, got float64, atLeast bool)) {
	small, large := t.find(mapSmall, "worker"), t.find(mapLarge, "worker")
	if large != nil {
		add("", mapLarge+": a change, to the changelog", "bytes", 1000, large.Change.ChangelogBytes, false)
		add("", mapLarge+": a change, over HTTP", "bytes", 3000, large.Change.HTTPBytes, false)
		add("", mapLarge+": resident memory", "MiB", mostResidentMiB, large.PeakRSSMiB, false)
	}
	if large != nil && small != nil {
		noisier := mapLarge
		if small.Others > large.Others {
			noisier = mapSmall
		}
		add(noisier, mapLarge+": processor time, one by one", "× ten entries", 2, quotient(large.Change.Micros, small.Change.Micros), false)
		add(noisier, mapLarge+": processor time, in a backlog", "× ten entries", 2, quotient(large.Change.BacklogMicros, small.Change.BacklogMicros), false)
	}
	for _, name := range []string{mapQueue, mapExpiring} {
		if r := t.find(name, "worker"); r != nil {
			first, last := r.Parts[0], r.Parts[len(r.Parts)-1]
			add(name, name+": processor time of the last part", "× first", unmoved, quotient(last.Micros, first.Micros), false)
			add(name, name+": rows of the last part", "× first", unmoved, quotient(float64(last.Rows), float64(first.Rows)), false)
		}
	}
}
