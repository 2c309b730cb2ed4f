package main

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
)

// checksOf returns a check for each letter, one a second.
func checksOf(letters string) (s standstill) {
	for i, letter := range letters {
		c := map[rune]statusCheck{
			'.': {},
			'0': {problems: []statusProblem{{Kind: "not-ready"}}}, // with the wrong exit code
			'F': {code: 1, problems: []statusProblem{{Kind: "no-standby"}, {Kind: "not-ready"}}},
			'E': {code: 1}, // an error without a status
			'N': {code: 3}, // no answer
			'u': {code: 1, problems: []statusProblem{{Kind: "no-standby"}}},
			'p': {code: 1, problems: []statusProblem{{Kind: "address-paused"}}},
		}[letter]
		c.at = time.Unix(int64(i), 0)
		s = append(s, c)
	}
	return s
}

func TestStatusMustFailSoonAndSteadily(t *testing.T) {
	for letters, want := range map[string]bool{
		"FF": true, "EN": true, "........FF": true,
		".........FF": false, "uuuuuuuuu": false, "000000000": false, "F.F.F.F.F.F.F.F.F.": false,
	} {
		left := checksOf(letters)
		got := alarms(func() (c statusCheck) {
			c, left = left[0], left[1:]
			return c
		})
		if got != want {
			t.Errorf("the checks %s count as an alarm: %v, want %v", letters, got, want)
		}
	}
}

func TestAStandstillMustBeReportedUnlessCallsWereCommitted(t *testing.T) {
	for _, c := range []struct {
		letters string
		callAt  int64
		failed  int
		good    bool
	}{
		{"........FN........", -1, 2, true},
		{"F.........", -1, 1, false},
		{"ppppppppp", -1, 0, false},
		{".........", 4500, 0, true},
		{".........", 8500, 0, false},
	} {
		if failed, err := checksOf(c.letters).judge([]history.Entry{{At: c.callAt}}); failed != c.failed || (err == nil) != c.good {
			t.Errorf("%+v: %d checks failed, and the finding is %v", c, failed, err)
		}
	}
}
