package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// suite is many runs on several brokers.
type suite struct {
	options  options
	progress io.Writer
	dir      string
	worker   string // the worker's program
	results  *results
	cluster  *cluster // of the last run; nil if none runs
}

// outcome is what became of one run.
type outcome struct {
	Plan       plan           `json:"plan"`
	Broker     string         `json:"broker"`
	TookMs     int64          `json:"tookMs"`
	Figures    figures        `json:"figures"`
	Violations []violation    `json:"violations,omitempty"`
	Missed     map[string]int `json:"missedFaults,omitempty"`
	Error      string         `json:"error,omitempty"`
	Repeat     string         `json:"repeat"`
	Folder     string         `json:"folder,omitempty"`
}

func (o *outcome) good() bool { return len(o.Violations) == 0 && o.Error == "" }

// play makes the runs of some parts of the suite.
func (s *suite) play(ctx context.Context, parts ...options) (_ []outcome, err error) {
	if s.worker == "" {
		s.worker = filepath.Join(s.dir, "statefun-kafka")
		if err := process.Build(ctx, s.worker); err != nil {
			return nil, err
		}
	}
	for i := range parts {
		if parts[i].Functions != functionsPython {
			continue
		}
		if parts[i].python, err = findPython(ctx); err != nil {
			return nil, err
		}
	}
	return s.playBatches(ctx, batches(parts...))
}

// runsOn is which runs the i-th kind of brokers has, by the weights of the kinds.
func (o *options) runsOn(i int) (from, to int) {
	before, all := 0, 0
	for j, k := range o.kinds {
		if j == i {
			before = all
		}
		all += k.weight
	}
	return (o.Runs*before + all/2) / all, (o.Runs*(before+o.kinds[i].weight) + all/2) / all
}

func (s *suite) playOn(ctx context.Context, k kind, from, to int) (all []outcome, err error) {
	for n := from; n < to; n++ {
		p := s.plan(n, k)
		k.racks = p.has(kindFollower)
		title := fmt.Sprintf("run %d/%d on Kafka %s, seed %d: %s", n+1, s.options.Runs, k.name, p.Seed, p)
		o, err := s.once(ctx, title, repeat(p.Seed, k.name, s.options.given), func() (outcome, error) {
			if err := s.useCluster(ctx, k); err != nil {
				return outcome{}, err
			}
			o := s.playOne(ctx, s.cluster, p)
			s.cleanUp(ctx, &o)
			return o, nil
		})
		if err != nil {
			return all, err
		}
		all = append(all, o)
	}
	return all, nil
}

// plan is the plan of the n-th run, within what the options say.
func (s *suite) plan(n int, k kind) plan {
	p := draw(s.options.Seed+uint64(n), s.options.faults, s.options.Load, k.brokers)
	if s.options.Fleet != fleetBoth {
		p.Fleet = s.options.Fleet
	} else if s.options.Worker != "" {
		p.Fleet = fleetCommand // an embedded program would test this checkout instead
	}
	p.Maps = s.options.Worker == "" // another program may not have them
	if s.options.Workflows {
		p.addWorkflows(s.options.Load)
	}
	if len(s.options.Settings) > 0 {
		p.Standbys = 0 // whoever gives settings gives all of them
	}
	return p
}

// once makes a run unless its result is known from before an interruption, and prints the result. An interrupted run has no result.
func (s *suite) once(ctx context.Context, title, command string, play func() (outcome, error)) (outcome, error) {
	fmt.Fprintln(s.progress, title)
	if o, known := s.results.find(command); known {
		fmt.Fprintln(s.progress, "  earlier:", o.line())
		return o, nil
	}
	o, err := play()
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return o, err
	}
	o.Repeat = command
	if s.options.Jobs > 1 && o.Broker != "" { // the titles of other runs have been printed since
		fmt.Fprintf(s.progress, "  seed %d: %s\n", o.Plan.Seed, o.line())
	} else {
		fmt.Fprintln(s.progress, " ", o.line())
	}
	return o, s.results.add(command, o)
}

// useCluster starts brokers of a kind, unless those of the last run will do.
func (s *suite) useCluster(ctx context.Context, k kind) (err error) {
	if s.cluster != nil && s.cluster.kind.name == k.name && s.cluster.kind.racks == k.racks {
		return nil
	}
	s.closeCluster(s.options.Keep)
	if s.cluster, err = startCluster(ctx, k, s.dir); err != nil {
		return fmt.Errorf("start Kafka %s: %w", k.name, err)
	}
	return nil
}

func (s *suite) closeCluster(keep bool) {
	if s.cluster == nil {
		return
	}
	s.cluster.close()
	if !keep {
		_ = os.RemoveAll(s.cluster.dir)
	}
	s.cluster = nil
}

// cleanUp removes what a good run has left. A bad run may have left a fault behind, so the next run gets other brokers, and the topics of the
// bad one stay on the disk as evidence.
func (s *suite) cleanUp(ctx context.Context, o *outcome) {
	if !o.good() {
		s.closeCluster(true)
		return
	}
	if !s.options.Keep {
		_ = os.RemoveAll(o.Folder)
	}
	if err := s.cluster.deleteTopics(ctx, "chaos"); err != nil {
		fmt.Fprintf(s.progress, "  the next run gets other brokers: %v\n", err)
		s.closeCluster(s.options.Keep)
	}
}

// repeat is the command line of one run.
func repeat(seed uint64, broker, given string) string {
	return fmt.Sprintf("go run ./test/chaos --seed %d --runs 1 --brokers %s%s", seed, broker, given)
}

func (o *outcome) line() string {
	took := (time.Duration(o.TookMs) * time.Millisecond).Round(100 * time.Millisecond)
	switch {
	case o.Error != "":
		return fmt.Sprintf("FAILED after %v: %s (logs in %s)", took, o.Error, o.Folder)
	case len(o.Violations) > 0:
		return fmt.Sprintf("VIOLATED after %v:%s (logs in %s)", took, summary(o.Violations), o.Folder)
	case o.Broker == "": // a simulation
		return fmt.Sprintf("good, %v", took)
	default:
		return fmt.Sprintf("good, %s, %v", o.Figures.short(), took)
	}
}

// playOne makes one run.
func (s *suite) playOne(ctx context.Context, c *cluster, p plan) (o outcome) {
	began := time.Now()
	o = outcome{Plan: p, Broker: c.kind.name, Folder: filepath.Join(s.dir, fmt.Sprintf("run-%d-%s", p.Seed, c.kind.name))}
	defer func() { o.TookMs = time.Since(began).Milliseconds() }()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stuck := time.AfterFunc(stillLimit, func() { cancel(fmt.Errorf("no further input, fault or transfer was done for %v", stillLimit)) })
	defer stuck.Stop()
	r, err := newRun(ctx, s.options, p, c, o.Folder, s.worker)
	if err != nil {
		o.Error = err.Error()
		return o
	}
	defer r.close()
	r.cancel, r.progress = cancel, func() { stuck.Reset(stillLimit) }
	r.entries.onProgress(r.progress)
	if err = r.play(ctx); err == nil {
		o.Figures, err = r.settle(ctx)
	}
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	if err != nil {
		o.Error = err.Error()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	o.Violations, o.Missed = r.violations, r.missed
	return o
}

// stillLimit is how long a run may go on without progress. It is longer than the longest fault, the audit, and the waits that say
// what hangs.
const stillLimit = 5 * time.Minute
