package lookback_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/lookback"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// other is a call of another address, unrecorded one that leaves a gap.
func other(at int) recording.Call {
	c := call(at, "n=8>9")
	c.Target.ID = "bob"
	return c
}

func unrecorded(at int) recording.Call { return with(other(at), 0) }

func with(c recording.Call, outcome recording.Outcome) recording.Call {
	c.Outcome = outcome
	return c
}

func masked(c recording.Call) recording.Call {
	c.Mask(func(name string) bool { return name == "card" })
	return c
}

func partial(at int) recording.Call {
	c := call(at)
	c.Partial = true
	return c
}

type calls = []recording.Call

// pastCases ask for the state in minute 5. The state with the name session expires.
var pastCases = map[string]struct {
	calls       calls
	today, want string
}{
	"after the last call":           {calls{call(1, "n=>1"), call(2, "n=1>2"), other(3), call(6, "n=2>3")}, "n=3", "n=2 last-call"},
	"before a call of that time":    {calls{call(1, "n=>1"), call(5, "n=1>2")}, "n=2", "n=1 last-call"},
	"deleted":                       {calls{call(1, "n=1>"), call(6, "n=>3")}, "n=3", "n= last-call"},
	"before the next call":          {calls{other(1), call(6, "n=2>3"), call(7, "n=3>4")}, "n=4", "n=2 next-call"},
	"no call since":                 {calls{other(1), other(6)}, "n=4", "n=4 today"},
	"a gap before":                  {calls{call(1, "n=>1"), unrecorded(2), other(3), call(6, "n=2>3")}, "n=3", "n=2 next-call"},
	"a gap afterwards":              {calls{call(1, "n=>1"), other(6), unrecorded(7)}, "n=3", "n=1 last-call"},
	"within a gap":                  {calls{call(1, "n=>1"), unrecorded(2), call(6, "n=2>3")}, "n=3", "409 10:01:00Z to 1999-01-01T10:06:00Z: worker w0 did not record"},
	"between gaps":                  {calls{call(1, "n=>1"), unrecorded(2), other(3), other(6), unrecorded(7)}, "n=3", "409 ; later, calls are missing, since"},
	"before the recording":          {calls{call(6, "n=2>3")}, "n=3", "409 had not begun"},
	"between calls that are cut":    {calls{call(1, "n=>1"), partial(2), partial(6)}, "n=3", "409 too large to record"},
	"an outcome of a later version": {calls{call(1, "n=>1"), with(call(2), 'z'), other(6)}, "n=3", "n=3 today"},
	"a change has only its states":  {calls{call(1, "a=>1", "b=>1"), with(call(2, "b=1>2"), recording.Changed)}, "a=1 b=2", "a=1 last-call, b=2 last-call"},
	"a failure before any state":    {calls{call(1, "n=>1"), with(call(2), recording.Failed), with(call(6), recording.Failed), call(7, "n=1>")}, "", "n=1 last-call"},
	"declared later":                {calls{call(1, "a=>1"), call(6, "a=1"), call(7, "a=1", "b=>2")}, "a=1 b=2", "a=1 last-call, b= next-call"},
	"declared in a gap":             {calls{call(1, "a=>1"), other(6), unrecorded(7)}, "a=1 b=2", "a=1 last-call, b= unknown (no call near"},
	"masked and written since":      {calls{masked(call(1, "card=>1")), masked(call(6, "card=1>2"))}, "card=2", "card= unknown (its value was masked"},
	"masked and left alone":         {calls{masked(call(1, "card=>1")), masked(call(6, "card=1"))}, "card=1", "card=1 today"},
	"masked and gone":               {calls{masked(call(1, "card=>1")), masked(call(6, "card=1"))}, "", "card= unknown (its value was masked"},
	"masked no longer":              {calls{masked(call(1, "card=>1")), call(6, "card=1>2")}, "card=2", "card=1 next-call"},
	"gone at the next call":         {calls{call(1, "n=>1"), call(6, "n=>1")}, "n=1", "n=1 last-call (it was gone at 1999-01-01T10:06:00Z"},
	"imported":                      {calls{call(1, "n=>1")}, "n=7", "n=1 last-call (it had another value today"},
	"may have expired":              {calls{call(1, "session=>1"), other(6), unrecorded(7)}, "", "session=1 last-call (it may have expired"},
	"may have been there":           {calls{other(1), call(6, "session=>1")}, "session=1", "session= next-call (it may have had a value"},
}

