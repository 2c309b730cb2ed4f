package lookback_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/lookback"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// stateIn shows the states in a minute, with a question mark for a doubt.
func stateIn(t *testing.T, r lookback.Topic, at int, today string) string {
	t.Helper()
	return stateFor(t, r, lookback.StateQuery{Address: ada, At: minute(at), Search: time.Hour}, today)
}

func stateFor(t *testing.T, r lookback.Topic, q lookback.StateQuery, today string) string {
	t.Helper()
	for _, v := range call(0, strings.Fields(today)...).States {
		q.Today = append(q.Today, control.StateValue{Name: v.Name, Value: control.Value{Type: v.Type, Bytes: v.Value}})
	}
	past, err := lookback.StateAt(t.Context(), r, q)
	if err != nil {
		t.Fatal(err)
	}
	var states []string
	for _, s := range past {
		text := s.Name + "="
		if s.Value != nil {
			text += string(s.Value.Bytes)
		}
		if s.Doubt != "" {
			text += "?"
		}
		states = append(states, text)
	}
	return strings.Join(states, " ")
}

func TestAStateThatDependsOnAWrongClockIsNotCertain(t *testing.T) {
	for name, c := range map[string]struct {
		calls       calls
		today, want string // in minute 5
	}{
		"ahead for one call":             {calls{call(1, "n=>1"), call(12, "n=1>11"), call(3, "n=11>111"), call(6, "n=111>1111")}, "n=1111", "n=111?"},
		"shown by another address":       {calls{call(1, "n=>1"), call(12, "n=1>2"), other(3)}, "n=2", "n=2?"},
		"behind for one call":            {calls{call(1, "n=>1"), call(6, "n=1>2"), other(7), call(-2, "n=2>3"), other(9)}, "n=3", "n=1?"},
		"behind since a takeover":        {calls{call(1, "n=>1"), call(-4, "n=1>2")}, "n=2", "n=2?"},
		"behind, and right again":        {calls{call(1, "n=>1"), call(-8, "n=1>2"), other(3), call(6, "n=2>3")}, "n=3", "n=2"},
		"ahead long before":              {calls{call(-30, "n=>1"), call(-19, "n=1>2"), call(-28, "n=2>3"), other(3), other(6)}, "n=3", "n=3"},
		"ahead afterwards":               {calls{call(1, "n=>1"), other(6), call(16, "n=1>2"), call(7, "n=2>3")}, "n=3", "n=1"},
		"ahead around the time":          {calls{call(1, "n=>1"), call(14, "n=1>2"), call(7, "n=2>3")}, "n=3", "n=1?"},
		"ahead for a long time":          {calls{call(1, "n=>1"), call(14, "n=1>2"), other(60), other(50)}, "n=2", "n=1?"},
		"ahead for other addresses":      {calls{call(1, "n=>1"), other(12), other(3), call(6, "n=1>2")}, "n=2", "n=1"},
		"a state that was only read":     {calls{call(1, "a=>1", "n=>1"), call(12, "a=1", "n=1>2"), other(3)}, "a=1 n=2", "a=1 n=2?"},
		"a call that was not kept whole": {calls{call(1, "n=>1"), partial(12), call(3, "n=2")}, "n=2", "n=2?"},
	} {
		r := controltest.NewRecorded(1, "shop")
		commit(r, c.calls...)
		if got := stateIn(t, r, 5, c.today); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestAClockThatJumpsWithinATransactionLeavesADoubt(t *testing.T) {
	for _, cut := range []int{4, 6} {
		r := controltest.NewRecorded(1, "shop")
		commit(r, call(1, "n=>1"))
		r.Commit(0, minute(cut), call(12, "n=1>2"), other(3))
		if got := stateIn(t, r, 5, "n=2"); !strings.HasSuffix(got, "?") {
			t.Errorf("with a commit in minute %d: %s", cut, got)
		}
	}
}

func TestNoWrongStateIsCertainWhereTimesGoBack(t *testing.T) {
	for _, wrongBy := range []int{-1000, -31, 31, 1000} {
		for stretch := range 5 * 4 {
			checkStretch(t, 2+stretch%5, 1+stretch/5, wrongBy)
		}
	}
}

// checkStretch makes a call every other minute, and the clock is wrong for some of them in a row. Calls with the right time follow.
func checkStretch(t *testing.T, first, length, wrongBy int) {
	const count = 12
	r := controltest.NewRecorded(1, "shop")
	for i := 1; i <= count; i++ {
		at := 2 * i
		if i >= first && i < first+length {
			at += wrongBy
		}
		commit(r, call(at, fmt.Sprintf("n=%d>%d", i-1, i)))
	}
	for i := 1; i <= count; i++ {
		got := stateIn(t, r, 2*i+1, "n="+strconv.Itoa(count))
		if got != "n="+strconv.Itoa(i) && !strings.HasSuffix(got, "?") {
			t.Errorf("%d calls from call %d on are wrong by %d minutes: after call %d, %s", length, first, wrongBy, i, got)
		}
	}
}

func TestAListHasAllCallsOfItsTimesInTheirOrder(t *testing.T) {
	r := controltest.NewRecorded(1, "shop")
	commit(r, call(1), call(2), call(30), call(31), call(4), call(-20), call(6), call(9), call(10))
	for _, c := range []struct {
		q    control.CallQuery
		want []int
	}{
		{control.CallQuery{To: minute(7)}, []int{6, -20, 4, 2, 1}},
		{control.CallQuery{From: minute(2)}, []int{10, 9, 6, 4, 31, 30, 2}},
		{control.CallQuery{From: minute(2), To: minute(7), Function: cart, ID: &ada.ID}, []int{6, 4, 2}},
	} {
		for _, c.q.Limit = range []int{1, 100} {
			got, _ := all(t, r, c.q)
			if !slices.EqualFunc(got, c.want, func(c recording.Call, at int) bool { return c.Time.Equal(minute(at)) }) {
				t.Errorf("in pages of %d: %d calls, want those of the minutes %v in this order", c.q.Limit, len(got), c.want)
			}
		}
	}
}

// marked finds a time among the markers of transactions too, as brokers do. A marker has the brokers' time, which is ahead of its page's.
type marked struct {
	*controltest.Recorded
	ahead time.Duration
}

func (m marked) Since(ctx context.Context, at time.Time) ([]int64, error) {
	offsets, err := m.Recorded.Since(ctx, at.Add(-m.ahead))
	pages, _ := m.Recorded.Since(ctx, at)
	offsets[0] = min(offsets[0]+1, pages[0])
	return offsets, err
}

func TestTheTimesOfMarkersLeaveNoDoubt(t *testing.T) {
	r := controltest.NewRecorded(1, "shop")
	for i := 1; i <= 9; i++ {
		commit(r, call(i, fmt.Sprintf("n=%d>%d", i-1, i)))
	}
	for _, ahead := range []time.Duration{0, 2 * time.Minute, time.Hour} {
		if got := stateIn(t, marked{r, ahead}, 6, "n=9"); got != "n=5" {
			t.Errorf("with brokers that are %s ahead: %s", ahead, got)
		}
		if got, _ := all(t, marked{r, ahead}, control.CallQuery{To: minute(6), Limit: 100}); len(got) != 5 {
			t.Errorf("with brokers that are %s ahead: %d calls", ahead, len(got))
		}
	}
}

func TestACallFromTheFutureMayHaveBeenAtAnyTime(t *testing.T) {
	r := controltest.NewRecorded(1, "shop")
	ahead := call(0, "n=1>2")
	ahead.Time = time.Now().Add(time.Hour)
	commit(r, call(1, "n=>1"), ahead)
	if got := stateIn(t, r, 5, "n=2"); got != "n=1?" {
		t.Errorf("got %s", got)
	}
}

// Nothing happens for an hour, or the clock is an hour ahead. There is no time to read the calls that follow.
func TestAJumpBehindTheTimeLimitIsFoundInSamples(t *testing.T) {
	for back, want := range map[int]string{0: "n=1", 60: "n=1?"} {
		r := controltest.NewRecorded(1, "shop")
		commit(r, call(1, "n=>1"), call(62, "n=1>2"))
		for i := range 1000 {
			commit(r, other(63+i-back*(i/700)))
		}
		if got := stateFor(t, r, lookback.StateQuery{Address: ada, At: minute(5), Search: -time.Second}, "n=2"); got != want {
			t.Errorf("with a clock that goes back by %d minutes: got %s, want %s", back, got, want)
		}
	}
}
