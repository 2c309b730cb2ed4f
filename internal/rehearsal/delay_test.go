package rehearsal

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// delayedAt is a line with a call of some time ago that was given a value, and has sent a message with a delay.
func delayedAt(ago time.Duration, given, delay string) string {
	at := time.Now().Add(-ago).UTC().Format(time.RFC3339Nano)
	return fmt.Sprintf(`{"function":"a/f","id":"x","time":%q,"inputs":[{"type":"a/t","value":%s}]%s}`+"\n", at, given, effects("after "+delay+" t 1"))
}

func TestADelayUntilADeadlineIsNoDifference(t *testing.T) {
	const day = 24 * time.Hour
	due := func(in time.Duration) string {
		return fmt.Sprintf(`{"due":%q}`, time.Now().Add(in).Format(time.RFC3339))
	}
	for name, c := range map[string]struct {
		file, now string
		equal     int
	}{
		"passed":                      {delayedAt(day, "1", "59.993s"), "0s", 1},
		"passed, at least a second":   {delayedAt(day, "1", "59.993s"), "1s", 1},
		"round by chance":             {delayedAt(day, "1", "59.95s") + delayedAt(day, "1", "59.993s"), "0s", 2},
		"in seconds, with a deadline": {delayedAt(day, due(45*time.Second-day), "45s"), "0s", 1},
		"in minutes, with a deadline": {delayedAt(day, due(day), "48h"), "24h", 1},
		"a constant in another unit":  {delayedAt(day, due(-day), "60s"), "60ms", 0},
		"a shorter constant":          {delayedAt(day, "1", "48h"), "24h", 0},
		"a deadline that is ignored":  {delayedAt(day, due(day), "48h0.007s"), "0s", 0},
		"a constant for a deadline":   {delayedAt(day, "1", "59.993s"), "30s", 0},
	} {
		url := serve(t, func(*protocol.Request) string { return "after " + c.now + " t 1" })
		report, err := rehearseFile(t, Options{URL: url}, c.file)
		if err != nil {
			t.Fatal(err)
		}
		if report.Equal != c.equal || report.Calls != strings.Count(c.file, "\n") || len(report.Differences)+len(report.Ignored) != 1 {
			t.Errorf("%s: %d of %d calls are equal, with %d differences and %d ignored places", name, report.Equal, report.Calls, len(report.Differences), len(report.Ignored))
		}
	}
}

// The Python SDK adds the delay to the time of the call's message, and sends the sum in a header.
func TestTheTimeForWhichAMessageIsSentFollowsItsDelay(t *testing.T) {
	sent := func(delay time.Duration, at time.Time) *result {
		r := answered(t, "after "+delay.String()+" t 1", at)
		due := appendField(appendField(nil, 1, []byte(protocol.SentKey)), 2, fmt.Append(nil, 1_700_000_000_000+delay.Milliseconds()))
		r.answer.Delayed[0].Argument = appendField(r.answer.Delayed[0].Argument, 4, append(due, 3<<3, 1)) // with has_value
		return r
	}
	got := comparison{before: sent(59993*time.Millisecond, time.Now().Add(-time.Hour)), now: []*result{sent(time.Second, time.Now())}}
	if got.call(nil); len(got.found) != 0 {
		t.Errorf("found %v", got.found)
	}
}

func TestIDsAreComparedOnlyIfBothSDKsStateThem(t *testing.T) {
	sent := func(id string) *result {
		r := answered(t, "after 1s t 1", time.Now())
		if id != "" {
			header := appendField(appendField(nil, 1, []byte(protocol.IDKey)), 2, []byte(id))
			r.answer.Delayed[0].Argument = appendField(r.answer.Delayed[0].Argument, 4, append(header, 3<<3, 1)) // with has_value
		}
		return r
	}
	for ids, want := range map[[2]string]int{{"", "a.0"}: 0, {"a.0", ""}: 0, {"a.0", "a.1"}: 1} {
		got := comparison{before: sent(ids[0]), now: []*result{sent(ids[1])}}
		if got.call(nil); len(got.found) != want {
			t.Errorf("%q: found %v", ids, got.found)
		}
	}
}
