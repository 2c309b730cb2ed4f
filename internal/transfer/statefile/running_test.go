package statefile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// someWorkers are workers in memory. Each obstacle is met as often as it says.
type someWorkers struct {
	has       map[string]string // values by id and state
	obstacles map[string]int    // Busy, by id
	largest   int               // of the requests
	halves    int               // addresses of which a request had only a part
	err       error
}

func (w *someWorkers) Write(_ context.Context, values []*Value, _ bool) (left []Unwritten, err error) {
	if w.err != nil {
		return nil, w.err
	}
	w.largest = max(w.largest, len(values))
	seen := map[string]int{}
	for _, v := range values {
		seen[v.Address.ID]++
	}
	for i, v := range values {
		id := v.Address.ID
		if w.obstacles[id] > 0 {
			left = append(left, Unwritten{i, Busy, "a call is in flight"})
			continue
		}
		if seen[id]%2 == 1 && strings.HasPrefix(id, "pair") {
			w.halves++
		}
		w.has[id+" "+v.State+(&entry{Value: v}).name().key] = string(v.Bytes)
	}
	for id := range seen {
		w.obstacles[id]--
	}
	return left, nil
}

func importThrough(t *testing.T, w *someWorkers, lines io.Reader) (*Report, error) {
	t.Helper()
	m, err := module.Bare("app", []string{"127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	r := &running{importer: newImporter(&offline.Application{}, &Config{Module: m}, false), to: w, later: map[valueName]*entry{}, moved: time.Now()}
	r.sizes, r.largest = recordsize.New(recordsize.Config{RecordBytes: 1 << 20}), 1<<20
	return r.report.ended(r.sendAll(t.Context(), lines))
}

func lineOf(id, state, value string) string {
	return fmt.Sprintf(`{"function": "t/f", "id": %q, "state": %q, "type": "t/raw", "value": %q}`+"\n", id, state, value)
}

func TestTheLastValueOfAStateCounts(t *testing.T) {
	w := &someWorkers{has: map[string]string{}, obstacles: map[string]int{"ada": 2}}
	var lines strings.Builder
	lines.WriteString(lineOf("ada", "a", "first") + lineOf("ada", "a", "second") + lineOf("ada", "b", "only"))
	for i := range 2*togetherValues + 1 {
		lines.WriteString(lineOf(fmt.Sprint("pair-", i/2), fmt.Sprint("s", i%2), "x"))
	}
	lines.WriteString(lineOf(fmt.Sprint("pair-", togetherValues), "s1", "x") + lineOf("ada", "a", "third"))
	report, err := importThrough(t, w, strings.NewReader(lines.String()))
	if err != nil || report.Values != 2*togetherValues+6 || report.Refused != 0 {
		t.Fatalf("%+v, %v", report, err)
	}
	if w.largest > togetherValues+1 {
		t.Errorf("a request had %d values", w.largest)
	}
	if w.has["ada a"] != "third" || w.has["ada b"] != "only" || w.halves > 0 || len(w.has) != 2*togetherValues+4 {
		t.Errorf("%q and %q, %d addresses in two parts, %d values", w.has["ada a"], w.has["ada b"], w.halves, len(w.has))
	}
}

func TestAnInterruptedImportSaysHowToGoOn(t *testing.T) {
	w := &someWorkers{has: map[string]string{}, obstacles: map[string]int{}, err: errors.New("no such token")}
	if _, err := importThrough(t, w, strings.NewReader(lineOf("ada", "a", "first"))); err == nil || err.Error() != "no such token" {
		t.Error(err)
	}
}

// A request has room for the names too.
func TestLongNamesCountForARequest(t *testing.T) {
	w := &someWorkers{has: map[string]string{}, obstacles: map[string]int{}}
	var lines strings.Builder
	long := strings.Repeat("k", 11_000)
	for i := range 100 {
		lines.WriteString(lineOf(fmt.Sprint(long, i), "a", "x"))
	}
	if report, err := importThrough(t, w, strings.NewReader(lines.String())); err != nil || report.Values != 100 {
		t.Fatalf("%+v, %v", report, err)
	}
	if w.largest*len(long) > togetherBytes {
		t.Errorf("a request had %d values with ids of %d bytes", w.largest, len(long))
	}
}

// Versions that know no requests of web clients export them as states.
func TestRequestsOfWebClientsAreNotImported(t *testing.T) {
	w := &someWorkers{has: map[string]string{}, obstacles: map[string]int{}}
	web := strings.Replace(lineOf("ada", "request", "x"), "t/f", "statefun.http/0a1b2c", 1)
	other := strings.Replace(lineOf("ada", "count", "x"), "t/f", "statefun.http/0a1b2c", 1)
	report, err := importThrough(t, w, strings.NewReader(lineOf("ada", "a", "first")+web+other))
	if err != nil || report.Values != 1 || report.Refused != 1 || len(w.has) != 1 {
		t.Errorf("%+v, %v, want one value, and a refusal of the state that no function can have", report, err)
	}
}
