// Package console looks at the console with a real browser, as people do.
package console

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/console"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/history"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// serve serves the console of an application with one worker.
func serve(t *testing.T, app *controltest.Application, who access.Config) (site string) {
	t.Helper()
	return serveWith(t, app, who, busy(t))
}

func serveWith(t *testing.T, app *controltest.Application, who access.Config, past *history.Recorder) (site string) {
	t.Helper()
	worker := app.Join("worker-0", 0, 1, 2, 3)
	worker.Services = []control.HTTPEgress{{Egress: "shop/bank", URL: "https://bank.example.com/v1/", OpenRequests: 1}}
	logger := slog.New(slog.DiscardHandler)
	guard, err := access.New(who, logger)
	if err != nil {
		t.Fatal(err)
	}
	api, err := adminapi.New(adminapi.Config{Worker: worker, Access: guard, Logger: logger, Version: "test", History: past})
	if err != nil {
		t.Fatal(err)
	}
	pages, err := console.New(api, logger)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(pages)
	t.Cleanup(server.Close)
	worker.Advertise(server.URL)
	return server.URL
}

func shop(t *testing.T) (app *controltest.Application, site string) {
	t.Helper()
	return shopFor(t, access.Config{})
}

// shopFor is an application in memory with something on every page.
func shopFor(t *testing.T, who access.Config) (app *controltest.Application, site string) {
	t.Helper()
	app = controltest.New(4)
	site = serve(t, app, who)
	for i := range 30 {
		at := cart(fmt.Sprintf("customer-%02d", i))
		app.SetState(at, "total", values.Int, encoded(t, values.Int, fmt.Sprint(i*7)))
		if i%5 == 0 {
			app.Send(at, values.String, encoded(t, values.String, `add "coffee"`))
		}
	}
	hasApproval(app, "order")
	ada := cart("ada")
	app.SetState(ada, "total", values.Int, encoded(t, values.Int, "12"))
	app.SetState(ada, "basket", "shop/basket", []byte(`{"items":["coffee","tea <b>green</b>"],"currency":"EUR"}`))
	app.Send(ada, values.String, encoded(t, values.String, "check out"))
	app.Send(ada, values.String, encoded(t, values.String, "add \"tea\""))
	app.Delay(ada, "reminder", time.Now().Add(time.Hour))
	app.Fail(ada, "call http://10.0.0.7:8000/statefun: status: status 500: the price list is missing")
	app.GiveUp(control.DeadLetter{LetterPosition: control.LetterPosition{Partition: 0, Offset: 1207}, Time: time.Now().Add(-10 * time.Minute).UTC(), Reason: "failed", Detail: "status 500: no such product",
		Function: "shop/cart", Key: "bob", Failures: &control.LetterFailures{Attempts: 7, LastError: "status 500: no such product"}, Value: control.Value{Type: values.String, Bytes: encoded(t, values.String, "add \"soap\"")}})
	next := time.Now().Add(time.Hour).UTC()
	app.Ask(control.OpenRequest{ID: "0b9c2f6e-4f0a-8d51-9a3e-5b7c1d2e3f40", Key: "payment <b>17</b>", Egress: "shop/bank", Address: "shop/cart/ada", Since: time.Now().Add(-time.Minute).UTC(),
		Attempts: 7, NextTry: &next, LastError: "status 500 Internal Server Error"})
	return app, site
}

// busy is what a worker did in ten minutes: more and more, with a break.
func busy(t *testing.T) *history.Recorder {
	t.Helper()
	registry := prometheus.NewRegistry()
	inputs := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "statefun_function_inputs_total"}, []string{"function"})
	durations := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "statefun_function_invocation_duration_seconds", Buckets: prometheus.ExponentialBuckets(.001, 2, 10)}, []string{"function"})
	records := prometheus.NewCounter(prometheus.CounterOpts{Name: "statefun_function_egress_records_total"})
	flows := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "statefun_flow_messages_total"}, []string{"from", "to"})
	registry.MustRegister(inputs, durations, records, flows)
	waiting := 0
	r := history.New(registry, func(context.Context) (map[string]int, error) { return map[string]int{"shop/cart": waiting}, nil })
	for i := range 121 {
		records.Add(1200 + 9*float64(i))
		waiting = int(48 + 9000*max(0, 1-math.Abs(float64(i-75))/16))
		if i < 60 || i > 75 {
			inputs.WithLabelValues("shop/cart").Add(float64(5000 + 60*i + i*i*7%900))
			durations.WithLabelValues("shop/cart").Observe(.002 + float64(i%9)/1000)
		}
		for i, way := range [][2]string{{"orders", "shop/cart"}, {"clicks", "shop/cart"}, {"shop/cart", "shop/stock"}, {"shop/stock", "shop/cart"}, {"shop/cart", "shop/cart"}, {"shop/cart", "receipts"}, {"shop/stock", "deliveries-of-the-whole-day"}, {"returns", "shop/stock"}, {"shop/cart", "shop/bank"}} {
			flows.WithLabelValues(way[0], way[1]).Add(float64(7000 / (i*i + 1)))
		}
		if err := r.Sample(t.Context(), time.Now().Add(time.Duration(i-120)*history.Step)); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

func cart(id string) protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "cart"}, ID: id}
}

