package console

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// fill gives the fields of a page their texts. It takes pairs of a name and a text.
func (b *browser) fill(pairs ...string) {
	b.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		b.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`document.querySelector('main [name=%s]').value = %q`, pairs[i], pairs[i+1])))
	}
}

// hasInput checks the texts of fields, which it takes as fill does.
func (b *browser) hasInput(pairs ...string) {
	b.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := ask(b, chromedp.Evaluate[string](fmt.Sprintf(`document.querySelector('main [name=%s]').value`, pairs[i]))); got != pairs[i+1] {
			b.t.Errorf("the field %s has %q, want %q", pairs[i], got, pairs[i+1])
		}
	}
}

// sendUnseen sends the form of a button several times at once, as impatient clicks do, and stays on the page. Real clicks could reach the next page.
func (b *browser) sendUnseen(text string, times int) {
	b.t.Helper()
	b.shows(text)
	ask(b, chromedp.Evaluate[int](fmt.Sprintf(`(() => {
		const button = [...document.querySelectorAll('main button')].find(e => e.innerText === %q), body = new URLSearchParams(new FormData(button.form, button))
		const send = () => fetch(button.form.getAttribute('action'), {method: 'POST', body, redirect: 'manual'})
		return Promise.all(Array.from({length: %d}, send)).then(all => all.length)
	})()`, text, times), chromedp.EvalAwaitPromise))
}

// emptyShop opens a window on an application that has nothing yet.
func emptyShop(t *testing.T, who access.Config) (*controltest.Application, *browser) {
	t.Helper()
	app := controltest.New(4)
	b := open(t, serveWith(t, app, who, nil))
	b.do(chromedp.EmulateViewport(1280, 800))
	return app, b
}

func giveUp(app *controltest.Application, from, to int64) {
	for offset := from; offset < to; offset++ { // The clock of their worker is behind, so that no bound of time could tell them apart.
		app.GiveUp(control.DeadLetter{LetterPosition: control.LetterPosition{Offset: offset}, Time: time.Now().Add(-time.Hour), Reason: "failed", Function: "shop/cart", Key: "bob"})
	}
}

func wantChanges(t *testing.T, app *controltest.Application, want int) {
	t.Helper()
	if made := app.Changes(); len(made) != want {
		t.Fatalf("want %d changes: %+v", want, made)
	}
}

func TestAChangeInBulkTouchesOnlyWhatWasConfirmed(t *testing.T) {
	t.Parallel()
	app, b := emptyShop(t, access.Config{})
	awaitEnd := func() { // which is sooner than the page's own update
		b.until(`fetch(location.href).then(answer => answer.text()).then(page => page.includes('class="status done"'))`)
		b.follow(chromedp.Evaluate[chromedp.Void]("void setTimeout(() => location.reload())"))
	}
	giveUp(app, 0, 2)
	b.visit("/dead-letters")
	b.press("Drop…")
	awaitEnd()
	giveUp(app, 2, 5)
	b.sendUnseen("Do it for 2 dead letters", 2)
	b.press("Do it for 2 dead letters")
	awaitEnd()
	b.hasTexts(".facts dd", "done,2,2,0,0")
	wantChanges(t, app, 2)

	fail := func(id string) {
		app.Send(cart(id), values.String, encoded(t, values.String, "first"))
		app.Send(cart(id), values.String, encoded(t, values.String, "second"))
		app.Fail(cart(id), "no price")
	}
	fail("ada")
	fail("bob")
	b.visit("/addresses?status=failing")
	b.press("Skip their first message…")
	awaitEnd()
	preview := ask(b, chromedp.Evaluate[string]("location.pathname + location.search"))
	fail("eve")
	b.visit("/address?" + ada)
	b.press("Skip")
	b.press("Do it")
	b.visit(preview)
	b.press("Do it for 2 addresses")
	awaitEnd()
	wantChanges(t, app, 4)
	if last := app.Changes()[3]; last.Address != cart("bob") {
		t.Errorf("neither a new address nor another message was confirmed: %+v", last)
	}
}

func TestAFormThatIsSentAgainCountsOnceAndLeadsBackToItsPage(t *testing.T) {
	t.Parallel()
	app, b := emptyShop(t, access.Config{})
	giveUp(app, 0, 52)
	b.visit("/dead-letters?function=shop/cart&prefix=b")
	b.press("Next page")
	page := ask(b, chromedp.Evaluate[string]("location.href"))
	b.do(chromedp.Evaluate[chromedp.Void]("window.fetch = ((fetch) => (to, how) => how.method ? fetch(to, how) : new Promise(() => {}))(fetch)")) // An update would take the button away.
	b.sendUnseen("Replay", 2)
	b.press("Replay")
	b.shows("Done: replay-letter. The form was sent more than once, and counts once.")
	b.until(fmt.Sprintf("location.href === %q", page))
	wantChanges(t, app, 1)

	app.SetState(cart("ada"), "total", values.Int, encoded(t, values.Int, "1"))
	b.visit("/address?" + ada)
	b.press("Pause")
	b.sendUnseen("Do it", 2)
	b.press("Do it")
	b.shows("Done: pause")
	wantChanges(t, app, 2)
}

