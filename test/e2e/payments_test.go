package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/bank"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	payments  = 9480
	customers = 240
)

// payer asks the bank for each payment of a customer, and writes its answer to a topic. The official SDK knows nothing of HTTP egresses, so the
// request is the value of a Kafka record.
func payer(t *testing.T, topic string) http.Handler {
	t.Helper()
	payment := statefun.MakeJsonType(statefun.TypeNameFrom("shop/Payment"))
	request := statefun.MakeJsonType(statefun.TypeNameFrom("statefun.http/Request"))
	answer := statefun.MakeJsonType(statefun.TypeNameFrom("statefun.http/Answer"))
	customer := func(ctx statefun.Context, m statefun.Message) error {
		if m.Is(answer) {
			var a struct {
				Tag    string
				Status int
				Error  string
			}
			if err := m.As(answer, &a); err != nil {
				return err
			}
			ctx.SendEgress(statefun.KafkaEgressBuilder{Target: statefun.TypeNameFrom("shop/receipts"), Topic: topic, Key: a.Tag, Value: fmt.Sprint(a.Status, a.Error)})
			return nil
		}
		var p bank.Charge
		if err := m.As(payment, &p); err != nil {
			return err
		}
		p.Customer = ctx.Self().Id
		ctx.SendEgress(statefun.KafkaEgressBuilder{Target: statefun.TypeNameFrom("shop/bank"), Topic: "http", ValueType: request,
			Value: map[string]any{"path": "charges", "json": p, "tag": p.Payment}})
		return nil
	}
	builder := statefun.StatefulFunctionsBuilder()
	if err := builder.WithSpec(statefun.StatefulFunctionSpec{FunctionType: statefun.TypeNameFrom("shop/customer"), Function: statefun.StatefulFunctionPointer(customer)}); err != nil {
		t.Fatal(err)
	}
	return builder.AsHandler()
}

// shop is an application that charges payments at a bank. It gives up an attempt after the time-out.
func shop(t *testing.T, c *cluster, b *bank.Bank, timeout time.Duration) *app {
	t.Helper()
	a := newApp(t, c)
	c.createTopic(t, a.topic("payments"), 6)
	c.createTopic(t, a.topic("receipts"), 2)
	charges := serve(t, b)
	a.setModule(
		endpoint("shop/*", serve(t, payer(t, a.topic("receipts"))).url()),
		ingress("shop/payments", ingressTopic{"payments", "shop/Payment", []string{"shop/customer"}}),
		egress("shop/receipts"),
		fmt.Sprintf("kind: statefun-kafka.v1/http-egress\nspec:\n  id: shop/bank\n  url: http://%s/\n  timeout: %dms\n---\n", charges.addr, timeout.Milliseconds()))
	return a
}

// pay sends all payments and returns what checks that each was charged once and has one receipt.
func (a *app) pay() (check func(counts func() bank.Counts)) {
	a.t.Helper()
	receipts := a.cluster.read(a.t, a.topic("receipts"))
	records := make([]*kgo.Record, payments)
	for i := range records {
		value, err := json.Marshal(bank.Charge{Payment: fmt.Sprint("p-", i), Cents: i})
		if err != nil {
			a.t.Fatal(err)
		}
		records[i] = &kgo.Record{Topic: a.topic("payments"), Key: fmt.Append(nil, "c-", i%customers), Value: value}
	}
	a.cluster.send(a.t, records...)
	return func(counts func() bank.Counts) {
		a.t.Helper()
		came := receipts.AwaitRecords(a.t, payments)
		receipts.Quiet(a.t, time.Second, payments)
		seen := map[string]bool{}
		for _, r := range came {
			if string(r.Value) != "201" || seen[string(r.Key)] {
				a.t.Errorf("receipt of %s: %s (seen before: %t)", r.Key, r.Value, seen[string(r.Key)])
			}
			seen[string(r.Key)] = true
		}
		got := counts()
		a.t.Logf("the bank: %+v", got)
		if got.Charged != payments || got.Twice > 0 {
			a.t.Errorf("%d payments were charged, %d of them twice; want %d and 0", got.Charged, got.Twice, payments)
		}
		if got.Disorder > 0 {
			a.t.Errorf("%d payments of a customer began before the one before had its answer", got.Disorder)
		}
	}
}

// A bank that fails, and drops connections after it has charged: one effect for each payment, and no call more than payments and
// failures. Its time-outs are long, because one that a busy machine exceeds would add calls.
func TestPaymentsAreChargedOnce(t *testing.T) {
	t.Parallel()
	b := bank.New(random(t).Uint64(), bank.Faults{Fails: 0.02, Drops: 0.01})
	a := shop(t, needBroker(t, kafka44), b, wait.Patience)
	a.setSession(wait.Patience)
	check := a.pay()
	w := a.startReady()
	check(b.Counts)
	if got := b.Counts(); got.Calls != payments+got.Failures {
		t.Errorf("%d calls for %d payments and %d failures", got.Calls, payments, got.Failures)
	}
	w.stop()
}

// One effect for each payment also with a bank that hangs, and on three workers, of which one after the other is killed.
func TestPaymentsAreChargedOnceWhileWorkersDie(t *testing.T) {
	t.Parallel()
	const kills = 6
	b := bank.New(random(t).Uint64(), bank.Faults{Fails: 0.02, Drops: 0.01, Hangs: 0.002, PerSecond: 1500})
	a := shop(t, needBroker(t, kafka44), b, 2*time.Second)
	folders := t.TempDir()
	var workers [3]*worker
	begin := func(i int) {
		a.worker = fmt.Sprint("worker-", i)
		a.folder = filepath.Join(folders, a.worker)
		workers[i] = a.start()
	}
	for i := range workers {
		begin(i)
	}
	for _, w := range workers {
		w.awaitReady()
	}
	check := a.pay()
	for i := range kills {
		before := b.Counts().Charged
		wait.WithProgress(t, "payments to go on", func() (int, bool) {
			n := b.Counts().Charged
			return n, n >= min(before+payments/(2*kills), payments)
		})
		workers[i%len(workers)].Kill()
		begin(i % len(workers))
	}
	check(b.Counts)
	for _, w := range workers {
		w.stop()
	}
}
