package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

const (
	pythonShape, goShape = pythonPrefix + "shape-", "go-shape-"
	// byTime ends the name of a shape with backlogOrder: time.
	byTime = "-time"
	// sideIn ends the name of the second topic of the shape beside.
	sideIn, sidePerSecond = "-side", 2
)

// A shape changes one thing in a program that sums an hour's orders by customer.
type shape struct {
	name, title string
	perID       int    // orders of each id
	lines       int    // in each order
	rekeyed     bool   // the key of a record is the order, and not the customer
	inGo        string // the function of own/shapes.go, if the shape runs in Go too
	noRival     bool   // Quix Streams has no such program
}

func shapes() []shape {
	const usual, joined, hot = 6, 30, 300
	return []shape{
		{name: "plain", title: "a sum", perID: usual, inGo: "bench/customer"},
		{name: "time", title: "a sum in the order of time", perID: usual, inGo: "bench/customer"},
		{name: "hot", title: "a sum with few ids", perID: hot},
		{name: "hot-time", title: "a sum with few ids, in the order of time", perID: hot},
		{name: "ttl", title: "a sum that expires", perID: usual},
		{name: "ttl-time", title: "a sum that expires, in the order of time", perID: usual},
		{name: "beside", title: "a sum beside a quiet topic", perID: usual},
		{name: "stateless", title: "a function without state", perID: 1},
		{name: "large", title: "a sum of large records", perID: usual, lines: 25},
		{name: "pydantic", title: "a sum of Pydantic models", perID: usual},
		{name: "field", title: "a sum with the id from a field", perID: usual, rekeyed: true},
		{name: "chain", title: "a sum behind another function", perID: usual, rekeyed: true, inGo: "bench/route"},
		{name: "deadline", title: "a timer for each record", perID: 1, inGo: "bench/deadline", noRival: true},
		{name: "deadline-time", title: "a timer for each record, in the order of time", perID: 1, inGo: "bench/deadline", noRival: true},
		{name: "debounce-time", title: "a timer that each record moves, in the order of time", perID: hot, noRival: true},
		{name: "duplicates-time", title: "a lookup in an expiring map, in the order of time", perID: usual, noRival: true},
		{name: "join-time", title: "a range of an expiring map, in the order of time", perID: joined, noRival: true},
		{name: "cycle-time", title: "a sum behind a request and its reply, in the order of time", perID: usual, noRival: true},
	}
}

// lacksRival reports whether a scenario is a shape that Quix Streams does not run.
func lacksRival(scenario string) bool {
	return slices.ContainsFunc(shapes(), func(sh shape) bool { return sh.noRival && scenario == pythonShape+sh.name })
}

// shapeScenarios ask whether other programs are as fast as a plain sum.
func shapeScenarios(o options) (all []scenario) {
	for _, sh := range shapes() {
		python := func(ctx context.Context, l *lab, s system) (result, error) {
			return sh.measure(ctx, l, s, job{scenario: pythonShape + sh.name, target: sh.name}, o.ShapeRecords)
		}
		all = append(all, inPython(pythonShape+sh.name, "Python, "+sh.title, "shapes.py", shapeView, python))
		if sh.inGo != "" {
			all = append(all, sh.goScenario(o.ShapeRecords))
		}
	}
	return append(all, windowShape(o, ""), windowShape(o, byTime))
}

// shapeNames lists the scenarios of one language.
func shapeNames(prefix string) string {
	var names []string
	for _, s := range shapeScenarios(options{}) {
		if strings.HasPrefix(s.Name, prefix) {
			names = append(names, s.Name)
		}
	}
	return strings.Join(names, ",")
}

func (sh shape) goScenario(records int) scenario {
	name, documents := goShape+sh.name, ""
	if strings.HasSuffix(name, byTime) {
		documents = "---\nkind: statefun-kafka.v1/application\nspec: {backlogOrder: time}\n"
	}
	return scenario{name, "Go, " + sh.title, true, shapeView, func(ctx context.Context, l *lab, s system) (result, error) {
		s.sdk = ownGo
		s.command = func(r *run) (*exec.Cmd, error) { return r.worker("  forwardHeaders: true\n", documents) }
		res, err := sh.measure(ctx, l, s, job{scenario: name, target: sh.inGo}, records)
		res.SDK = ownGo
		return res, err
	}}
}

// lastHour spreads n records evenly over the hour before now.
func lastHour(n int) func(seq int) time.Time {
	begin := time.Now().Add(-time.Hour)
	return func(seq int) time.Time { return begin.Add(time.Hour / time.Duration(n) * time.Duration(seq)) }
}