func TestTheBackButtonLeadsToTheFormThatWasSent(t *testing.T) {
	t.Parallel()
	app, b := emptyShop(t, access.Config{})
	app.SetState(cart("ada"), "total", values.Int, encoded(t, values.Int, "1"))
	pay := func() {
		b.fill("type", values.String, "value", "100")
		b.press("Send")
		b.shows("Done:")
	}
	b.visit("/message?" + ada)
	pay()
	b.do(chromedp.Evaluate[chromedp.Void]("void setTimeout(() => history.back())"))
	b.until("location.pathname === '/message' && document.readyState === 'complete'")
	pay()
	wantChanges(t, app, 1)
	b.shows("counts once")
	b.press("Send a message")
	pay()
	wantChanges(t, app, 2)
}

func TestAnErrorReturnsTheFormWithItsInput(t *testing.T) {
	t.Parallel()
	app, b := emptyShop(t, tokens(t))
	b.expect("status of 4")
	app.SetState(cart("ada"), "total", values.Int, encoded(t, values.Int, "12"))
	b.visit("/state?name=total&" + ada)
	b.logIn("operate")
	b.fill("value", markup)
	b.press("Write")
	b.shows("is not a valid io.statefun.types/int")
	b.hasInput("value", markup)
	b.isTidy("form-wrong-value")

	app.SetState(cart("ada"), "total", values.Int, encoded(t, values.Int, "77"))
	b.fill("value", "13\n")
	b.press("Write")
	b.shows("the value has changed since you opened this form")
	b.hasTexts(".preview pre", "77")
	b.hasInput("value", "13\n")
	b.isTidy("form-stale")

	b.until("fetch('/logout', {method: 'POST'}).then(answer => answer.ok)") // as in another tab
	b.press("Write")
	b.shows("You are logged out")
	b.isTidy("form-logged-out")
	b.logIn("operate")
	b.hasInput("value", "13\n")
	wantChanges(t, app, 0)
	b.press("Write")
	b.hasTexts("td.value", "13")

	app.SetEntry(cart("ada"), "items", mapstate.Type("text", "shop/Item"), "tea", []byte("1"))
	b.visit("/entry?name=items&" + ada)
	b.fill("key", "tea", "value", "2")
	b.press("Write")
	b.shows("Nothing was changed: the entry exists already.")
	b.hasInput("key", "tea", "value", "2")
	wantChanges(t, app, 1)

	for _, list := range []string{"/addresses", "/dead-letters", "/workflows"} {
		b.visit(list + "?function=account&prefix=" + url.QueryEscape(markup))
		b.shows("a function is named NAMESPACE/NAME")
		b.hasInput("function", "account", "prefix", markup)
		b.lacks("matches")
	}
	b.isTidy("form-filter")
}

func TestAnUpdateTakesTheFocusFromAButtonThatBecomesAnother(t *testing.T) {
	t.Parallel()
	app, b := emptyShop(t, access.Config{})
	app.Fail(cart("ada"), "no price")
	b.visit("/address?" + ada)
	b.do(chromedp.Focus("button.main"))
	b.until("document.activeElement.innerText === 'Retry now'")
	b.sendUnseen("Retry now", 1)
	b.lacks("Retry now")
	b.until("!document.activeElement.matches('button, a')")
}

func TestPagesOfRunsSayNoMoreAndNoLessThanIsKnown(t *testing.T) {
	t.Parallel()
	app, site := shopWithRuns(t, tokens(t))
	b := open(t, site)
	b.do(chromedp.EmulateViewport(1280, 800))
	b.visit("/workflows")
	b.logIn("view")
	b.hasTexts(".runs .status", "retrying,running,failed")
	b.hasTexts(`.runs [data-label=Reason]`, "hidden,,hidden")

	hasRun(app, "patient", time.Now(), fmt.Sprintf(`{"name":"timeout","due":%d}`, time.Now().Add(72*time.Hour-time.Minute).UnixMilli()))
	app.Send(cart("patient"), workflow.CancelType, []byte(`{"force":true}`))
	b.visit("/login?back=" + url.QueryEscape("/address?function=shop/cart&id=patient"))
	b.logIn("operate")
	b.shows("due in 3 days")
	b.shows("A Cancel waits")
	b.shoot("cancel-waits")

	b.visit(runPath("running"))
	b.press("Pause")
	b.until("(box => box.scrollWidth <= box.clientWidth)(document.querySelector('.box'))")
	b.isTidy("question-long-id")
}
