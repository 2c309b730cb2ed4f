package console

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// tillModule gives a call so much time that the worker does not divide a failing one by itself.
const tillModule = `kind: io.statefun.endpoints.v2/http
spec:
  functions: shop/*
  urlPathTemplate: %s
  transport: {call: 1h}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/payments
  address: %s
  consumerGroupId: shop
  topics: [{topic: payments, valueType: io.statefun.types/string, valueFormat: protobuf, targets: [shop/cart]}]
---
kind: statefun-kafka.v1/application
spec: {id: shop, partitions: 2, recording: {functions: [shop/*]}}
`

// prepareTill writes the program and the module of an application whose carts add up payments, and fail over what is no number.
func (w *worker) prepareTill() {
	t := w.t
	t.Helper()
	total, paid := statefun.Value[int32]("total"), statefun.MapOf("paid", statefun.Int32)
	handler, err := statefun.NewHandler(statefun.Function{Type: "shop/cart", States: []statefun.State{total, paid}, Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		text, err := statefun.String.From(m)
		cents, unread := strconv.Atoi(text)
		if err != nil || unread != nil {
			return errors.New("this is no payment")
		}
		before, err := total.Get(ctx)
		total.Set(ctx, before+int32(cents))
		paid.Set(ctx, text, int32(cents))
		return err
	}})
	if err != nil {
		t.Fatal(err)
	}
	functions := httptest.NewServer(handler)
	t.Cleanup(functions.Close)
	w.program = filepath.Join(w.folder, "statefun-kafka")
	if err := process.Build(t.Context(), w.program); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(w.folder, "module.yaml"), fmt.Appendf(nil, tillModule, functions.URL, w.broker), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (b *browser) pay(id, text string) {
	b.t.Helper()
	b.visit("/message?function=shop/cart")
	b.fill("id", id, "value", text)
	b.press("Send")
	b.shows("Done: sent a message")
}

// awaitPage loads a page until an expression is true of it, which is sooner than its own updates, and works for the parts that have none.
func (b *browser) awaitPage(path, expression string) {
	b.t.Helper()
	b.until(fmt.Sprintf(`fetch(%q).then(answer => answer.text()).then(text => (page => %s)(new DOMParser().parseFromString(text, 'text/html')))`, path, expression))
	b.visit(path)
}

// hasTotal waits until a cart has no waiting message, and has this total.
func (b *browser) hasTotal(id string, total int) {
	b.t.Helper()
	b.awaitPage("/address?function=shop/cart&id="+id, fmt.Sprintf(`page.body.textContent.includes('No message waits') &&
		[...page.querySelectorAll('#live tr')].some(row => row.cells[0].textContent === 'total' && row.cells[2].textContent === '%d')`, total))
}

// The steps share one worker, and each goes on from the one before.
func TestANewApplicationIsTriedAndRepaired(t *testing.T) {
	t.Parallel()
	w := &worker{t: t, folder: t.TempDir(), broker: realkafka.FreeAddress(t), admin: realkafka.FreeAddress(t)}
	w.prepareTill()
	w.start()
	b := open(t, "http://"+w.admin)
	b.do(chromedp.EmulateViewport(1280, 800))
	b.do(chromedp.Navigate(b.site + "/login"))
	b.awaitPage("/workers", `page.querySelectorAll('.status.running').length === 2`)
	pauseAFunctionThatWasNeverCalled(b)
	sendAFirstMessage(b)
	resumeFromTheListOfPausedAddresses(b)
	skipAmongSeveralMessages(b)
	addAStateThatExists(b)
	bringBackTheStatesBesideAMap(b)
}

func pauseAFunctionThatWasNeverCalled(b *browser) {
	b.visit("/")
	b.press("shop/cart")
	b.press("Pause")
	b.press("Do it")
	b.shows("This function is paused")
}

func sendAFirstMessage(b *browser) {
	b.visit("/")
	b.press("Send a message")
	b.shoot("message-function")
	b.press("shop/cart")
	b.hasInput("type", "io.statefun.types/string")
	b.fill("id", markup, "type", "shop/Wrong", "value", "100")
	b.press("Send")
	b.shows("Nothing was sent yet: the module gives this function no message of the type shop/Wrong")
	b.hasInput("id", markup, "value", "100")
	b.isTidy("message-wrong-type")
	b.fill("id", "ada", "type", "io.statefun.types/string")
	b.sendUnseen("Send", 2)
	b.press("Send")
	b.shows("counts once")
	b.hasTexts(`[data-label=Number]`, "0")
	for _, payment := range [][2]string{{"bob", "poison"}, {"bob", "7"}, {"eve", "5"}, {"eve", "poison"}} {
		b.pay(payment[0], payment[1])
	}
}

func resumeFromTheListOfPausedAddresses(b *browser) {
	b.visit("/addresses?status=paused")
	b.hasTexts("tbody th", "ada,bob,eve")
	b.shoot("paused-addresses")
	b.press("ada")
	b.shoot("paused-address")
	b.press("Resume the whole function")
	b.hasTotal("ada", 100)
}

func skipAmongSeveralMessages(b *browser) {
	skipFirst := func(id string) {
		b.awaitPage("/address?function=shop/cart&id="+id, `page.body.textContent.includes('this is no payment')`)
		b.press("Skip")
		b.shoot("skip-" + id)
		b.press("Do it")
	}
	skipFirst("bob")
	b.shows("Done: moved the first message")
	b.hasTotal("bob", 7)

	skipFirst("eve") // Her first message is good.
	b.shows("Nothing was skipped")
	b.shoot("skip-refused")
	skipFirst("eve")
	b.hasTotal("eve", 5)
}

func addAStateThatExists(b *browser) {
	b.expect("412")
	b.visit("/address?" + ada)
	b.press("Add a value")
	b.fill("name", "total", "type", "io.statefun.types/int", "value", "1")
	b.press("Write")
	b.shows(`Nothing was changed: shop/cart/ada has a state "total" already.`)
	b.hasInput("name", "total", "value", "1")
	b.shoot("state-exists")
	b.visit("/entry?name=paid&" + ada)
	b.fill("key", "100", "value", "1")
	b.press("Write")
	b.shows("exists already")
	b.fill("key", "1")
	b.press("Write")
	b.shows("Done:")
	b.hasTotal("ada", 100)
}

func bringBackTheStatesBesideAMap(b *browser) {
	id := strings.Repeat("customer-", 10) // which must not push the way back out of the note
	b.pay(id, "100")
	b.hasTotal(id, 100)
	b.pay(id, "20")
	b.hasTotal(id, 120)
	b.awaitPage("/address?function=shop/cart&id="+id, `page.querySelectorAll('#calls button').length >= 2`)
	b.follow(chromedp.Evaluate[chromedp.Void](`void setTimeout(() => [...document.querySelectorAll('#calls button')].at(-1).click())`))
	b.shows("paid cannot be brought back: it is a map")
	b.press("Continue")
	b.shows("choose at least one state")
	b.hasTexts("fieldset bdi", "total")
	b.shoot("revert-choice")
	b.do(chromedp.Evaluate[chromedp.Void](`document.querySelector('[name=state]').click()`))
	b.press("Continue")
	b.press("Do it")
	b.shows("undoes this")
	b.hasTotal(id, 100)
}
