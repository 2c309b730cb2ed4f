package workflow

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const journal = `{"format":1,"run":"ab","began":1000,"later":true,"start":{"type":"shop/Place","value":{"cents":5}},"steps":[
	{"name":"call shop/stock/tea Reserve","done":2,"at":3000,"result":{"type":"shop/Reserved","bytes":"AQI="}},
	{"name":"timeout","due":61000,"left":true},
	{"name":"sleep","due":2000,"done":1,"at":2001},
	{"name":"publish results","turn":1},
	{"name":"call shop/card/1 Charge","turn":2},
	{"name":"timeout #2","turn":2,"due":9000},
	{"name":"receive Approve","turn":2}]}`

func TestAStepBeginsWhenTheResultBeforeItCame(t *testing.T) {
	t.Parallel()
	for waits, timeouts := range map[string][2]string{
		`"timeout #2","receive Approve"`: {"left", "waiting"},
		`"receive Approve","and 2 more"`: {"left", "open"},
	} {
		var run Run
		for typename, value := range map[string]string{JournalType: journal, StatusType: `{"waits":[` + waits + `]}`, "shop/Other": "no JSON"} {
			if err := run.Add(typename, []byte(value)); err != nil {
				t.Fatal(err)
			}
		}
		var got []string
		for _, s := range run.Timeline() {
			got = append(got, strings.TrimSpace(fmt.Sprintln(s.Number, s.State, s.Began.UnixMilli(), max(s.Ended.UnixMilli(), 0), s.Result.Text())))
		}
		want := []string{
			"1 done 1000 3000 shop/Reserved base64:AQI=", "2 " + timeouts[0] + " 1000 0", "3 done 1000 2001", "4 done 2001 2001",
			"5 open 3000 0", "6 " + timeouts[1] + " 3000 0", "7 waiting 3000 0",
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("with the waits %s the steps are\n%q, want\n%q", waits, got, want)
		}
	}
}

func TestTimesNeverGoBackAndATimerKnowsItsDate(t *testing.T) {
	t.Parallel()
	var run Run
	if err := run.Add(JournalType, []byte(`{"format":1,"run":"ab","began":1000,"steps":[
		{"name":"call shop/file/a Read","done":2,"at":1000,"full":true},
		{"name":"cancel","done":1,"at":5000},
		{"name":"sleep","turn":2,"due":6000},
		{"name":"sleep #2","turn":2,"due":7000}]}`)); err != nil {
		t.Fatal(err)
	}
	run.AddTimer(WakeType, []byte(`{"step":"ab.2"}`), Time(9000))
	run.AddTimer(WakeType, []byte(`{"step":"other.3"}`), Time(9000))
	run.AddTimer("shop/Wake", []byte(`{"step":"ab.3"}`), Time(9000))
	var got []string
	for _, s := range run.Timeline() {
		got = append(got, strings.TrimSpace(fmt.Sprintln(s.State, s.Began.Unix(), max(s.Ended.Unix(), 0), max(s.Due.Unix(), 0), s.HasTimer, s.Outcome())))
	}
	want := []string{"dropped 1 5 0 false the journal had no room for the result", "done 5 5 0 false", "open 5 0 9 true", "open 5 0 7 false"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the steps are\n%q, want\n%q", got, want)
	}
}

func TestSignalsAndStartsThatGoRoundAreCounted(t *testing.T) {
	t.Parallel()
	var run Run
	inbox := `{"signals":[{"type":"shop/Approve"},{"type":"shop/Place","run":"cd"}],"left":{"shop/Approve":5,"shop/Place":1},"back":{"shop/Approve":2}}`
	if err := run.Add(InboxType, []byte(inbox)); err != nil {
		t.Fatal(err)
	}
	if signals, starts := run.Unread(); signals != 4 || starts != 2 {
		t.Errorf("%d signals and %d starts wait, want 4 and 2", signals, starts)
	}
}

