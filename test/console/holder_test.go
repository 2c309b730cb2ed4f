package console

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// heldModule adds payments to module, which reach the carts through another function.
const heldModule = module + `    - {topic: payments, valueType: shop/text, targets: [shop/pay], reaches: [shop/cart]}
---
kind: statefun-kafka.v1/application
spec: {backlogOrder: arrival}
`

func TestTheOverviewLeadsToTheAddressThatHoldsOthers(t *testing.T) {
	t.Parallel()
	handler, err := statefun.NewHandler(
		statefun.Function{Type: "shop/pay", Invoke: func(*statefun.Context, statefun.Message) error { return errors.New("the card is unknown") }},
		statefun.Function{Type: "shop/cart", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
			if _, fromItself := ctx.Caller(); !fromItself {
				ctx.SendAfter(1, ctx.Self(), m.TypedValue())
			}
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
	if err := os.WriteFile(filepath.Join(w.folder, "module.yaml"), fmt.Appendf(nil, heldModule, functions.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	w.start()
	producer, err := kgo.NewClient(kgo.SeedBrokers(w.broker))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "payments", Key: []byte("<b>bob & co"), Value: []byte("pay")}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	wall, b := open(t, "http://"+w.admin), open(t, "http://"+w.admin)
	tellAda := func() {
		b.visit("/message?" + ada)
		b.do(chromedp.SetValue(`input[name="type"]`, "io.statefun.types/string"), chromedp.SetValue("textarea", "check out"))
		b.click("Send")
	}
	wall.visit("/")
	wall.shows("1 address of shop/pay fails")
	tellAda()
	wall.shows("'shop/pay/<b>bob & co' holds timers of shop/cart")
	tellAda()
	b.shows("see why")
	b.shoot("held-address")
	wall.shows("including 1 held message")
	wall.shoot("holder")
	wall.click("The address")
	wall.shows("the card is unknown")
}
