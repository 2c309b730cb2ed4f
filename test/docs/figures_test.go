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

// TestTheFiguresOfTheReadmeWereMeasured compares the README's comparison with the table that it is rounded from.
func TestTheFiguresOfTheReadmeWereMeasured(t *testing.T) {
	readme := find(t, "README.md").prose
	_, measured, _ := strings.Cut(find(t, "docs/performance.md").prose, "\n## Other systems\n")
	systems := map[string]string{
		"Plain consumer": "bare loop", "Kafka Streams": "Kafka Streams", "Flink StateFun": "Apache Flink StateFun", "Restate": "Restate",
		"statefun-kafka": "**statefun-kafka**",
	}
	const throughput, latency = 1, 5 // columns of the measured table
	for i, name := range tableRow(t, readme, "| Plain consumer")[1:] {
		name = strings.Trim(name, " *")
		if systems[name] == "" {
			t.Fatalf("the README compares with %s, which was not measured", name)
		}
		row := tableRow(t, measured, systems[name])
		if got, want := firstFigure(t, tableRow(t, readme, "Records/s")[i+1]), math.Round(firstFigure(t, row[throughput])/1000)*1000; got != want {
			t.Errorf("the README has %v records/s for %s, docs/performance.md %v", got, name, want)
		}
		if got, want := firstFigure(t, tableRow(t, readme, "Median latency")[i+1]), math.Round(firstFigure(t, row[latency])); got != want {
			t.Errorf("the README has a latency of %v ms for %s, docs/performance.md %v ms", got, name, want)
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
