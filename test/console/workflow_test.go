package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// hasRun gives a cart a run that began at a time, and waits for a signal.
func hasRun(app *controltest.Application, id string, began time.Time, steps ...string) {
	app.SetState(cart(id), "journal", workflow.JournalType, fmt.Appendf(nil,
		`{"format":1,"run":"ab","began":%d,"start":{"type":"shop/Place","value":{"article":"tea"}},"steps":[%s]}`, began.UnixMilli(), strings.Join(steps, ",")))
	app.SetState(cart(id), "status", workflow.StatusType, fmt.Appendf(nil,
		`{"version":"order","since":%q,"waits":["timeout #2","receive Approve"],"shown":{"needs":"<i>approval</i>"}}`, began.Format(time.RFC3339)))
}

// hasApproval gives a cart a run of an hour, whose first call took a quarter of that time.
func hasApproval(app *controltest.Application, id string) {
	began := time.Now().Add(-time.Hour)
	after := func(minutes int) int64 { return began.Add(time.Duration(minutes) * time.Minute).UnixMilli() }
	hasRun(app, id, began,
		fmt.Sprintf(`{"name":"call shop/stock/<b>tea</b> Reserve","done":1,"at":%d,"result":{"type":"shop/Reserved","value":{"note":"<img src=x>"}}}`, after(15)),
		fmt.Sprintf(`{"name":"timeout","due":%d,"left":true}`, after(20)),
		fmt.Sprintf(`{"name":"sleep","turn":1,"done":2,"due":%d,"at":%[1]d}`, after(30)),
		`{"name":"publish approvals","turn":2}`, `{"name":"request shop/bank /holds","turn":2}`,
		fmt.Sprintf(`{"name":"timeout #2","turn":2,"due":%d}`, after(620)), `{"name":"receive Approve","turn":2}`)
}

func TestTheStepsOfARunAreBarsOverTime(t *testing.T) {
	t.Parallel()
	app, site := shop(t)
	b := open(t, site)
	b.do(chromedp.EmulateViewport(1280, 800))
	b.visit("/address?function=shop/cart&id=order")
	for _, text := range []string{"call shop/stock/<b>tea</b> Reserve", `{"note":"<img src=x>"}`, "<i>approval</i>", "due in 9 h"} {
		b.shows(text)
	}
	const bars = `[...document.querySelectorAll('.timeline tbody tr')].map(row => {
		const bar = row.querySelector('rect').getBoundingClientRect(), axis = row.querySelector('svg').getBoundingClientRect()
		const quarter = x => Math.round(4 * (x - axis.left) / axis.width)
		return row.querySelector('.status').innerText + ' ' + quarter(bar.left) + '-' + quarter(bar.right)
	}).join(', ')`
	if got, want := ask(b, chromedp.Evaluate[string](bars)), "done 0-1, left 0-0, done 1-2, done 2-2, open 2-4, waiting 2-4, waiting 2-4"; got != want {
		t.Errorf("in quarters of the axis the bars are %s, want %s", got, want)
	}
	app.SetState(cart("order"), "journal", workflow.JournalType, []byte(`{"format":99,"steps":[{"name":"sleep"}]}`))
	b.shows("the journal has format 99")
	b.until(`!document.querySelector('.timeline')`)

	app.SetState(cart("over"), "ended", workflow.EndedType, []byte(`{"state":"failed","at":1000,"result":{"type":"statefun.workflow/Failure","value":{"reason":"refused"}}}`))
	b.visit("/address?function=shop/cart&id=over")
	b.shows(`statefun.workflow/Failure {"reason":"refused"}`)
	b.visit("/address?" + ada)
	b.lacks("Workflow")
}

func TestARunOfThousandsOfStepsIsShownInPages(t *testing.T) {
	t.Parallel()
	app, site := shop(t)
	began := time.Now().Add(-3000 * time.Second)
	steps := []string{`{"name":"receive Approve"}`}
	for i := 1; i < 3000; i++ {
		steps = append(steps, fmt.Sprintf(`{"name":"call shop/stock/%d Count","turn":%d,"done":%[1]d,"at":%[3]d}`, i, i-1, began.UnixMilli()+int64(i)*1000))
	}
	hasRun(app, "long", began, steps...)
	b := open(t, site)
	b.do(chromedp.EmulateViewport(1280, 800))
	b.visit("/address?function=shop/cart&id=long")
	b.shows("Steps 2,951 to 3,000 of 3,000")
	b.shoot("long-run")
	if size := ask(b, chromedp.Evaluate[int](`document.documentElement.outerHTML.length`)); size > 100_000 {
		t.Errorf("the page has %d bytes", size)
	}
	for _, step := range [][2]string{
		{"Earlier steps", "Steps 2,901 to 2,950"}, {"First steps", "Steps 1 to 50"}, {"Later steps", "call shop/stock/50 Count"},
		{"Steps without a result", "1 step has no result yet"}, {"All steps", "call shop/stock/2999 Count"},
	} {
		b.press(step[0])
		b.shows(step[1])
	}
}

func TestAFailedRunOfSeveralMegabytesIsShownWithItsAttempts(t *testing.T) {
	t.Parallel()
	app, site := shop(t)
	app.SetLongRun(cart("failed"), "history", 3000)
	b := open(t, site)
	b.do(chromedp.EmulateViewport(1280, 800))
	b.visit("/address?function=shop/cart&id=failed")
	b.shows("Steps 2,951 to 3,000 of 3,000")
	if size := ask(b, chromedp.Evaluate[int](`document.documentElement.outerHTML.length`)); size > 100_000 {
		t.Errorf("the page has %d bytes", size)
	}
	hasApproval(app, "failed") // the next run of a queue
	b.shows("Earlier run")
	b.press("Show its steps")
	b.shows("my kettle leaks")
	b.press("Steps with an error")
	for _, text := range []string{"4 steps have an error", "last error: <b>overloaded</b>", "2 attempts", "3 attempts", "250 ms"} {
		b.shows(text)
	}
	b.shoot("failed-run")
}