func TestTheStateAtATime(t *testing.T) {
	for name, c := range pastCases {
		t.Run(name, func(t *testing.T) {
			r := controltest.NewRecorded(1, "shop")
			for _, one := range c.calls {
				if r.Run = "first"; one.Outcome == 0 {
					r.Run = ""
				}
				commit(r, one)
			}
			q := lookback.StateQuery{Address: ada, At: minute(5), Search: time.Hour}
			for _, v := range call(0, strings.Fields(c.today)...).States {
				q.Today = append(q.Today, control.StateValue{Name: v.Name, Value: control.Value{Type: v.Type, Bytes: v.Value}})
			}
			if strings.HasPrefix(c.want, "session") {
				q.Declared = []protocol.StateSpec{{Name: "session", Mode: protocol.ExpireAfterWrite, ExpireAfter: time.Minute}}
			}
			past, err := lookback.StateAt(t.Context(), r, q)
			if why, refused := strings.CutPrefix(c.want, "409 "); refused {
				if !errors.Is(err, control.ErrConflict) || !strings.Contains(err.Error(), why) {
					t.Errorf("got %s: %v\nwant %s", shown(past), err, c.want)
				}
			} else if got := shown(past); err != nil || got != c.want && !(strings.Contains(c.want, "(") && strings.HasPrefix(got, c.want)) {
				t.Errorf("got %s: %v\nwant %s", got, err, c.want)
			}
		})
	}
}

func shown(past []control.PastState) string {
	var all []string
	for _, s := range past {
		text := s.Name + "="
		if s.Value != nil {
			text += string(s.Value.Bytes)
		}
		if text += " " + string(s.Basis); s.Doubt != "" {
			text += " (" + s.Doubt + ")"
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

func TestATimeWithinATransactionDividesItsCalls(t *testing.T) {
	r := controltest.NewRecorded(1, "shop")
	r.Commit(0, minute(9), call(1, "n=>1"), call(2, "n=1>2"))
	r.Commit(0, minute(9), call(3, "n=2>3"), call(6, "n=3>"))
	for _, search := range []time.Duration{time.Hour, -time.Second} { // the time limit must not end the search between its pages
		past, err := lookback.StateAt(t.Context(), r, lookback.StateQuery{Address: ada, At: minute(5), Search: search})
		if shown(past) != "n=3 last-call" {
			t.Errorf("with a search of %s: %s: %v", search, shown(past), err)
		}
	}
}

func TestASearchThatRunsOutOfTimeDoesNotTakeTodaysState(t *testing.T) {
	r := controltest.NewRecorded(1, "shop")
	commit(r, call(1, "n=>1"), other(2), other(3), other(6), other(7), call(8, "n=1>2"))
	past, err := lookback.StateAt(t.Context(), r, lookback.StateQuery{Address: ada, At: minute(5), Search: -time.Second})
	if !errors.Is(err, control.ErrConflict) || !strings.Contains(err.Error(), "time limit") {
		t.Errorf("%s: %v", shown(past), err)
	}
	if _, err := lookback.StateAt(t.Context(), r, lookback.StateQuery{Address: ada, At: time.Now().Add(time.Hour)}); !errors.Is(err, control.ErrInvalid) {
		t.Errorf("in the future: %v", err)
	}
}

func TestTheCallsAtBothEndsOfAGapNameAState(t *testing.T) {
	r, last, next := controltest.NewRecorded(1, "shop"), call(1, "n=>1"), call(5, "n=2>3")
	last.Time, next.Time = last.Time.Add(time.Millisecond/2), next.Time.Add(time.Millisecond/2)
	commit(r, last)
	r.Run = ""
	commit(r, other(2))
	r.Run = "second"
	commit(r, next)
	for at, want := range map[time.Time]string{last.Time.Add(time.Microsecond): "n=1 last-call", minute(5): "n=2 next-call"} {
		if past, err := lookback.StateAt(t.Context(), r, lookback.StateQuery{Address: ada, At: at, Search: time.Hour}); shown(past) != want {
			t.Errorf("%s: %v, want %s", shown(past), err, want)
		}
	}
}