func TestAJournalOfAnotherFormatIsNotGuessedAt(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		`{"format":6,"steps":"other"}`: "has format 6, and this program knows up to 5",
		`{"steps":[], "format": 10}`:   "has format 10",
		`{"steps":[]}`:                 "names no format",
		`{"format"`:                    "cannot be read",
	} {
		var run Run
		if err := run.Add(JournalType, []byte(value)); err == nil || !strings.Contains(err.Error(), want) || run.Journal != nil {
			t.Errorf("%s is read as %+v, %v", value, run.Journal, err)
		}
		var c Census
		c.Add(order("a"), "journal", JournalType, []byte(value))
		if groups := c.Groups(); c.Unreadable != 1 || len(groups) != 1 || !strings.Contains(groups[0].Error, want) {
			t.Errorf("%s is counted as %+v", value, groups)
		}
	}
}

func order(id string) protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "order"}, ID: id}
}

func waiting(version string, second int, waits ...string) []byte {
	return fmt.Appendf(nil, `{"version":%q,"since":"2026-01-01T00:00:%02dZ","waits":["%s"]}`, version, second, strings.Join(waits, `","`))
}

func TestIDsPathsAndRepeatsDoNotSplitAGroup(t *testing.T) {
	t.Parallel()
	var c Census
	c.Add(order("a"), "status", StatusType, waiting("order", 3, "timeout", "call shop/card/a Charge", "request shop/bank /charges/a"))
	c.Add(order("b"), "status", StatusType, waiting("order", 1, "request shop/bank /charges/7?x=1 #2", "call shop/card/Ada L/x #3 Charge #12", "timeout #2"))
	c.Add(order("c"), "status", StatusType, waiting("order", 2, "call shop/card/ Charge", "call shop/card/c Charge", "request shop/bank ", "timeout"))
	c.Add(order("d"), "status", StatusType, waiting("order_1", 4, "receive Approve|Reject", "and 7 more"))
	c.Add(order("e"), "status", StatusType, waiting("order_1", 5, "receive Approve|Reject #2", "and 2 more"))
	c.Add(order("e"), "journal", JournalType, []byte(journal))
	c.Add(order("f"), "ended", EndedType, []byte(`{"state":"failed","at":1000}`))
	c.Add(order("g"), "status", "shop/Status", []byte(`{}`))
	c.Add(order("e"), "inbox", InboxType, []byte(`{}`))
	c.Add(order("h"), "early", InboxType, []byte(`{}`))
	at := func(second int) time.Time { return time.Date(2026, 1, 1, 0, 0, second, 0, time.UTC) }
	want := []Group{
		{"shop/order", Running, "order", []string{"call shop/card Charge", "request shop/bank", "timeout"}, "", 3, at(1), "b"},
		{"shop/order", Running, "order_1", []string{"receive Approve|Reject", "and more"}, "", 2, at(4), "d"},
		{"shop/order", "failed", "", nil, "", 1, Time(1000), "f"},
		{"shop/order", NotStarted, "", nil, "", 1, time.Time{}, "h"},
	}
	if got := c.Groups(); !reflect.DeepEqual(got, want) {
		t.Errorf("the groups are\n%+v, want\n%+v", got, want)
	}
}

func TestTheGroupsAreBoundedAndEveryRunIsCounted(t *testing.T) {
	t.Parallel()
	var c Census
	for i := range mostGroups + 5 {
		c.Add(order("a"), "status", StatusType, waiting("order", 0, fmt.Sprint("receive C", i)))
	}
	c.Add(order("a"), "status", StatusType, waiting("order", 0, "receive C0"))
	if groups := c.Groups(); len(groups) != mostGroups || groups[0].Runs != 2 || c.Ungrouped != 5 {
		t.Errorf("%d groups, the first is %+v, and %d runs are in none", len(groups), groups[0], c.Ungrouped)
	}
}
