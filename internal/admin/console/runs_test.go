package console_test

import (
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestTheListOfRunsHasReasonsAndGaps(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		w := app.Join("w0", 0)
		failed := workflow.Row{Function: "shop/order", ID: "17", Run: "r", State: workflow.Failed, Reason: "<b>declined", Time: time.Now()}
		app.EndRun(failed)
		app.SetState(failed.Address(), "status", workflow.StatusType, []byte(`{"waits":["receive Paid"]}`))
		app.SetState(failed.Address(), "journal", workflow.JournalType, []byte(`{"format":2,"run":"r","epoch":1}`))
		w.LeaveOutRuns(control.RunGap{To: time.Now(), Why: "no right to write"})
		v := serve(t, w, access.Config{})
		for path, want := range map[string]string{
			"/workflows":                         "&lt;b&gt;declined",
			"/workflows?state=failed":            "retried: now running",
			"/workflows?prefix=1":                "may have been retried",
			"/workflows?state=running":           "receive Paid",
			"/workflows?state=done":              "It is not known whether",
			"/workflows?state=cancelled":         "no right to write",
			"/workflows?stored=yes&state=failed": "No address has such a run",
		} {
			if page := v.get(t, path); !strings.Contains(page, want) {
				t.Errorf("%s lacks %q:\n%s", path, want, page)
			}
		}
	})
}

func TestRunsUnderWayArePagedAndSelectedByTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		v := serve(t, app.Join("w0", 0), access.Config{})
		var want []string
		for i := range 130 {
			since := time.Now().Add(-time.Duration(i)*time.Hour - time.Minute)
			app.SetState(orderAt(fmt.Sprint(999-i)), "status", workflow.StatusType, fmt.Appendf(nil, `{"since":%q}`, since.Format(time.RFC3339)))
			want = append(want, fmt.Sprint(">shop/order/", 999-i))
		}
		var got []string
		for next := []string{"", "/workflows?until=5h&since=120h"}; next != nil; {
			page := v.get(t, html.UnescapeString(next[1]))
			got = append(got, regexp.MustCompile(`>shop/order/\d+`).FindAllString(page, -1)...)
			next = regexp.MustCompile(`href="([^"]*)" rel="next"`).FindStringSubmatch(page)
		}
		if !slices.Equal(got, want[5:120]) {
			t.Errorf("the pages have %v", got)
		}
		if w := v.send(t, "GET", "/workflows?since=lunch", nil); w.Code != 422 {
			t.Errorf("a wrong time gets status %d", w.Code)
		}
	})
}

func TestCountsOfRunsThatLackAPartitionSaySo(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		v := serve(t, app.Join("w0", 0), access.Config{})
		for i := range 20 {
			app.SetState(orderAt(fmt.Sprint(i)), "status", workflow.StatusType, []byte(`{}`))
		}
		if page := v.get(t, "/"); !strings.Contains(page, `running">at least `) || !strings.Contains(page, `retrying">unknown<`) {
			t.Error(page)
		}
	})
}

func TestThePageOfARunHasItsVersionAndItsTab(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app, v := orders(t)
		for version, want := range map[string]string{"2": "<dt>Version</dt><dd>2</dd>", "order": "<code>order</code>, deployed with version 1"} {
			app.SetState(orderAt("waiting"), "status", workflow.StatusType, []byte(`{"version":"`+version+`"}`))
			page := v.send(t, "GET", "/address?function=shop/order&id=waiting", nil).Body.String()
			if !strings.Contains(page, want) || !strings.Contains(page, `aria-current="true">Workflows`) || strings.Contains(page, "Send a message") {
				t.Errorf("with the version %s, the page is: %s", version, page)
			}
		}
	})
}
