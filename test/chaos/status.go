package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// This file judges whether status --check tells the truth: it must fail while work stands still, and pass
// afterwards. Time is counted in checks, which a busy machine slows down as it does the workers.

const (
	// checkPause is the pause before each check.
	checkPause = 2 * time.Second
	// mostPasses is how many checks in a row may pass while work stands still. Many problems are reported
	// only after 10 s.
	mostPasses = 8
	// alarmChecks is how many checks in a row must fail: a single one could be chance.
	alarmChecks = 2
)

// unrelatedProblems say nothing about whether work goes on. The first two are reported for a minute after
// their cause, and a run may have fewer workers than its standbys need. Deaths are reported after they have ended.
var unrelatedProblems = []string{"clients-fail", "requests-fail", "runs-failed", "no-standby", "deaths"}

// statusCheck is the result of one status --check.
type statusCheck struct {
	at       time.Time // when it ended
	code     int
	problems []statusProblem
	stderr   string
}

type statusProblem struct{ Kind, What, Why string }

func (c statusCheck) String() string {
	return fmt.Sprintf("exit code %d, problems %v %s", c.code, c.problems, c.stderr)
}

// passes reports whether the exit code is 0, or would be without unrelated and ignored kinds of problems.
func (c statusCheck) passes(ignored ...string) bool {
	counts := func(p statusProblem) bool {
		return !slices.Contains(unrelatedProblems, p.Kind) && !slices.Contains(ignored, p.Kind)
	}
	return c.code == 0 || c.code == 1 && len(c.problems) > 0 && !slices.ContainsFunc(c.problems, counts)
}

// checkStatus runs status --check against the workers in turn.
func (r *run) checkStatus(ctx context.Context) statusCheck {
	worker := r.operator.worker()
	if worker == "" {
		return statusCheck{at: time.Now(), code: -1, stderr: "no worker runs"}
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, r.command, "status", "--check", "--output", "json", "--admin", "http://"+worker)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if cmd.ProcessState == nil && ctx.Err() == nil {
		r.fail(fmt.Errorf("run status: %w", err))
	}
	var status struct{ Troubles []statusProblem }
	_ = json.Unmarshal(out, &status) // a command that gets no answer prints no status; its exit code tells
	c := statusCheck{at: time.Now(), code: cmd.ProcessState.ExitCode(), problems: status.Troubles, stderr: string(bytes.TrimSpace(stderr.Bytes()))}
	r.note("status --check: %v", c)
	return c
}

// expectHealthy waits until status --check passes. No fault may be under way.
func (r *run) expectHealthy(ctx context.Context) {
	var last statusCheck
	if wait.Eventually(ctx, func() bool {
		last = r.checkStatus(ctx)
		return last.passes()
	}) {
		r.healthy++
	} else if ctx.Err() == nil {
		r.violate("false-alarm", "all faults are over and all work is done, but status --check has failed for %v: %v", wait.Patience, last)
	}
}

// alarms reports whether check begins to fail steadily before it has passed too often.
func alarms(check func() statusCheck) bool {
	for passed, failed := 0, 0; failed < alarmChecks; {
		if !check().passes() {
			failed++
		} else if passed, failed = passed+1, 0; passed > mostPasses {
			return false
		}
	}
	return true
}

// expectAlarm demands that status --check fails under a fault that keeps a probe from being committed.
func (h *hazard) expectAlarm(committed func() bool) {
	r := h.run
	alarmed := alarms(func() statusCheck {
		process.Pause(h.ctx, checkPause)
		return r.checkStatus(h.ctx)
	})
	switch {
	case committed():
		h.note("the work went on, so another broker must have become the leader")
		r.skipped(h.kind)
	case alarmed:
		r.alarms += alarmChecks
	default:
		r.violate("false-health", "under %s records wait for their commit, but status --check has passed %d times", h.kind, mostPasses+1)
	}
}

// standstill is the checks of a time in which records waited and no output came.
type standstill []statusCheck

// watchStatus makes checks whenever the output stands still, under any fault, until ctx ends.
func (r *run) watchStatus(ctx context.Context) (all []standstill) {
	var current standstill
	for seen, acknowledged := 0, int64(0); process.Pause(ctx, checkPause); {
		if n := r.entries.count(); n > seen {
			all, current = append(all, current), nil
			seen, acknowledged = n, r.acknowledged.Load()
		} else if r.acknowledged.Load()-acknowledged >= trickle { // a few records may all be for paused addresses
			if c := r.checkStatus(ctx); ctx.Err() == nil {
				current = append(current, c)
			}
		}
	}
	return append(all, current)
}

// judge counts the checks that failed, and returns an error if too many in a row have passed. The suite's
// own reader may be what stood still, so a check may pass if a call since the previous check was committed.
func (s standstill) judge(committed []history.Entry) (failed int, err error) {
	passed := 0
	for i, c := range s {
		worked := func(e history.Entry) bool { return e.At >= s[i-1].at.UnixMilli() && e.At <= c.at.UnixMilli() }
		switch {
		case !c.passes("address-paused"): // the operator nearly always has an address paused
			failed, passed = failed+1, 0
		case i > 0 && slices.ContainsFunc(committed, worked):
			passed = 0
		default:
			passed++
		}
		if passed > mostPasses {
			return failed, fmt.Errorf("records waited and none was processed, but status --check passed %d times in a row until %s", passed, c.at.Format(time.TimeOnly))
		}
	}
	return failed, nil
}

// checkStandstills judges what watchStatus has seen, and counts all checks of the run.
func (r *run) checkStandstills(committed []history.Entry, f *figures) {
	f.Healthy, f.Alarms = r.healthy, r.alarms
	for _, s := range r.standstills {
		failed, err := s.judge(committed)
		if f.Alarms += failed; err != nil {
			r.violate("false-health", "%v", err)
		}
	}
}