func (sh shape) workload(records int) *workload {
	w := orderCase{records: records, ids: max(1, records/sh.perID)}.workload()
	w.timestamp = lastHour(records)
	if sh.rekeyed {
		w.key = func(seq int) []byte { return fmt.Appendf(nil, "o-%d", seq) }
		w.unordered = true
	}
	w.value = func(seq uint64) ([]byte, error) {
		order := fmt.Appendf(nil, `{"seq":%d,"customer":%q,"cents":%d,"country":"NO"`, seq, record.ID(w.ids[seq]), orderCents)
		lines := make([]string, sh.lines)
		for n := range lines {
			lines[n] = fmt.Sprintf(`{"article":"green tea %d, 250 g","pieces":%d,"cents":%d}`, (int(seq)+n)%977, n, (int(seq)+n)%5000)
		}
		if len(lines) > 0 {
			order = fmt.Appendf(order, `,"lines":[%s]`, strings.Join(lines, ","))
		}
		return append(order, '}'), nil
	}
	return w
}

func (sh shape) measure(ctx context.Context, l *lab, s system, j job, records int) (result, error) {
	j.input, j.work = fmt.Sprintf("shape-%d-%d-%t", sh.perID, sh.lines, sh.rekeyed), sh.workload(records)
	return l.onBacklog(ctx, s, j, func(r *run) (res result, err error) {
		if sh.name == "beside" {
			if err := l.createTopic(ctx, r.out+sideIn, partitions); err != nil {
				return res, err
			}
			side := startLoad(ctx, l.client, r.out+sideIn, newWorkload(sidePerSecond*int((startPatience+r.patience()).Seconds()), 1), 0, sidePerSecond)
			defer func() { err = errors.Join(err, side.stop()) }()
		}
		return r.counted(ctx, func() (result, error) { return r.measureDrain(ctx, r) })
	})
}

// windowShape is the tumbling sum on a backlog that is there from the start. After a warm-up, the
// order of time would take old records for late ones.
func windowShape(o options, order string) scenario {
	const windows = 4
	name, title, size := pythonShape+"window"+order, "Python, tumbling windows", int64(windowMillis)
	if order == byTime { // In the default order, such long windows would wait for the clock.
		title, size = title+" in the order of time", time.Hour.Milliseconds()/(warmRounds+windows)
	}
	begin := (time.Now().Add(-time.Hour).UnixMilli()/size - 1) * size
	t := tumbling{ids: max(1, o.ShapeRecords/windows/perWindow), windows: windows, size: size, begin: begin}
	return inPython(name, title, "tumbling.py", shapeView, func(ctx context.Context, l *lab, s system) (res result, err error) {
		inputs := t.payments()
		inputs.timestamp = lastHour(t.inputs())
		if order == byTime {
			inputs.timestamp = func(seq int) time.Time {
				millis, _ := t.payment(seq)
				return time.UnixMilli(t.begin + millis)
			}
		}
		j := job{scenario: name, target: t.target(), work: t.sums(), inputs: inputs}
		return l.onBacklog(ctx, s, j, func(r *run) (result, error) {
			return r.counted(ctx, func() (result, error) { return r.measureWhole(ctx, t.inputs()) })
		})
	})
}

// counted starts the system, and adds a worker's calls and commits to what measure finds. They
// depend less on the machine than a rate does.
func (r *run) counted(ctx context.Context, measure func() (result, error)) (result, error) {
	if err := r.start(); err != nil {
		return result{}, err
	}
	res, err := measure()
	if err != nil || r.system.Peer != "" {
		return res, err
	}
	_, text := r.get(ctx, &worker{process: r.process}, "/metrics")
	calls, _ := metric(text, "statefun_function_invocations_total")
	commits, _ := metric(text, "statefun_worker_commit_duration_seconds_count")
	if calls == 0 || commits == 0 {
		return res, fmt.Errorf("the worker's metrics have %v calls and %v commits; %s", calls, commits, r.tails())
	}
	res.CallsPerRecord, res.CommitsPerRecord = calls/float64(res.Inputs), commits/float64(res.Inputs)
	return res, nil
}

var shapeView = view{"calls/record\tcommits/record\t" + drainView.head, func(t table, r *result) string {
	if r.CallsPerRecord == 0 {
		return "–\t–\t" + drainView.line(t, r)
	}
	return fmt.Sprintf("%.3f\t%.5f\t%s", r.CallsPerRecord, r.CommitsPerRecord, drainView.line(t, r))
}}
