package main

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/durations"
)

func TestTheSystemdUnitAllowsEveryDrain(t *testing.T) {
	t.Parallel()
	seconds := regexp.MustCompile(`(?m)^TimeoutStopSec=(\d+)$`).FindStringSubmatch(topFile(t, "release/files/statefun-kafka.service"))
	if seconds == nil {
		t.Fatal("the unit has no TimeoutStopSec in seconds")
	}
	limit, _ := time.ParseDuration(seconds[1] + "s")
	if drain := limit - 4*time.Second; durations.CheckDrain(drain) == nil {
		t.Errorf("a module may ask for a drain of %v, and systemd kills the worker after %v", drain, limit)
	}
}

func TestReleasesAreBuiltWithThePatchesOfGo(t *testing.T) {
	t.Parallel()
	series := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(topFile(t, "go.mod"))[1]
	for _, name := range []string{"ci.yml", "release.yml"} {
		workflow := topFile(t, ".github/workflows/"+name)
		for _, want := range []string{"go-version: '" + series + "'", "check-latest: true"} {
			if strings.Count(workflow, want) < strings.Count(workflow, "actions/setup-go") {
				t.Errorf("%s sets up Go without %s", name, want)
			}
		}
	}
}
