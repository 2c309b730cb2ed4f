package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark/plot"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

const (
	pythonWindow = pythonPrefix + "window"
	// windowMillis is the usual size of a window, and perWindow its number of payments.
	windowMillis, perWindow = 1000, 10
	// warmRounds come before the backlog: a window with one payment, and the payment that closes it.
	warmRounds = 2
)

// tumbling is a stream of payments. In each round, each id pays once.
type tumbling struct {
	ids, windows int
	size         int64 // of a window, in milliseconds
	begin        int64 // of the warm-up's window, in milliseconds
}

// tumblingSum asks how fast a Python function sums by windows, beside Quix Streams.
func tumblingSum(o options) scenario {
	title := fmt.Sprintf("Python sums the payments of %s ids in tumbling windows of %d records", plot.Thousands(o.IDs), perWindow)
	return inPython(pythonWindow, title, "tumbling.py", drainView, func(ctx context.Context, l *lab, s system) (result, error) {
		// Quix Streams gives its output the time of the window, which must be within the topic's retention.
		t := tumbling{ids: o.IDs, windows: max(1, o.PythonRecords/o.IDs/perWindow), size: windowMillis, begin: time.Now().Add(-time.Hour).Unix() * 1000}
		inputs, warm := t.payments(), warmRounds*t.ids
		j := job{scenario: pythonWindow, target: t.target(), work: t.sums(), filled: t.ids}
		return l.afterFill(ctx, s, j, inputs, warm, func(r *run) (result, error) { return r.measureWhole(ctx, len(inputs.ids)-warm) })
	})
}

// target tells the programs the size of a window.
func (t tumbling) target() string { return fmt.Sprint("window-", t.size) }

// payment gives the time of an input since begin, and its amount. Quix Streams closes a window only
// at its key's next record, so the warm-up and the backlog each end with a round of 0 cents.
func (t tumbling) payment(seq int) (millis, cents int64) {
	round, cents := seq/t.ids-warmRounds, int64(1+seq%97)
	if round == -1 || round == t.windows*perWindow {
		cents = 0
	}
	if round < 0 {
		return int64(round+warmRounds) * t.size, cents
	}
	return warmRounds*t.size + int64(round)*t.size/perWindow, cents
}

func (t tumbling) inputs() int { return (warmRounds + t.windows*perWindow + 1) * t.ids }

// inTurn gives n inputs or outputs to the ids in turn.
func (t tumbling) inTurn(n int) *workload {
	w := &workload{ids: make([]uint32, n), rank: make([]int64, n), unordered: true}
	for seq := range w.ids {
		w.ids[seq] = uint32(seq % t.ids)
	}
	return w
}

func (t tumbling) payments() *workload {
	w := t.inTurn(t.inputs())
	w.value = func(seq uint64) ([]byte, error) {
		millis, cents := t.payment(int(seq))
		return fmt.Appendf(nil, `{"time":%d,"cents":%d}`, t.begin+millis, cents), nil
	}
	return w
}

// sums is what the checker expects: an output for each window of each id, whose count is the sum.
func (t tumbling) sums() *workload {
	w := t.inTurn((1 + t.windows) * t.ids)
	first := map[int64]int{} // the number of a window's first output, by the window's start
	for seq := range t.inputs() {
		millis, cents := t.payment(seq)
		if cents == 0 {
			continue
		}
		start := t.begin + millis - millis%t.size
		if _, known := first[start]; !known {
			first[start] = len(first) * t.ids
		}
		w.rank[first[start]+seq%t.ids] += cents
	}
	w.parse = func(key, value []byte) (record.Parsed, error) {
		var sum struct{ Start, End, Cents int64 }
		err := json.Unmarshal(value, &sum)
		seq, known := first[sum.Start]
		if err != nil || !known || sum.End != sum.Start+t.size {
			return record.Parsed{}, fmt.Errorf("%q is the sum of no window with payments", value)
		}
		id, err := strconv.Atoi(strings.TrimPrefix(string(key), "id-"))
		return record.Parsed{Seq: uint64(seq + id), Count: sum.Cents}, err
	}
	return w
}

// measureWhole times a backlog from now to its last output. Outputs do not show the progress of
// windows, because the worker's timers wait for the earlier records.
func (r *run) measureWhole(ctx context.Context, inputs int) (result, error) {
	before, err := r.ledger()
	if err != nil {
		return result{}, err
	}
	passed, err := r.follow(ctx, r)
	if err != nil {
		return result{}, err
	}
	end := passed.at(100)
	rate := float64(inputs) / end.at.Seconds()
	res := result{Inputs: inputs, PerSecond: rate, FromStart: rate, Problems: r.reader.problems()}
	end.used.enter(&res, before, inputs, 0)
	return res, nil
}
