package timed

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestTheCheckerJudgesOnlyByWhatIsProven(t *testing.T) {
	order := Case{Function: applications[0].function, ID: "o", Due: 1000}
	type counts struct{ overtaken, missing, wrong, proven int }
	for name, c := range map[string]struct {
		paid, fired int64
		results     [][]int
		want        counts
	}{
		"paid in time":                 {749, 1000, [][]int{{0, 1}}, counts{proven: 1}},
		"overtaken":                    {749, 1000, [][]int{{0}, {1}}, counts{overtaken: 1, proven: 1}},
		"acknowledged late":            {750, 1000, [][]int{{0}, {1}}, counts{}},
		"acknowledged late, and taken": {750, 1000, [][]int{{0, 1}}, counts{}},
		"no timer":                     {749, 1000, nil, counts{missing: 2, proven: 1}},
		"an early timer":               {749, 999, [][]int{{0, 1}}, counts{wrong: 1, proven: 1}},
		"a timer twice":                {749, 1000, [][]int{{0, 1}, {}}, counts{wrong: 1, proven: 1}},
		"a payment twice":              {749, 1000, [][]int{{0, 1}, {1}}, counts{wrong: 1, proven: 1}},
	} {
		checker := Checker{WholeApplication: true}
		checker.acknowledge(checker.expect(order), Orders, time.UnixMilli(0), nil)
		checker.acknowledge(checker.expect(order), Payments, time.UnixMilli(c.paid), nil)
		for offset, numbers := range c.results {
			value, err := json.Marshal(result{Case: order, Numbers: numbers, At: c.fired})
			if err != nil {
				t.Fatal(err)
			}
			checker.Add(&kgo.Record{Offset: int64(offset), Value: value})
		}
		r := checker.Check()
		if got := (counts{len(r.Overtaken), len(r.Missing), len(r.Wrong), r.Proven}); got != c.want {
			t.Errorf("%s: the report is %+v, want %+v", name, r, c.want)
		}
		if len(r.Unproven) != len(applications)+1 {
			t.Errorf("%s: one case is too little for each application, and none is unpaid; the report says %q", name, r.Unproven)
		}
	}
}

func TestARecordBehindItsTimerIsFoundInEachApplication(t *testing.T) {
	for _, a := range applications {
		order := Case{Function: a.function, ID: "o", Due: 1000}
		checker := Checker{WholeApplication: true}
		for _, topic := range a.topics[:2] {
			number := checker.expect(order)
			checker.acknowledge(number, topic, time.UnixMilli(0), nil)
			checker.results = append(checker.results, result{Case: order, Numbers: []int{number}, At: order.Due})
		}
		if len(checker.Check().Overtaken) == 0 {
			t.Errorf("%s: no record counts as overtaken", a.function)
		}
	}
}
