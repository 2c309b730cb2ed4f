package docs

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var figure = regexp.MustCompile(`[0-9][0-9,]*(\.[0-9]+)?`)

// firstFigure is the first number in a text.
func firstFigure(t *testing.T, text string) float64 {
	t.Helper()
	n, err := strconv.ParseFloat(strings.ReplaceAll(figure.FindString(text), ",", ""), 64)
	if err != nil {
		t.Fatalf("%q has no figure", text)
	}
	return n
}

// tableRow returns the cells of the first row of a table that starts as given, beginning with its first one.
func tableRow(t *testing.T, text, start string) []string {
	t.Helper()
	_, row, found := strings.Cut(text, "\n| "+start)
	if !found {
		t.Fatalf("no row of a table starts with %q", start)
	}
	row, _, _ = strings.Cut(start+row, " |\n")
	return strings.Split(row, "|")
}

// TestTheFiguresOfTheReadmeWereMeasured compares each row of the README's comparison with the table of the one run that it is rounded from.
func TestTheFiguresOfTheReadmeWereMeasured(t *testing.T) {
	const loop = "Consumer loop, one HTTP call per record"
	readme := find(t, "README.md").prose
	systems := map[string]string{
		loop: "bare loop", "Kafka Streams": "Kafka Streams", "Flink StateFun": "Apache Flink StateFun", "Restate": "Restate",
		"statefun-kafka": "**statefun-kafka**",
	}
	for _, source := range []struct {
		row, page, title string
		roundedTo        float64
	}{
		{"Records/s", "docs/performance.md", "## Other systems", 1000},
		{"Median latency", "docs/performance.md", "## Latency in a later run", 1},
	} {
		_, measured, _ := strings.Cut(find(t, source.page).prose, "\n"+source.title+"\n")
		for i, name := range tableRow(t, readme, "| "+loop)[1:] {
			system, shown := systems[strings.TrimSpace(name)], strings.TrimSpace(tableRow(t, readme, source.row)[i+1])
			if system == "" {
				t.Fatalf("the README compares with %s, which was not measured", name)
			}
			if shown == "not in this run" && !strings.Contains(measured, "\n| "+system) {
				continue
			}
			want := math.Round(firstFigure(t, tableRow(t, measured, system)[1])/source.roundedTo) * source.roundedTo
			if firstFigure(t, shown) != want {
				t.Errorf("%s of %s: the README has %s, and %s has %v", source.row, system, shown, source.page, want)
			}
		}
	}
}

// TestTheRangesOfLatencyIncludeTheTable keeps the text from promising less than the run that is shown above it.
func TestTheRangesOfLatencyIncludeTheTable(t *testing.T) {
	page := find(t, "docs/performance.md").prose
	ranges := regexp.MustCompile(`from\s+([0-9.]+)\s+to\s+([0-9.]+)\s+ms\s+at\s+([0-9,]+/s)`).FindAllStringSubmatch(page, -1)
	if len(ranges) == 0 {
		t.Fatal("docs/performance.md does not say how the 99th percentile varies")
	}
	const p99 = 3
	for _, r := range ranges {
		if shown := firstFigure(t, tableRow(t, page, r[3]+", **statefun-kafka**")[p99]); shown < firstFigure(t, r[1]) || shown > firstFigure(t, r[2]) {
			t.Errorf("docs/performance.md says %q, and its table has %v ms", r[0], shown)
		}
	}
}
