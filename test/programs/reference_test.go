package programs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestCommandsFlagsAndMetricsOfReleasesStay compares the reference of the previous release with today's. Tests in test/docs and
// internal/worker/scenario/operators hold these pages against the program.
func TestCommandsFlagsAndMetricsOfReleasesStay(t *testing.T) {
	for page, namesIn := range map[string]func(string) names{"commands.md": commandsAndFlags, "metrics.md": metricsAndLabels} {
		today, err := os.ReadFile(filepath.Join(root, "docs", "reference", page))
		must(t, err)
		t.Run(page, func(t *testing.T) {
			then, now := namesIn(previousFiles(t)["docs/reference/"+page]), namesIn(string(today))
			if len(then) < 100 {
				t.Errorf("%d names were found in the page of the release, want 100 or more", len(then))
			}
			for name, kind := range then {
				if now[name] != kind {
					t.Errorf("%s was %q, and is %q", name, kind, now[name])
				}
			}
		})
	}
}

// names has what kind of thing each name stands for.
type names map[string]string

var (
	flagRow = regexp.MustCompile("^\\| `(?:(-\\w), )?(--[\\w-]+)( ?)")
	metric  = regexp.MustCompile("`(statefun_\\w+)(?:\\{([\\w,]+)\\})?`")
)

func commandsAndFlags(page string) names {
	all, heading, shared := names{}, "", map[string][]string{}
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "##") {
			heading = strings.Trim(line, "# \n")
		}
		if strings.HasPrefix(line, "### ") {
			all[heading] = "a command"
		}
		if list, ok := strings.CutPrefix(line, "[Shared flags](#shared-flags): "); ok {
			for _, name := range strings.Fields(list) {
				addFlag(all, heading, shared[strings.Trim(name, "`,.")])
			}
		}
		if row := flagRow.FindStringSubmatch(line); row != nil && heading == "Shared flags" {
			shared[row[2]] = row
		} else {
			addFlag(all, heading, row)
		}
	}
	return all
}

// addFlag gives a command the flag of a match of flagRow, if there is a match.
func addFlag(all names, command string, row []string) {
	if row == nil {
		return
	}
	short, long, hasValue := row[1], row[2], row[3] != ""
	all[command+" "+long] = "a switch"
	if hasValue {
		all[command+" "+long] = "a flag with a value"
	}
	if short != "" {
		all[command+" "+short] = long
	}
}

func metricsAndLabels(page string) names {
	all := names{}
	for line := range strings.Lines(page) {
		if !strings.HasPrefix(line, "| `statefun_") {
			continue
		}
		listed, meaning, _ := strings.Cut(line, " | ")
		kind := "a counter or a gauge"
		if strings.HasPrefix(meaning, "histogram: ") {
			kind = "a histogram"
		}
		for _, found := range metric.FindAllStringSubmatch(listed, -1) {
			all[found[1]] = kind
			for _, label := range strings.Fields(strings.ReplaceAll(found[2], ",", " ")) {
				all[found[1]+"{"+label+"}"] = "a label"
			}
		}
	}
	return all
}
