package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// TestReleasedWorkersGoOnBesideTheseOnes kills each of three workers, of which the one in the middle has a released version.
func TestReleasedWorkersGoOnBesideTheseOnes(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	if err := realkafka.Available(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	o, err := parseFlags([]string{"--seed", "1", "--load", shortLoad.String(), "--fleet", fleetCommand, "--brokers", realkafka.Version4})
	if err != nil {
		t.Fatal(err)
	}
	worker := filepath.Join(dir, "statefun-kafka")
	if err := process.Build(t.Context(), worker); err != nil {
		t.Fatal(err)
	}
	c, err := startCluster(t.Context(), o.kinds[0], dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.close)
	for _, release := range process.Releases {
		t.Run(release, func(t *testing.T) { playBeside(t, suite{options: o, dir: t.TempDir(), worker: worker}, c, release) })
	}
}

func playBeside(t *testing.T, s suite, c *cluster, release string) {
	var err error
	if s.options.Earlier, err = process.BuildReleased(t.Context(), filepath.Join("..", ".."), release); err != nil {
		t.Fatal(err)
	}
	r := s.playOne(t.Context(), c, plan{
		Seed: s.options.Seed, Fleet: fleetCommand, Workers: 3, Standbys: 1, Faults: []plannedFault{{Kind: "kill-each", AfterMs: 1000, Draw: 1}},
		Maps: slices.Contains(process.ReleasesSince(process.FifthRelease), release), // from the last one without maps on; such a run ends with an upgrade
	})
	t.Logf("%+v", r.Figures)
	if !r.good() {
		notes, _ := os.ReadFile(filepath.Join(r.Folder, "run.log"))
		t.Errorf("%s %v\n%s", r.Error, r.Violations, notes)
	}
	removable := 3
	if release == process.FirstRelease {
		removable = 2 // it tells nobody its admin address, so nobody may remove it from the group, neither while it lives nor when it has died
	}
	if r.Plan.Maps {
		removable++ // the worker that stops for its upgrade
	}
	if f := r.Figures; f.Kills != 3 || f.Removed == 0 || f.Removed > removable || f.Mistaken > 0 {
		t.Errorf("%d workers were killed, and others removed %d of them and %d that lived; want 3, 1 to %d, and 0", f.Kills, f.Removed, f.Mistaken, removable)
	}
}
