package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// TestReleasedWorkersGoOnBesideTheseOnes kills each of three workers, of which the one in the middle is of the previous release.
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
	s := suite{options: o, dir: t.TempDir(), worker: worker}
	if s.options.Earlier, err = process.BuildReleased(t.Context(), filepath.Join("..", ".."), process.Previous); err != nil {
		t.Fatal(err)
	}
	r := s.playOne(t.Context(), c, plan{
		Seed: s.options.Seed, Fleet: fleetCommand, Workers: 3, Standbys: 1, Faults: []plannedFault{{Kind: "kill-each", AfterMs: 1000, Draw: 1}},
		Maps: true, // such a run ends with an upgrade
	})
	t.Logf("%+v", r.Figures)
	if !r.good() {
		notes, _ := os.ReadFile(filepath.Join(r.Folder, "run.log"))
		t.Errorf("%s %v\n%s", r.Error, r.Violations, notes)
	}
	const removable = 4 // the killed workers, and the one that stops for its upgrade
	if f := r.Figures; f.Kills != 3 || f.Removed == 0 || f.Removed > removable || f.Mistaken > 0 {
		t.Errorf("%d workers were killed, and others removed %d of them and %d that lived; want 3, 1 to %d, and 0", f.Kills, f.Removed, f.Mistaken, removable)
	}
}
