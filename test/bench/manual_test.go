package main

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

// benchCommand finds runs of this program in a page. The scenarios are missing from its match if they are the usual ones.
var benchCommand = regexp.MustCompile("make bench[ `\n]|go run \\./test/bench [^`\n]*-scenarios ([a-z0-9,:+-]+)")

// TestTheCommandsOfTheManualMeasureWhatItSays keeps pages from citing make bench for scenarios that it does not run.
func TestTheCommandsOfTheManualMeasureWhatItSays(t *testing.T) {
	for page, claimed := range map[string]string{
		"docs/internals/recovery.md": "ten-all,storm",
		"test/bench/README.md":       "promises-all,drain,distinct,hops,latency-200,latency-2000,waiting-all,failover-all,ten-all,sdks-python,saga-all,steps-all,map-all,distinct-restart",
	} {
		text, err := os.ReadFile("../../" + page)
		if err != nil {
			t.Fatal(err)
		}
		var run []string
		for _, command := range benchCommand.FindAllStringSubmatch(string(text), -1) {
			asked := command[1]
			if asked == "" {
				asked = usualScenarios
			}
			questions, err := plan(options{Scenarios: asked})
			if err != nil {
				t.Errorf("%s: %s: %v", page, command[0], err)
			}
			for _, q := range questions {
				run = append(run, q.Name)
			}
		}
		for _, name := range split(families.Replace(claimed)) {
			if !slices.Contains(run, name) {
				t.Errorf("%s relies on the scenario %s, which none of its commands runs", page, name)
			}
		}
	}
}
