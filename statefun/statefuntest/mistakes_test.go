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
	type hidden struct{ cents int }
	message := statefun.JSON[hidden]("t/Hidden")
	f := statefun.Function{Type: "t/f", Invoke: func(*statefun.Context, statefun.Message) error { return nil }}
	statefuntest.New(t, f).Send(f.Type.At("a"), message.Of(hidden{cents: 5}))
	for fails, want := range map[bool]int{false: 0, true: 1} {
		later := &loggingTest{fails: fails}
		t.Run(fmt.Sprint("fails=", fails), func(t *testing.T) {
			later.T = t
			statefuntest.New(later, f)
			statefuntest.New(later, f)
		})
		if got := strings.Count(later.log, "JSON loses the field cents of statefuntest_test.hidden"); got != want {
			t.Errorf("with fails=%v, the warning is shown %d times, want %d: %s", fails, got, want, later.log)
		}
	}
}
