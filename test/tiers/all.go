package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
)

// ciTiers are the tiers that CI runs. make test runs the first, and the second needs no turn of its own.
var ciTiers = []string{"test", "race", "programs", "kafka", "sdks", "deploy"}

// survivesStarvation says whether each test of a package runs on the virtual clock, or only
// computes. Such a test passes however little time it gets. A test with a socket or a process meets
// the time-outs of the product, so its package must not be listed here.
func survivesStarvation(p testPackage) bool {
	if within(p.folder, "internal/worker") {
		return !within(p.folder, "internal/worker/calls", "internal/worker/httpin", "internal/worker/httpout")
	}
	return within(p.folder, "internal/admin/adminapi", "internal/admin/console", "internal/admin/operations",
		"internal/cli/records", "internal/cli/serve", "internal/cli/transfer")
}

// runOthers runs all tiers of CI but the first, also after one of them has failed. The tiers
// with brokers often wait. So most of the race tier runs beside them, at the lowest
// priority, and the rest of it runs in the end.
func (r runner) runOthers(ctx context.Context) error {
	race, _ := findTier("race")

	var output bytes.Buffer // printed in one piece, after the other tiers
	var backgroundTime tierTime
	var backgroundErr error
	background, ended := r.only(survivesStarvation), make(chan struct{})
	background.out, background.lowPriority = &output, true
	go func() {
		defer close(ended)
		backgroundTime, backgroundErr = background.run(ctx, race)
	}()

	var times []tierTime
	run := func(r runner, t tier) error {
		fmt.Fprintf(r.out, "== test-%s\n", t.name)
		took, err := r.run(ctx, t)
		times = append(times, took)
		return err
	}
	var errs []error
	for _, name := range ciTiers[2:] {
		t, _ := findTier(name)
		errs = append(errs, run(r, t))
	}
	errs = append(errs, run(r.only(func(p testPackage) bool { return !survivesStarvation(p) }), race))
	<-ended
	fmt.Fprintf(r.out, "== test-race, in the background\n%s", &output)
	backgroundTime.name += ", in the background"
	fmt.Fprintln(r.out, timesHeading)
	for _, t := range append(times, backgroundTime) {
		fmt.Fprintln(r.out, t)
	}
	return errors.Join(append(errs, backgroundErr)...)
}