func encoded(t *testing.T, typename, text string) []byte {
	t.Helper()
	b, err := values.Encode(typename, text)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// pages are all pages of the console, and how to get to them.
var pages = []struct {
	name, path string
	click      string // then, if it is not empty
}{
	{name: "overview", path: "/"},
	{name: "function", path: "/function?name=shop%2Fcart"},
	{name: "addresses", path: "/addresses"},
	{name: "address", path: "/address?" + ada},
	{name: "workflow", path: "/address?function=shop%2Fcart&id=order"},
	{name: "signal", path: "/address?function=shop%2Fcart&id=order", click: "Signal…"},
	{name: "question", path: "/address?" + ada, click: "Pause"},
	{name: "state", path: "/state?name=total&" + ada},
	{name: "message", path: "/message?" + ada},
	{name: "receiver", path: "/message"},
	{name: "dead-letters", path: "/dead-letters"},
	{name: "requests", path: "/requests"},
	{name: "service", path: "/service?name=shop%2Fbank"},
	{name: "operation", path: "/dead-letters", click: "Replay…"},
	{name: "workers", path: "/workers"},
	{name: "workflows", path: "/workflows"},
	{name: "changes", path: "/changes"},
	{name: "login", path: "/login"},
	{name: "missing", path: "/nothing"},
}

const ada = "function=shop%2Fcart&id=ada"

func TestEveryPageCanBeUsedInBothThemesAndOnATelephone(t *testing.T) {
	t.Parallel()
	axe := readAxe(t)
	_, site := shop(t)
	b := open(t, site)
	b.expect("404") // the last page
	titles := map[string]string{}
	for _, page := range pages {
		b.do(chromedp.EmulateViewport(1280, 800))
		b.visit(page.path)
		if page.click != "" {
			b.press(page.click)
		}
		title := ask(b, chromedp.Title())
		if other, is := titles[title]; is {
			t.Errorf("%s and %s have the title %q", other, page.name, title)
		}
		titles[title] = page.name
		b.do(chromedp.Evaluate[chromedp.Void](axe))
		for scheme, rules := range map[string][]string{"light": nil, "dark": {"color-contrast"}} { // themes differ in colours alone
			b.theme(scheme)
			b.inspect(page.name+", "+scheme, rules...)
			b.shoot(page.name + "-" + scheme)
		}
		b.theme("light")
		b.do(chromedp.EmulateViewport(900, 800))
		if wide := ask(b, chromedp.Evaluate[string](`[...document.querySelectorAll('.table')].filter(t => t.scrollWidth > t.clientWidth).map(t => t.innerText).join()`)); wide != "" {
			t.Errorf("%s has a table that is wider than a small screen: %s", page.name, wide)
		}
		if *shots != "" {
			b.do(chromedp.EmulateViewport(1600, 900))
			b.shoot(page.name + "-wide")
		}
		b.do(chromedp.EmulateViewport(360, 740))
		if ask(b, chromedp.Evaluate[bool](`document.documentElement.scrollWidth > 360`)) {
			t.Errorf("%s is wider than a telephone", page.name)
		}
		b.inspect(page.name+", on a telephone", "scrollable-region-focusable") // all others are the same there
		b.shoot(page.name + "-small")
	}
}

func TestTheKeyboardGetsPastTheNavigation(t *testing.T) {
	t.Parallel()
	_, site := shop(t)
	b := open(t, site)
	b.visit("/")
	b.do(chromedp.KeyEvent(kb.Tab))
	b.until("document.activeElement.matches('.skip') && document.activeElement.getBoundingClientRect().left >= 0")
	b.do(chromedp.KeyEvent(kb.Enter))
	b.until("document.activeElement.id === 'main'")
	b.do(chromedp.KeyEvent(kb.Tab))
	b.until("document.activeElement.innerText === 'Failing addresses' && getComputedStyle(document.activeElement).outlineStyle === 'solid'")
}

// readAxe reads the script that finds what keeps people from using a page.
func readAxe(t *testing.T) string {
	t.Helper()
	path, err := sdks.Axe(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text) + "; 0"
}

// inspect runs axe, with all rules or some, in a page that has it. The DevTools protocol does so past the page's content security policy.
func (b *browser) inspect(page string, rules ...string) {
	b.t.Helper()
	options := "{}"
	if len(rules) > 0 {
		options = fmt.Sprintf("{runOnly: ['%s']}", strings.Join(rules, "', '"))
	}
	run := `axe.run(` + options + `).then(found => found.violations.map(v => v.id + ': ' + v.help + v.nodes.map(n => '\n\t' + n.html + '\n\t' + n.failureSummary).join('')))`
	for _, violation := range ask(b, chromedp.Evaluate[[]string](run, chromedp.EvalAwaitPromise)) {
		b.t.Errorf("%s: %s", page, violation)
	}
}
