package timed

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// Margin is how long before the due time Kafka must have acknowledged a record, so that the worker promises its place before the timer.
const Margin = 250 * time.Millisecond

// fewestProven is how many cases with several records in time each application needs.
const fewestProven = 3

// Checker holds the results against the records. It calls a record in time only if Kafka's acknowledgement had arrived more than Margin before
// the case was due. So a busy machine lessens what is proven, and causes no false finding. The workers must have the checker's clock.
type Checker struct {
	// WholeApplication says that timers wait for the records of all functions. Only then must a relayed payment come before its timer.
	WholeApplication bool

	mu      sync.Mutex
	records []record // by the number of the event
	results []result // in the order of their topic
	next    int64    // the offset after the last result
	wrong   []string
}

// record is what the checker knows of an event.
type record struct {
	of    Case
	place string
	ahead time.Duration // from the acknowledgement to the due time
}

func (r record) inTime() bool { return r.ahead > Margin }

// Report is what a checker has found.
type Report struct {
	// Overtaken names the records that were in time, and came after their timer.
	Overtaken []string
	// Missing names the records that are in no result yet.
	Missing []string
	// Wrong names the records that are in several results, timers that came early, and failures of the load.
	Wrong []string
	// Unproven names the applications that had too few cases to tell.
	Unproven []string
	// Proven counts the cases with several records in time, Unpaid those with one record only, and Late the others.
	Proven, Unpaid, Late int
}

func (c *Checker) expect(of Case) (number int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.records = append(c.records, record{of: of})
	return len(c.records) - 1
}

func (c *Checker) acknowledge(number int, place string, at time.Time, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := &c.records[number]
	if err != nil {
		c.wrong = append(c.wrong, fmt.Sprintf("a record of %s was not written: %v", r.of, err))
		return
	}
	r.place, r.ahead = place, time.UnixMilli(r.of.Due).Sub(at)
}

// Add takes a committed record of the topic Results. The topic may be read from its beginning several times.
func (c *Checker) Add(r *kgo.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Offset < c.next {
		return
	}
	c.next = r.Offset + 1
	var got result
	err := json.Unmarshal(r.Value, &got)
	switch {
	case err != nil:
		c.wrong = append(c.wrong, fmt.Sprintf("%.100q is no result: %v", r.Value, err))
	case len(got.Numbers) == 0 && got.Case.Function != cancelling:
		c.wrong = append(c.wrong, fmt.Sprintf("the timer of %s found no records: it came twice, or their state is lost", got.Case))
	case got.At < got.Case.Due && !got.Cancelled:
		c.wrong = append(c.wrong, fmt.Sprintf("the timer of %s came %d ms early", got.Case, got.Case.Due-got.At))
	}
	c.results = append(c.results, got)
}

// Check judges the results so far.
func (c *Checker) Check() Report {
	c.mu.Lock()
	defer c.mu.Unlock()
	report := Report{Wrong: slices.Clone(c.wrong)}
	first, times := map[Case]result{}, map[Event]int{}
	for _, r := range slices.Backward(c.results) {
		first[r.Case] = r
		if r.Case.Function == cancelling && len(r.Numbers) == 0 && c.allInTime(r.Case) && c.promised(cancelling) {
			report.Overtaken = append(report.Overtaken, fmt.Sprintf("the timer of %s came although a record that was in time cancelled it", r.Case))
		}
		for _, n := range r.Numbers {
			times[Event{Case: r.Case, Number: n}]++
		}
	}
	for n, r := range c.records {
		switch count := times[Event{Case: r.of, Number: n}]; {
		case count == 0:
			report.Missing = append(report.Missing, fmt.Sprintf("no result of %s has the record of %s", r.of, r.place))
		case count > 1:
			report.Wrong = append(report.Wrong, fmt.Sprintf("the results of %s have the record of %s %d times", r.of, r.place, count))
		case r.inTime() && c.promised(r.of.Function) && !slices.Contains(first[r.of].Numbers, n):
			report.Overtaken = append(report.Overtaken, fmt.Sprintf("the timer of %s overtook the record of %s, which Kafka had %v before; the timer came after %d ms",
				r.of, r.place, r.ahead.Round(time.Millisecond), first[r.of].At-r.of.Due))
		}
	}
	c.count(&report)
	return report
}

func (c *Checker) promised(function statefun.TypeName) bool {
	return function != relayed || c.WholeApplication
}

func (c *Checker) allInTime(of Case) bool {
	return !slices.ContainsFunc(c.records, func(r record) bool { return r.of == of && !r.inTime() })
}

// count finds out how much the records can prove.
func (c *Checker) count(r *Report) {
	all, inTime, proven := map[Case]int{}, map[Case]int{}, map[statefun.TypeName]int{}
	for _, one := range c.records {
		all[one.of]++
		if one.inTime() {
			inTime[one.of]++
		}
	}
	for of, n := range all {
		switch {
		case n == 1:
			r.Unpaid++
		case !c.promised(of.Function):
		case inTime[of] > 1:
			r.Proven++
			proven[of.Function]++
		default:
			r.Late++
		}
	}
	for _, a := range applications {
		if n := proven[a.function]; n < fewestProven && c.promised(a.function) {
			r.Unproven = append(r.Unproven, fmt.Sprintf("Kafka has acknowledged the records of %d cases of %s in time, want %d", n, a.function, fewestProven))
		}
	}
	if r.Unpaid == 0 {
		r.Unproven = append(r.Unproven, "no order was left without a payment")
	}
}
