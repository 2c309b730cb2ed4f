package statefuntest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// A loggingTest keeps its log, and may pretend to have failed.
type loggingTest struct {
	*testing.T
	fails bool
	log   string
}

func (l *loggingTest) Failed() bool                    { return l.fails }
func (l *loggingTest) Logf(format string, args ...any) { l.log += fmt.Sprintf(format, args...) }

func TestAFailedTestShowsAWarningThatAnEarlierTestHasGot(t *testing.T) {
	statefun.Text("Hidden")
	f := statefun.Function{Type: "t/f", Invoke: func(*statefun.Context, statefun.Message) error { return nil }}
	statefuntest.New(t, f).Send(f.Type.At("a"), statefun.Bool.Of(true))
	for fails, want := range map[bool]int{false: 0, true: 1} {
		later := &loggingTest{fails: fails}
		t.Run(fmt.Sprint("fails=", fails), func(t *testing.T) {
			later.T = t
			statefuntest.New(later, f)
			statefuntest.New(later, f)
		})
		if got := strings.Count(later.log, `"Hidden" is not of the form`); got != want {
			t.Errorf("with fails=%v, the warning is shown %d times, want %d: %s", fails, got, want, later.log)
		}
	}
}
