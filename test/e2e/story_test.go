package e2e

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// purchase is what a customer of the shop sends.
type purchase struct {
	Cents   int64 `json:"cents"`
	Voucher int64 `json:"voucher,omitempty"`
	Refund  bool  `json:"refund,omitempty"`
}

// serveAccounts serves a version of the function that adds purchases up, and writes each new total.
func serveAccounts(t *testing.T, topic string, add func(total int64, p purchase) int64) *host {
	t.Helper()
	purchases, total := statefun.JSON[purchase]("shop/Purchase"), statefun.Value[int64]("total")
	handler, err := statefun.NewHandler(statefun.Function{
		Type: "shop/account", States: []statefun.State{total},
		Invoke: func(ctx *statefun.Context, m statefun.Message) error {
			p, err := purchases.From(m)
			if err != nil {
				return err
			}
			before, err := total.Get(ctx)
			after := add(before, p)
			total.Set(ctx, after)
			ctx.Egress("shop/out", statefun.KafkaRecord{Topic: topic, Key: ctx.Self().ID, Value: strconv.AppendInt(nil, after, 10)})
			return err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return serve(t, handler)
}

func rightTotal(total int64, p purchase) int64 {
	if p.Refund {
		return total - p.Cents
	}
	return total + p.Cents - p.Voucher
}

// TestFromRehearsalToRevert is the week of a team with 200 customers. A new version forgets the vouchers that one in a hundred has, and the rehearsal
// keeps it from being deployed. The next one passes, and empties an account over a refund, of which none was recorded. The team finds that message
// from the wrong output, and brings the account back.
func TestFromRehearsalToRevert(t *testing.T) {
	t.Parallel()
	c := needBroker(t, kafka44)
	a := newApp(t, c)
	in, out := a.topic("purchases"), a.topic("totals")
	c.createTopic(t, in, 4)
	c.createTopic(t, out, 1)
	deploy := func(version *host) *worker {
		a.setModule("kind: statefun-kafka.v1/application\nspec: {recording: {functions: [shop/*]}}\n---\n", endpoint("shop/*", version.url()),
			ingress("shop/in", ingressTopic{"purchases", "shop/Purchase", []string{"shop/account"}}), egress("shop/out"))
		w := a.startReady()
		wait.Until(t, "calls to be recorded", func() bool { return w.metric("statefun_recording_share_ratio") == 1 })
		return w
	}
	buy := func(customer int, p purchase) *kgo.Record {
		value, _ := json.Marshal(p)
		return &kgo.Record{Topic: in, Key: fmt.Append(nil, "c", customer), Value: value}
	}
	w, totals := deploy(serveAccounts(t, out, rightTotal)), c.read(t, out)
	var records []*kgo.Record
	for customer := range 200 {
		records = append(records, buy(customer, purchase{Cents: 1000, Voucher: int64(customer % 100 / 99 * 300)}))
	}
	c.send(t, records...)
	totals.AwaitRecords(t, 200)

	forgetful := serveAccounts(t, out, func(total int64, p purchase) int64 {
		return rightTotal(total, purchase{Cents: p.Cents, Refund: p.Refund})
	})
	w.expectCommand(1, []string{"rehearse", "shop/account", "--url", forgetful.url(), "--pause", "0s"}, "198 equal, 2 different", "99,", "700, now 1000")

	emptying := serveAccounts(t, out, func(total int64, p purchase) int64 {
		if p.Refund {
			return 0
		}
		return rightTotal(total, p)
	})
	w.expectCommand(0, []string{"rehearse", "shop/account", "--url", emptying.url(), "--pause", "0s"}, "equal")
	w.stop()
	w = deploy(emptying)
	refund := buy(7, purchase{Cents: 100, Refund: true})
	c.send(t, refund)
	totals.AwaitRecords(t, 201)

	found := w.expectCommand(0, []string{"calls", "--wrote", out, "--key", "c7", "--limit", "1"},
		"shop/account/c7", fmt.Sprintf("%s/%d/%d", in, refund.Partition, refund.Offset), `"refund":true`, "total 1000 → 0")
	when := strings.Fields(strings.Split(found, "\n")[1])[0]
	w.expectCommand(0, []string{"state", "get", "shop/account/c7", "--at", when}, "1000")
	w.expectCommand(0, []string{"state", "revert", "shop/account/c7", "--to", when, "--yes"})
	c.send(t, buy(7, purchase{Cents: 5}), buy(8, purchase{Cents: 5}))
	totals.AwaitRecords(t, 203)
	for customer, want := range map[string]string{"c7": "1000 0 1005", "c8": "1000 1005"} {
		var got []string
		for _, r := range totals.Of(out, customer) {
			got = append(got, string(r.Value))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("the totals of %s are %v, want %s", customer, got, want)
		}
	}
	w.stop()
}

// expectCommand runs an admin command, which must end with a code and print some words.
func (w *worker) expectCommand(code int, args []string, words ...string) (text string) {
	w.app.t.Helper()
	text, got := w.command(args...)
	for _, word := range words {
		if !strings.Contains(text, word) {
			w.app.t.Fatalf("%v does not say %q, and ends with %d:\n%s", args, word, got, text)
		}
	}
	if got != code {
		w.app.t.Fatalf("%v ends with %d, want %d:\n%s", args, got, code, text)
	}
	return text
}
