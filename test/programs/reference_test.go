package programs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// TestCommandsFlagsAndMetricsOfReleasesStay compares the reference of each release that has one with today's. Tests in test/docs and
// internal/worker hold these pages against the program.
func TestCommandsFlagsAndMetricsOfReleasesStay(t *testing.T) {
	for page, namesIn := range map[string]func(string) names{"commands.md": commandsAndFlags, "metrics.md": metricsAndLabels} {
		today, err := os.ReadFile(filepath.Join(root, "docs", "reference", page))
		must(t, err)
		for _, release := range process.ReleasesSince(process.FourthRelease) {
			t.Run(page+" of "+release, func(t *testing.T) {
				compare(t, namesIn(filesOf(t, release)["docs/reference/"+page]), namesIn(string(today)))
			})
		}
	}
}

var (
	flagRow = regexp.MustCompile("^\\| `(?:(-\\w), )?(--[\\w-]+)( ?)")
	metric  = regexp.MustCompile("`(statefun_\\w+)(?:\\{([\\w,]+)\\})?`")
)

func commandsAndFlags(page string) names {
	all, heading := names{}, ""
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "##") {
			heading = strings.Trim(line, "# \n")
		}
		if strings.HasPrefix(line, "### ") {
			all[heading] = "a command"
		}
		found := flagRow.FindStringSubmatch(line)
		if found == nil {
			continue
		}
		short, long, hasValue := found[1], found[2], found[3] != ""
		all[heading+" "+long] = "a switch"
		if hasValue {
			all[heading+" "+long] = "a flag with a value"
		}
		if short != "" {
			all[heading+" "+short] = long
		}
	}
	return all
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
