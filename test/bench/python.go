package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"runtime"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark/plot"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

const (
	// pythonPrefix begins the names of the scenarios that run the programs of test/bench/python.
	pythonPrefix = "python-"
	orderCents   = 5
	// repeatedEach says how many orders come to a filled map for each one that the map has already.
	repeatedEach = 10
)

// pythonOptions are about the programs that run on this project's Python SDK and on Quix Streams.
type pythonOptions struct {
	PythonRecords int
	ShapeRecords  int
	BatchRecords  int
	Processes     []int
}

func (o *pythonOptions) add() {
	flag.IntVar(&o.PythonRecords, "python-records", 400_000, "records of a backlog in the scenarios python-*; python-hot has twice as many")
	flag.IntVar(&o.BatchRecords, "batch-records", 1_000_000, "records of a backlog in python-batches")
	flag.IntVar(&o.ShapeRecords, "shape-records", 300_000, "records of a backlog in python-shapes and go-shapes")
	for n := 1; n <= min(runtime.NumCPU(), partitions); n *= 2 {
		o.Processes = append(o.Processes, n)
	}
	const usage = "processes to try each system with in these scenarios; its best count is measured (default 1,2,4,8, up to the cores)"
	flag.Func("python-processes", usage, func(list string) (err error) {
		o.Processes, err = parseCounts(list)
		return err
	})
}

func (o *pythonOptions) check() error {
	if min(o.PythonRecords, o.ShapeRecords, o.BatchRecords) < 4 {
		return errors.New("--python-records, --shape-records and --batch-records must be at least 4")
	}
	return nil
}

// orderCase is a backlog of orders for a function of python/orders.py.
type orderCase struct {
	name         string
	target       string // totals, map or prefetch
	records, ids int
	fill         int     // orders that are in the maps before the backlog begins
	goal         float64 // times the rate of Quix Streams
}

func orderCases(records int) []orderCase {
	const hot, few = 1000, 16
	all := []orderCase{
		{name: "python-hot", target: "totals", records: 2 * records, ids: hot, goal: 3},
		{name: "python-many", target: "totals", records: records, ids: records / 2, goal: 1.5},
	}
	for _, c := range []orderCase{
		{name: "python-map-hot", target: "map", ids: hot, goal: 2.5},
		{name: "python-map-few", target: "map", ids: few, goal: 2.5},
		{name: "python-map-many", target: "map", ids: records / 2, goal: 1},
		{name: "python-prefetch-hot", target: "prefetch", ids: hot, goal: 2},
		{name: "python-prefetch-many", target: "prefetch", ids: records / 2, goal: 1},
	} {
		c.records = records
		filled := c
		filled.name, filled.fill = c.name+"-filled", max(c.ids, records/4)
		all = append(all, c, filled)
	}
	return all
}

func orderNames() string {
	var names []string
	for _, c := range orderCases(0) {
		names = append(names, c.name)
	}
	return strings.Join(names, ",")
}

// orderScenarios ask how fast a Python function with typed messages is, beside Quix Streams.
func orderScenarios(o options) (all []scenario) {
	for _, c := range orderCases(o.PythonRecords) {
		title := "Python adds up the orders of " + plot.Thousands(c.ids) + " ids" +
			map[string]string{"map": ", and looks each up in a map", "prefetch": ", and looks each up in a map with prefetch"}[c.target]
		if c.fill > 0 {
			title += "; the maps begin with " + plot.Thousands(c.fill) + " entries"
		}
		all = append(all, inPython(c.name, title, "orders.py", drainView, c.measure))
	}
	return all
}

func (c orderCase) job() job {
	return job{scenario: c.name, input: fmt.Sprint("orders-", c.ids), target: c.target, work: c.workload(), filled: c.fill}
}

func (c orderCase) measure(ctx context.Context, l *lab, s system) (result, error) {
	j := c.job()
	if c.fill == 0 {
		return l.drain(ctx, s, j)
	}
	return l.afterFill(ctx, s, j, j.work, c.fill, func(r *run) (result, error) { return r.measureDrain(ctx, r) })
}

// orderOf is the number of the order in an input. Some inputs repeat an order of the fill and of
// the same id, so a map that finds nothing gives wrong totals.
func (c orderCase) orderOf(seq int) int {
	if c.fill > 0 && seq >= c.fill && (seq/c.ids+seq%c.ids)%repeatedEach == 0 {
		return seq % (c.fill / c.ids * c.ids)
	}
	return seq
}

// workload gives the ids their orders in turn. The ids are scattered, for the reason of newScattered.
func (c orderCase) workload() *workload {
	w := &workload{ids: make([]uint32, c.fill+c.records), rank: make([]int64, c.fill+c.records), parse: parseTotal}
	ids, counts := newScattered(c.ids).ids, make([]int64, c.ids)
	for seq := range w.ids {
		if c.orderOf(seq) == seq {
			counts[seq%c.ids]++
		}
		w.ids[seq], w.rank[seq] = ids[seq%c.ids], counts[seq%c.ids]
	}
	w.value = func(seq uint64) ([]byte, error) {
		return fmt.Appendf(nil, `{"seq":%d,"id":"o-%d","cents":%d,"article":"green tea, 250 g","country":"NO"}`, seq, c.orderOf(int(seq)), orderCents), nil
	}
	return w
}

func parseTotal(_, value []byte) (record.Parsed, error) {
	var total struct {
		Seq          uint64
		Count, Cents int64
	}
	if err := json.Unmarshal(value, &total); err != nil || total.Cents != orderCents*total.Count {
		return record.Parsed{}, fmt.Errorf("%q is no total of orders of %d cents", value, orderCents)
	}
	return record.Parsed{Seq: total.Seq, Count: total.Count}, nil
}
