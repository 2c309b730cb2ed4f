package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

const reportsModule = `kind: statefun-kafka.v1/application
spec: {id: example}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: example/*, urlPathTemplate: %q}
---
kind: statefun-kafka.v1/http-ingress
spec:
  listen: %q
  origins: [%q]
  functions: [{function: example/report, valueType: example/Write, types: [], read: [status]}]
`

// pageOfTheGuide serves the manual's page at an origin of its own, for a worker at another address.
func pageOfTheGuide(t *testing.T, web string) (origin string) {
	t.Helper()
	guide, err := os.ReadFile("../../docs/write/web-clients.md")
	if err != nil {
		t.Fatal(err)
	}
	_, page, _ := strings.Cut(string(guide), "```html\n")
	page, _, _ = strings.Cut(page, "```")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, strings.ReplaceAll(page, "127.0.0.1:8080", web))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// startReports starts a worker whose function shows the next page after each message.
func startReports(t *testing.T, web, origin string) *worker {
	t.Helper()
	type status struct {
		State string         `json:"state"`
		Shown map[string]int `json:"shown"`
	}
	stored := statefun.ValueOf("status", statefun.JSON[status]("example/Status"))
	turn := func(ctx *statefun.Context, _ statefun.Message) error {
		before, err := stored.Get(ctx)
		stored.Set(ctx, status{"running", map[string]int{"page": before.Shown["page"] + 1}})
		return err
	}
	handler, err := statefun.NewHandler(statefun.Function{Type: "example/report", States: []statefun.State{stored}, Invoke: turn})
	if err != nil {
		t.Fatal(err)
	}
	functions := httptest.NewServer(handler)
	t.Cleanup(functions.Close)
	w := &worker{t: t, folder: t.TempDir(), broker: realkafka.FreeAddress(t), admin: realkafka.FreeAddress(t)}
	w.program = filepath.Join(w.folder, "statefun-kafka")
	if err := process.Build(t.Context(), w.program); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(w.folder, "module.yaml"), fmt.Appendf(nil, reportsModule, functions.URL, web, origin), 0o600); err != nil {
		t.Fatal(err)
	}
	w.start()
	return w
}

// posts lets the page send a message, and checks what its script learns.
func (b *browser) posts(body, want string) {
	b.t.Helper()
	const script = `fetch('%s/example/report/r-1', {method: 'POST', body: %q,
		headers: {'Content-Type': 'application/json', Authorization: 'Bearer any', Prefer: 'respond-async', 'Idempotency-Key': crypto.randomUUID()},
	}).then(async r => r.status + ' ' + (r.headers.get('Location') ?? (await r.json()).detail), () => 'blocked')`
	if got := ask(b, chromedp.Evaluate[string](fmt.Sprintf(script, b.other, body), chromedp.EvalAwaitPromise)); !strings.HasPrefix(got, want) {
		b.t.Fatalf("the page got %q, want %q", got, want)
	}
}

func TestAPageOfAnotherOriginFollowsAState(t *testing.T) {
	t.Parallel()
	web := realkafka.FreeAddress(t)
	b := open(t, pageOfTheGuide(t, web))
	b.other = "http://" + web
	b.expect("Failed to load resource")
	w := startReports(t, web, b.site)
	var unwaited atomic.Int64
	if err := chromedp.Listen(b.ctx, func(event any) {
		if e, is := event.(*network.EventResponseReceived); is && e.Response.Headers["Etag"] != nil && e.Response.Headers["Preference-Applied"] == nil {
			unwaited.Add(1)
		}
	}); err != nil {
		t.Fatal(err)
	}
	b.do(chromedp.Navigate(b.site + "/")) // visit expects a page that is not empty at first
	b.shows("running, page 1")
	b.posts("{}", "202 /example/report/r-1?request=")
	b.shows("running, page 2")
	b.posts("{", "400 the body is not JSON")

	blank := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<!doctype html><main>other</main>") }))
	t.Cleanup(blank.Close)
	stranger := open(t, blank.URL)
	stranger.other = b.other
	stranger.expect(" to ") // "Access to fetch", and then "Failed to load"
	stranger.visit("/")
	stranger.posts("{}", "blocked")
	stranger.until(fmt.Sprintf("fetch('%s/example/report/r-1').then(() => false, () => true)", b.other))
	b.until(fmt.Sprintf("fetch('%s/example/report/r-1').then(r => r.json()).then(s => s.status.shown.page === 2)", b.other))

	w.process.Kill()
	w.start() // the broker kept the state in memory
	b.posts("{}", "202")
	b.shows("running, page 1")
	if n := unwaited.Load(); n != 2 {
		t.Errorf("%d reads have not waited, want the page's first one and that of the test", n)
	}
}
