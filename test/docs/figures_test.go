package docs

import (
	"math"
	"regexp"
	"slices"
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

// TestTheFiguresOfTheReadmeWereMeasured compares each row of the README's comparison with the table that it is rounded from.
func TestTheFiguresOfTheReadmeWereMeasured(t *testing.T) {
	t.Parallel()
	const loop = "Consumer loop, one HTTP call per record"
	readme := find(t, "README.md").prose
	systems := map[string]string{
		loop: "bare loop", "Kafka Streams": "Kafka Streams", "Flink StateFun": "Apache Flink StateFun", "Restate": "[Restate",
		"statefun-kafka": "**statefun-kafka**",
	}
	for _, source := range []struct {
		row, title string
		round      func(float64) float64
	}{
		{"Records/s", "## Throughput", twoDigits},
		{"Median latency", "## Latency", math.Round},
	} {
		_, measured, _ := strings.Cut(find(t, "docs/reference/performance.md").prose, "\n"+source.title+"\n")
		for i, name := range tableRow(t, readme, "| "+loop)[1:] {
			system, shown := systems[strings.TrimSpace(name)], strings.TrimSpace(tableRow(t, readme, source.row)[i+1])
			if shown == "" && system == "" {
				continue
			}
			if system == "" {
				t.Fatalf("the README compares with %s, which was not measured", name)
			}
			cell := strings.TrimSpace(tableRow(t, measured, system)[1])
			if want := source.round(firstFigure(t, cell)); firstFigure(t, shown) != want {
				t.Errorf("%s of %s: the README has %s, and docs/reference/performance.md has %v", source.row, system, shown, want)
			}
		}
	}
}

func TestTheReadmeHasTheMeasuredRateOfPython(t *testing.T) {
	t.Parallel()
	readme, measured := find(t, "README.md").prose, find(t, "docs/reference/performance.md").prose
	for words, cell := range map[string]string{
		"Python process handles": tableRow(t, measured, "[this project's]")[1],
		"Go handles":             tableRow(t, measured, "**statefun-kafka**")[2], // the column of new ids
	} {
		_, shown, _ := strings.Cut(readme, words)
		if got, want := firstFigure(t, shown), twoDigits(firstFigure(t, cell)); got != want {
			t.Errorf("the README says %s %v, and docs/reference/performance.md has %v", words, got, want)
		}
	}
}

func TestTheReadmeHasTheMeasuredRatesBesideQuixStreams(t *testing.T) {
	t.Parallel()
	readme := find(t, "README.md").prose
	systems, shown := tableRow(t, readme, "| Consumer loop"), tableRow(t, readme, "Python records/s")
	measured := tableRow(t, find(t, "docs/reference/performance.md").prose, "totals of 200,000 ids")
	for system, cell := range map[string]string{"statefun-kafka": measured[1], "Quix Streams": measured[2]} {
		column := slices.IndexFunc(systems, func(name string) bool { return strings.TrimSpace(name) == system })
		if want := twoDigits(firstFigure(t, cell)); column < 0 || firstFigure(t, shown[column]) != want {
			t.Errorf("the README does not give %s the measured %v records a second", system, want)
		}
	}
}

// twoDigits rounds to two significant digits.
func twoDigits(n float64) float64 {
	unit := math.Pow(10, math.Floor(math.Log10(n))-1)
	return math.Round(n/unit) * unit
}
