package main

import (
	"fmt"
	"slices"
	"time"
)

const (
	// A drain is measured between these percentages of its outputs. Before, the system warms up. After, some of its partitions have run dry.
	windowFrom, windowTo = 40, 90
	// shortestWindow has a few of the pauses that collectors and stores make.
	shortestWindow = 2 * time.Second
	// mostDrift is the factor by which the halves of a steady window may differ.
	mostDrift = 1.2
	// mostCompiling is the share of the processors that the compilers of a warm JVM may use.
	mostCompiling = 0.05
)

// steadyRule is printed with each report that has windows.
var steadyRule = fmt.Sprintf("A drain is measured from %d %% to %d %% of its outputs, and a latency after a warm-up. A run is steady if that window lasts %v or more,\n"+
	"its halves differ by a factor of at most %v, and a JVM's compilers use at most %v %% of the processors. A ~ marks the other runs.",
	windowFrom, windowTo, shortestWindow, mostDrift, mostCompiling*100)

// window is the part of a run that its figures are from, with the evidence that the system was warm by then.
type window struct {
	After   float64 `json:"afterSeconds"`
	Seconds float64 `json:"seconds"`
	// Drift is the rate, or the median latency, of the second half divided by that of the first. It is 0 if a half is empty.
	Drift     float64 `json:"drift"`
	Compiling float64 `json:"compilingShare"`
}

// doubt says why the window is not steady. It is empty for a steady one, and for a scenario that has no window.
func (w *window) doubt() string {
	switch {
	case w == nil:
		return ""
	case w.Seconds < shortestWindow.Seconds() || w.Drift == 0:
		return "too short"
	case w.Compiling > mostCompiling:
		return "the JVM still compiles"
	case max(w.Drift, 1/w.Drift) > mostDrift:
		return "the halves differ"
	}
	return ""
}

// milestone is a moment just after a commit.
type milestone struct {
	at      time.Duration // since the start of the system
	offsets []int64       // that are committed, by partition of the egress topic
	outputs int           // below these offsets
	used    ledger
}

// rateSince is 0 if both milestones are the same.
func (m milestone) rateSince(before milestone) float64 {
	if m.outputs == before.outputs {
		return 0
	}
	return float64(m.outputs-before.outputs) / (m.at - before.at).Seconds()
}

// course is the milestones of a drain, from its first output to its last.
type course []milestone

// at is the first milestone with that percentage of the outputs.
func (c course) at(percent int) milestone {
	return c[slices.IndexFunc(c, func(m milestone) bool { return m.outputs*100 >= c[len(c)-1].outputs*percent })]
}

// change divides the rate of a late part by that of an early one, both given in percent. It is 0 if one of them came with one commit.
func (c course) change(earlyFrom, earlyTo, lateFrom, lateTo int) float64 {
	early := c.at(earlyTo).rateSince(c.at(earlyFrom))
	if early == 0 {
		return 0
	}
	return c.at(lateTo).rateSince(c.at(lateFrom)) / early
}

// result has the figures of the window. The peak of the memory is that of the whole drain.
func (c course) result(inputs int) result {
	const half = (windowFrom + windowTo) / 2
	from, to, end := c.at(windowFrom), c.at(windowTo), c.at(100)
	res := result{Inputs: inputs, PerSecond: to.rateSince(from), FromStart: end.rateSince(milestone{}), Kept: c.change(0, 33, 66, 100)}
	res.Window = &window{
		After: from.at.Seconds(), Seconds: (to.at - from.at).Seconds(),
		Drift: c.change(windowFrom, half, half, windowTo), Compiling: to.used.compilingSince(from.used),
	}
	to.used.peakRSS = end.used.peakRSS
	to.used.enter(&res, from.used, max(1, to.outputs-from.outputs), 0)
	return res
}

// latencyDrift is the Drift of latencies that are in the order of their records.
func latencyDrift(all []time.Duration) float64 {
	if len(all) < 2 {
		return 0
	}
	all = slices.Clone(all)
	return newSpread(all[len(all)/2:]).P50 / newSpread(all[:len(all)/2]).P50
}
