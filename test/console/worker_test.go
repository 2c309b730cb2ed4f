package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

const module = `kind: io.statefun.endpoints.v2/http
spec:
  functions: shop/*
  urlPathTemplate: %s
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/orders
  address: 127.0.0.1:9092
  consumerGroupId: shop
  startupPosition:
    type: earliest
  topics:
    - topic: orders
      valueType: io.statefun.types/string
      valueFormat: protobuf
      targets: [shop/cart]
`

// worker runs the program with its own broker.
type worker struct {
	t               *testing.T
	folder, program string
	broker, admin   string // addresses, the same in each start
	process         *process.Process
}

func (w *worker) start() {
	w.t.Helper()
	w.process = process.Run(w.t, w.folder, "dev", exec.Command(w.program, "dev", "--module", filepath.Join(w.folder, "module.yaml"), "--log-format", "json",
		"--broker-addr", w.broker, "--admin-addr", w.admin, "--state-dir", filepath.Join(w.folder, "state")))
	w.process.AwaitDev(w.t)
}

func TestOnCall(t *testing.T) {
	t.Parallel()
	total := statefun.Value[int32]("total")
	var repaired atomic.Bool
	retried, answer := context.WithCancel(t.Context())
	handler, err := statefun.NewHandler(statefun.Function{Type: "shop/cart", States: []statefun.State{total}, Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		if !repaired.Load() {
			return errors.New("the price list is missing")
		}
		<-retried.Done() // else an attempt of the worker itself could leave nothing to retry
		total.Set(ctx, 12)
		return nil
	}})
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
	if err := os.WriteFile(filepath.Join(w.folder, "module.yaml"), fmt.Appendf(nil, module, functions.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	w.start()

	// The wall shows the overview all the time, and is never loaded anew.
	wall := open(t, "http://"+w.admin)
	wall.visit("/")
	wall.shows("All is well")
	wall.do(chromedp.Evaluate[chromedp.Void]("window.first = true"))
	b := open(t, "http://"+w.admin)
	b.visit("/message?" + ada)
	b.do(chromedp.SetValue(`input[name="type"]`, "io.statefun.types/string"), chromedp.SetValue("textarea", "check out"))
	b.click("Send")
	wall.shows("1 address of shop/cart fails")

	b.visit("/")
	b.click("Failing addresses")
	b.click("ada")
	b.shows("the price list is missing")
	// The worker tries by itself too: the function is repaired at the moment of the click.
	if err := chromedp.Listen(b.ctx, func(event any) {
		if e, is := event.(*network.EventRequestWillBeSent); is && e.Request.Method == http.MethodPost {
			repaired.Store(true)
		}
	}); err != nil {
		t.Fatal(err)
	}
	b.click("Retry now")
	b.shows("Done:")
	answer()
	b.shows("12")
	b.lacks("the price list is missing")
	b.lacks("Retry now")
	wall.shows("All is well")
	freezeAndReplace(t, w, wall, b)
}

// freezeAndReplace expects that the open pages tell of a worker that does not answer, and then recover.
func freezeAndReplace(t *testing.T, w *worker, wall, b *browser) {
	t.Helper()
	wall.expect("Failed to load resource")
	b.expect("Failed to load resource")
	if err := w.process.Signal(syscall.SIGSTOP); err != nil { // Its connections stay open.
		t.Fatal(err)
	}
	wall.shows("The worker does not answer")
	wall.lacks("All is well")
	wall.shoot("stale")
	w.process.Kill()
	w.start()
	wall.lacks("The worker does not answer")
	wall.shows("All is well")
	wall.until("window.first")
	b.lacks("The worker does not answer")
	b.shows("This address has no state") // the broker kept it in memory
}
