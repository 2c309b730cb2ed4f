package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
)

// ciTiers are the tiers that CI runs. make test runs the first, and the second needs no turn of its own.
var ciTiers = []string{"test", "race", "programs", "released", "kafka", "sdks", "deploy"}

// survivesStarvation says whether each test of a package runs on the virtual clock, or only
// computes. Such a test passes however little time it gets. A test with a socket or a process meets
// the time-outs of the product, so its package must not be listed here.
func survivesStarvation(p testPackage) bool {
	return within(p.folder, "internal/worker", "internal/admin/adminapi", "internal/admin/console", "internal/admin/operations",
		"internal/cli/admin", "internal/cli/records", "internal/cli/serve", "internal/cli/transfer")
}

// runOthers runs all tiers of CI but the first, and stops after a tier that has failed. The tiers
// with brokers wait half of the time. So most of the race tier runs beside them, at the lowest
// priority, and the rest of it runs in the end.
func (r runner) runOthers(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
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
	var err error
	for _, name := range ciTiers[2:] {
		t, _ := findTier(name)
		if err = run(r, t); err != nil {
			cancel()
			break
		}
	}
	if err == nil {
		err = run(r.only(func(p testPackage) bool { return !survivesStarvation(p) }), race)
	}
	<-ended
	if ctx.Err() == nil {
		fmt.Fprintf(r.out, "== test-race, in the background\n%s", &output)
		backgroundTime.name += ", in the background"
		times, err = append(times, backgroundTime), errors.Join(err, backgroundErr)
	}
	fmt.Fprintln(r.out, timesHeading)
	for _, t := range times {
		fmt.Fprintln(r.out, t, map[bool]string{false: "passed", true: "FAILED"}[t.failed])
	}
	return err
}
