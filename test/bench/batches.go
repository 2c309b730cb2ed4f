package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

const batchSink, batchMap = pythonPrefix + "batch-postgres", pythonPrefix + "batch-stateless"

// batchScenarios ask what a record costs in a batch function, beside Quix Streams.
func batchScenarios(o options) []scenario {
	one := func(name, title, target string, measure func(*run, context.Context) (result, error)) scenario {
		return inPythonOf(sdks.PostgresClient, name, title, "batches.py", batchView, func(ctx context.Context, l *lab, s system) (result, error) {
			j := job{scenario: name, input: "batches", target: target, work: shape{perID: 1}.workload(o.BatchRecords)}
			return l.onBacklog(ctx, s, j, func(r *run) (result, error) { return measure(r, ctx) })
		})
	}
	return []scenario{
		one(batchSink, "Python writes a topic to PostgreSQL", "postgres", (*run).measureSink),
		one(batchMap, "Python maps batches without state", "stateless", (*run).measureMap),
	}
}

// wholeMicros is the processor time of a system together with its functions.
func wholeMicros(r *result) float64 { return r.CPUMicros + r.FunctionMicros }

var batchView = view{"CPU µs with Python\t" + drainView.head, func(t table, r *result) string {
	return fmt.Sprintf("%.1f\t%s", wholeMicros(r), drainView.line(t, r))
}}

// wholeCost is a drain's result with the processor time since the start. A worker reads ahead, so
// a window in the middle would miss a part of what its records cost.
func (c course) wholeCost(before ledger, inputs int) result {
	res := c.result(inputs)
	c.at(100).used.enter(&res, before, inputs, 0)
	return res
}

func (r *run) measureMap(ctx context.Context) (res result, err error) {
	before, err := r.ledger()
	if err != nil {
		return res, err
	}
	if err := r.start(); err != nil {
		return res, err
	}
	passed, err := r.follow(ctx, r)
	if err != nil {
		return res, err
	}
	res = passed.wholeCost(before, len(r.work.ids))
	res.Problems = r.reader.problems()
	return res, nil
}

// sinkTable is the table that a run fills.
type sinkTable struct {
	database *measured
	address  string // of python/table.py
}

// measureSink gives the run a new database, and checks that each record is in it once.
func (r *run) measureSink(ctx context.Context) (res result, err error) {
	python, err := sdks.PostgresClient(ctx)
	if err != nil {
		return result{Missing: err.Error()}, ctx.Err()
	}
	database, err := debian.StartPostgres(ctx, r.dir)
	if errors.Is(err, exec.ErrNotFound) {
		return result{Missing: err.Error()}, ctx.Err()
	}
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, r.end(), database.Close()) }()
	r.settings = database.Environment()
	command := slices.Concat([]string{"env"}, r.settings, []string{python, filepath.Join("test", "bench", "python", "table.py")})
	counter, address, err := startServer(filepath.Join(r.dir, "table.log"), command)
	if counter != nil {
		defer counter.stop()
	}
	if err != nil {
		return res, err
	}
	orders, inputs := sinkTable{&measured{database.Process()}, address}, len(r.work.ids)
	before, err := orders.milestone(r, 0)
	if err != nil {
		return res, err
	}
	if err := r.start(); err != nil {
		return res, err
	}
	passed, err := orders.follow(ctx, r)
	if err != nil {
		return res, err
	}
	res = passed.wholeCost(before.used, inputs)
	res.Problems, err = orders.problems(ctx, inputs)
	return res, err
}

// follow notes the course of a run until the table has committed a row for each input.
func (t sinkTable) follow(ctx context.Context, r *run) (passed course, err error) {
	inputs, step := len(r.work.ids), -1
	for {
		written, err := t.count("written")
		if err != nil {
			return nil, err
		}
		if now := written * milestones / inputs; written > 0 && now > step {
			m, err := t.milestone(r, written)
			if err != nil {
				return nil, err
			}
			passed, step = append(passed, m), now
		}
		if written >= inputs {
			if committed, err := t.count("committed"); err != nil || committed >= inputs {
				return passed, err
			}
		}
		if r.alive() != nil || time.Since(r.started) > r.patience() {
			return nil, fmt.Errorf("%s has ended or run out of time, with %d rows for %d inputs; %s", r.system.Title, written, inputs, r.tails())
		}
		if err := rest(ctx, lookEvery); err != nil {
			return nil, err
		}
	}
}

// milestone adds the database's time to the broker's. Otherwise it would pass for that of a busy machine.
func (t sinkTable) milestone(r *run, written int) (milestone, error) {
	at := time.Since(r.started)
	used, err := r.ledger()
	if err != nil {
		return milestone{}, err
	}
	database, err := t.database.usage()
	used.broker += database.CPU
	return milestone{at: at, outputs: written, used: used}, err
}

func (t sinkTable) problems(ctx context.Context, inputs int) ([]string, error) {
	if err := rest(ctx, settle); err != nil {
		return nil, err
	}
	rows, err := t.count("committed")
	if err != nil {
		return nil, err
	}
	distinct, err := t.count("distinct")
	if err != nil || rows == inputs && distinct == inputs {
		return nil, err
	}
	return []string{fmt.Sprintf("%d rows have %d of %d inputs", rows, distinct, inputs)}, nil
}

func (t sinkTable) count(what string) (n int, err error) {
	response, err := http.Get("http://" + t.address + "/" + what)
	if err == nil {
		defer response.Body.Close()
		err = json.NewDecoder(response.Body).Decode(&n)
	}
	if err != nil {
		return 0, fmt.Errorf("count the %s rows: %w", what, err)
	}
	return n, nil
}
