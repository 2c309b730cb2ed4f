package worker

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const metricsPage = "../../docs/reference/metrics.md"

// The page is read before the tests begin. Otherwise Go would repeat all tests of this package
// whenever the file has a new date. The tests of the page itself read it again, and so are repeated.
var metricsText, errMetricsText = os.ReadFile(metricsPage)

// known are the metrics of a worker, as docs/reference/metrics.md has them: a test compares that with what a worker registers.
var known struct {
	once sync.Once
	all  map[string]described
}

// sum adds up a counter or gauge over the labels that match; pairs are label, value. One that no worker has is an error, because a
// test would take it for one that is 0. One with labels has no value until something happens, so that it cannot be found out
// from the values.
func sum(t *testing.T, r prometheus.Gatherer, name string, pairs ...string) (total float64) {
	t.Helper()
	if errMetricsText != nil {
		t.Fatal(errMetricsText)
	}
	known.once.Do(func() { known.all = metricsIn(t, metricsText) })
	d, is := known.all[name]
	if !is || d.kind == "histogram" {
		t.Fatalf("no worker has the counter or gauge %s", name)
	}
	for i := 0; i < len(pairs); i += 2 {
		if !slices.Contains(strings.Split(d.labels, ","), pairs[i]) {
			t.Fatalf("metric %s has no label %s", name, pairs[i])
		}
	}
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() != name {
			continue
		}
		for _, m := range f.GetMetric() {
			if labelled(m.GetLabel(), pairs) {
				total += m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
	}
	return total
}

// total is sum as text, of what a Config has.
func total(t *testing.T, r prometheus.Registerer, name string, pairs ...string) string {
	t.Helper()
	return fmt.Sprint(sum(t, r.(prometheus.Gatherer), name, pairs...))
}

func labelled(labels []*dto.LabelPair, pairs []string) bool {
	for i := 0; i < len(pairs); i += 2 {
		if !slices.ContainsFunc(labels, func(l *dto.LabelPair) bool { return l.GetName() == pairs[i] && l.GetValue() == pairs[i+1] }) {
			return false
		}
	}
	return true
}

// Tests of other packages read metrics of built programs, where one that does not exist is 0 as well.
func TestTestsReadMetricsThatExist(t *testing.T) { virtual.Test(t, testTestsReadMetricsThatExist) }

func testTestsReadMetricsThatExist(t *testing.T) {
	docs, read := documented(t), 0
	form := regexp.MustCompile(`metric\("(statefun_[a-z_]*[a-z])"`)
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, found := range form.FindAllStringSubmatch(string(text), -1) {
			read++
			if _, is := docs[found[1]]; !is {
				t.Errorf("%s reads %s, which no worker has", path, found[1])
			}
		}
		return err
	})
	if err != nil || read == 0 {
		t.Errorf("%d metrics are read: %v", read, err)
	}
}
