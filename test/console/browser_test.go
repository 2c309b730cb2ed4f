package console

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

var shots = flag.String("shots", "", "folder for screenshots of all pages")

// shared is the browser of all tests. Each has a window of its own in it, with its own cookies.
var shared = sync.OnceValues(func() (context.Context, error) {
	// Without the flag Chromium drops clicks and keys until it has drawn a page, which can be after the page has loaded.
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.Flag("allow-pre-commit-input", true),
		chromedp.WSURLReadTimeout(wait.Patience))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium does not start as root with it
	}
	allocated, _ := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, _ := chromedp.NewContext(allocated)
	if err := chromedp.Do(ctx); err != nil {
		return nil, fmt.Errorf("start Chromium, which make setup-deploy installs: %w", err)
	}
	return ctx, nil
})

func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", "4"); err != nil { // most of the time they wait, for the browser and for a worker
		panic(err)
	}
	code := m.Run()
	if ctx, err := shared(); err == nil {
		if err := chromedp.Cancel(ctx); err != nil {
			fmt.Fprintln(os.Stderr, "close Chromium:", err)
		}
	}
	os.Exit(code)
}

// browser is a window with one tab. It fails the test for every error on a page's console, and for every request to another host.
type browser struct {
	t        *testing.T
	site     string // base URL
	other    string // that of another site which belongs to the test; mostly empty
	ctx      context.Context
	expected atomic.Pointer[string] // errors that have this text are right
}

// open opens a window that has one site to look at.
func open(t *testing.T, site string) *browser {
	t.Helper()
	parent, err := shared()
	if err != nil {
		t.Fatal(err)
	}
	ctx, closeTab := chromedp.NewContext(parent, chromedp.WithNewBrowserContext())
	t.Cleanup(closeTab)
	b := &browser{t: t, site: site, ctx: ctx}
	if err := chromedp.Listen(ctx, b.watch); err != nil {
		t.Fatal(err)
	}
	for _, enable := range []cdp.Command[cdp.Empty, cdp.Empty]{log.Enable, runtime.Enable} {
		if _, err := chromedp.Call(ctx, enable, cdp.Empty{}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := chromedp.Call(ctx, network.Enable, network.EnableParams{}); err != nil {
		t.Fatal(err)
	}
	return b
}

// expect says which errors of the browser are right from now on. Empty means none.
func (b *browser) expect(text string) { b.expected.Store(&text) }

func (b *browser) watch(event any) {
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		b.t.Errorf("a script has failed: %s %+v", e.ExceptionDetails.Text, e.ExceptionDetails.Exception)
	case *log.EventEntryAdded:
		if right := b.expected.Load(); right == nil || *right == "" || !strings.Contains(e.Entry.Text, *right) {
			b.t.Errorf("the browser's console says: %s %s", e.Entry.Text, e.Entry.URL)
		}
	case *network.EventRequestWillBeSent:
		if url := e.Request.URL; !strings.HasPrefix(url, b.site+"/") && (b.other == "" || !strings.HasPrefix(url, b.other+"/")) && !strings.HasPrefix(url, "data:") {
			b.t.Errorf("a page has asked for %s", e.Request.URL)
		}
	}
}

// do runs actions, which have to succeed.
func (b *browser) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, wait.Patience)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		text, _ := chromedp.Run(b.ctx, chromedp.Text("body")) // what people would see then
		b.t.Fatalf("%v; the page shows:\n%s", err, text)
	}
}

// ask runs an action that has a result.
func ask[T any](b *browser, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, wait.Patience)
	defer cancel()
	found, err := chromedp.Run(ctx, action)
	if err != nil {
		b.t.Fatal(err)
	}
	return found
}

// follow does what leads to another page, and waits for that.
func (b *browser) follow(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	b.do(chromedp.Evaluate[chromedp.Void]("window.left = true"))
	b.do(actions...)
	b.until("!window.left && document.readyState === 'complete'")
}

// until waits until an expression is true, on whatever page is shown then.
func (b *browser) until(expression string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, wait.Patience)
	defer cancel()
	if !wait.Eventually(ctx, func() bool {
		// A page that is being left has no answer.
		is, err := chromedp.Run(ctx, chromedp.Evaluate[bool](expression, chromedp.EvalAwaitPromise))
		return err == nil && is
	}) {
		text, _ := chromedp.Run(b.ctx, chromedp.Text("body"))
		b.t.Fatalf("%s does not become true; the page shows:\n%s", expression, text)
	}
}

// visit opens a page.
func (b *browser) visit(path string) {
	b.t.Helper()
	b.do(chromedp.Navigate(b.site+path), chromedp.WaitVisible("main"))
}

// theme makes pages light or dark.
func (b *browser) theme(name string) {
	b.t.Helper()
	media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}}}
	if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, media); err != nil {
		b.t.Fatal(err)
	}
}

// shoot saves a picture of the page, if somebody wants to see them.
func (b *browser) shoot(name string) {
	b.t.Helper()
	if *shots == "" {
		return
	}
	picture := ask(b, chromedp.FullScreenshot(100))
	if err := os.WriteFile(filepath.Join(*shots, name+".png"), picture, 0o600); err != nil {
		b.t.Fatal(err)
	}
}
