package console

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

const markup = `"><img src=x></textarea><b>`

// longID makes an id that is long, has no place to break at, and looks like HTML.
func longID(name string) string { return name + markup + strings.Repeat("0123456789abcdef", 9) }

func runPath(name string) string {
	return "/address?function=shop/cart&id=" + url.QueryEscape(longID(name))
}

// shopWithRuns has the runs running, retrying and failed.
func shopWithRuns(t *testing.T, who access.Config) (app *controltest.Application, site string) {
	t.Helper()
	app = controltest.New(4)
	site = serve(t, app, who)
	hasApproval(app, longID("running"))
	now, reason := time.Now(), "the step charge failed in attempt 3: KeyError: "+markup
	head := fmt.Sprintf(`{"format":2,"run":"r","began":%d,"steps":[{"name":"run reserve","done":1},{"n":1,"turn":1,"name":"run charge","failures":3,`, now.UnixMilli())
	retrying, failed := cart(longID("retrying")), cart(longID("failed"))
	app.SetState(retrying, "journal", workflow.JournalType, fmt.Appendf(nil, `%s"error":%q}]}`, head, markup+"\nraised at shop.py:17 in charge"))
	app.SetState(retrying, "status", workflow.StatusType, fmt.Appendf(nil, `{"since":%q,"waits":["run charge"]}`, now.Format(time.RFC3339)))
	app.SetState(failed, "history", workflow.HistoryType, fmt.Appendf(nil,
		`%s"done":2,"result":{"type":%q,"value":{"reason":%q,"raised":{"place":"shop.py:17 in charge"}}}}],
		"end":{"run":"r","state":"failed","step":"run charge","reason":%[3]q,"at":%d}}`, head, workflow.FailureType, reason, now.UnixMilli()))
	app.EndRun(workflow.Row{Function: "shop/cart", ID: failed.ID, State: workflow.Failed, Time: now, Step: "run charge", Reason: reason})
	return app, site
}

// press finds a visible link or button and clicks it in one go, so that no update of the page comes between.
func (b *browser) press(text string) {
	b.t.Helper()
	find := fmt.Sprintf(`[...document.querySelectorAll('main :is(a, button)')].find(e => e.checkVisibility() && e.innerText === %q)`, text)
	b.until("!!" + find)
	b.follow(chromedp.Evaluate[chromedp.Void]("void setTimeout(() => " + find + ".click())"))
}

// hasTexts waits until the elements of a selector have these texts, joined by commas.
func (b *browser) hasTexts(selector, texts string) {
	b.t.Helper()
	b.until(fmt.Sprintf(`[...document.querySelectorAll(%q)].map(e => e.innerText).join() === %q`, selector, texts))
}

// isTidy checks that long texts of users have neither become elements nor pushed the page apart.
func (b *browser) isTidy(name string) {
	b.t.Helper()
	b.shoot(name)
	if ask(b, chromedp.Evaluate[bool](`!!document.querySelector('main :is(img, b)') || document.documentElement.scrollWidth > innerWidth`)) {
		b.t.Errorf("%s has a user's element, or is wider than the screen", name)
	}
	if broken := ask(b, chromedp.Evaluate[string](brokenWords)); broken != "" {
		b.t.Errorf("%s breaks these words: %s", name, broken)
	}
}

func TestRunsAreCountedListedAndHeadedByTheirState(t *testing.T) {
	t.Parallel()
	app, site := shopWithRuns(t, access.Config{})
	b := open(t, site)
	b.do(chromedp.EmulateViewport(1366, 768))
	b.visit("/")
	b.hasTexts("#runs td", "2,1,1")
	b.isTidy("runs-overview")
	b.press("1")
	b.hasTexts(".runs .status", "retrying")
	b.visit("/workflows")
	b.hasTexts(".runs .status", "retrying,running,failed")
	b.isTidy("runs-list")
	for _, state := range []string{"failed", "retrying"} {
		b.visit(runPath(state))
		b.hasTexts("h1 .status", state)
		b.shows("raised at shop.py:17 in charge")
		b.lacks("idle")
		b.lacks(`"format"`)
		b.isTidy("run-" + state)
	}
	b.do(chromedp.Evaluate[chromedp.Void](`document.querySelector('#raw summary').click()`))
	hasApproval(app, longID("retrying"))
	b.hasTexts("h1 .status", "running")
	b.shows(`"format"`) // The update has left the journal unfolded.
}

func TestEachButtonOfARunSendsWhatItsPreviewShows(t *testing.T) {
	t.Parallel()
	app, site := shopWithRuns(t, tokens(t))
	b := open(t, site)
	b.do(chromedp.EmulateViewport(1366, 768))
	b.visit(runPath("failed"))
	b.logIn("operate")
	sent := 0
	confirm := func(run, typename, value string) {
		t.Helper()
		b.isTidy("preview-" + run)
		b.press("Do it")
		b.shows("is committed")
		made := app.Changes()
		if len(made) != sent+1 {
			t.Fatalf("after %d confirmations, the changes are %+v", sent+1, made)
		}
		if m := made[sent]; m.Address.ID != longID(run) || m.Change.Type != typename || string(m.Change.Value) != value {
			t.Errorf("%s has got %s %s", m.Address, m.Change.Type, m.Change.Value)
		}
		sent++
	}
	b.press("Retry…")
	b.shows("repeats at once: run charge")
	b.do(chromedp.Evaluate[chromedp.Void](`document.querySelector('[name="new-key"]').click()`))
	b.press("Do it")
	b.shows("its work may be done twice") // The first preview has not said so.
	confirm("failed", workflow.RetryType, `{"run":"r","epoch":0,"new_key":true}`)

	b.visit(runPath("retrying"))
	b.press("Cancel…")
	b.shows("its code may undo its steps")
	confirm("retrying", workflow.CancelType, `{"number":1}`)

	b.visit(runPath("running"))
	b.press("Signal…")
	value := fmt.Sprintf(`{"by":%q}`, markup)
	b.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`document.querySelector('textarea').value = %q`, value)))
	b.press("Preview")
	confirm("running", "shop/Approve", value)

	b.visit("/changes")
	for _, text := range []string{"operate-person sent a message", workflow.RetryType, workflow.CancelType, "shop/Approve"} {
		b.shows(text)
	}
}

func TestTheButtonsOfARunNeedTheRoleOperate(t *testing.T) {
	t.Parallel()
	app, site := shopWithRuns(t, tokens(t))
	b := open(t, site)
	b.expect("403")
	b.visit("/login")
	// become logs in as from another tab, so that this one keeps its buttons.
	become := func(role string) {
		t.Helper()
		ask(b, chromedp.Evaluate[bool](`fetch('/login', {method: 'POST', redirect: 'manual', body: new URLSearchParams('token=`+role+`')}).then(() => true)`,
			chromedp.EvalAwaitPromise))
	}
	for _, c := range []struct{ run, button, role string }{
		{"failed", "Retry…", "view"}, {"retrying", "Cancel…", "view"}, {"running", "Signal…", "read-payloads"},
	} {
		become("operate")
		b.visit(runPath(c.run))
		b.press(c.button)
		b.press("Preview")
		become(c.role)
		b.press("Do it")
		b.shows("This needs the role operate")
		b.visit(runPath(c.run))
		b.hasTexts("h1 .status", c.run)
		b.until(`!document.querySelector('main button')`)
		b.lacks("shop.py")
	}
	if made := app.Changes(); len(made) > 0 {
		t.Errorf("the changes are %+v", made)
	}
}
