package embedded_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/embedded"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

type (
	Usage      struct{}
	Settlement struct{}
	Overdue    struct{}
)

const paymentTerm = 3 * time.Second

// Biller bills each usage. Its count of usages starts anew after an hour without any.
type Biller struct {
	Count   int               `state:"count,expireAfterWrite=1h"`
	Late    sf.Timer[Overdue] `timer:"late,clock"`
	Notices sf.Out[string]    `topic:"out"`
}

func (b *Biller) Use(ctx *sf.Context, _ Usage) error {
	b.Count++
	b.Notices.Publish(ctx, fmt.Sprint("bill ", b.Count))
	b.Late.After(ctx, paymentTerm, Overdue{})
	return nil
}

func (b *Biller) Settle(ctx *sf.Context, _ Settlement) error {
	b.Late.Cancel(ctx)
	b.Notices.Publish(ctx, "paid")
	return nil
}

func (b *Biller) Remind(ctx *sf.Context, _ Overdue) error {
	b.Notices.Publish(ctx, "overdue")
	return nil
}

const billingModule = `
kind: io.statefun.kafka.v1/ingress
spec:
  id: billing/topics
  address: %s
  consumerGroupId: billing
  startupPosition: {type: earliest}
  forwardHeaders: true
  backlogOrder: time
  topics:
    - {topic: usage, valueType: billing/Usage, targets: [billing/biller]}
    - {topic: settlements, valueType: billing/Settlement, targets: [billing/biller]}
---
kind: statefun-kafka.v1/requires
spec: {features: [timers-from-clock]}
`

// The usage is days old. The TTL goes by its times, but the term of a bill begins when the bill is sent.
func TestInABacklogByTimeAPromptPaymentMeetsADeadlineFromTheClock(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		brokers := []string{startBroker(t, "usage", "settlements", "out")}
		producer, err := virtual.NewClient(kgo.SeedBrokers(brokers...))
		if err != nil {
			t.Fatal(err)
		}
		defer producer.Close()
		old := time.Now().Add(-72 * time.Hour)
		usage := func(id string, after time.Duration) *kgo.Record {
			return &kgo.Record{Topic: "usage", Key: []byte(id), Value: []byte("{}"), Timestamp: old.Add(after)}
		}
		produced := producer.ProduceSync(wait.Context(t), usage("ada", 0), usage("bob", 0), usage("ada", time.Minute), usage("bob", 2*time.Hour))
		functions, closeAll, err := sf.New("billing", sf.Options{BacklogOrder: sf.ByTime},
			sf.Func("biller", Biller{}, sf.In[Usage]{Topic: "usage"}, sf.In[Settlement]{Topic: "settlements"})).Functions(t.Context())
		o := quiet(t, brokers...)
		o.Modules = []string{filepath.Join(t.TempDir(), "module.yaml")}
		if err := errors.Join(produced.FirstErr(), err, os.WriteFile(o.Modules[0], fmt.Appendf(nil, billingModule, brokers[0]), 0o600)); err != nil {
			t.Fatal(err)
		}
		defer closeAll()
		app, out := embedded.New("billing", o), readerOf(t, brokers, "out")
		app.Function(functions[0])
		app.Egress("billing/kafka")
		started := time.Now()
		defer start(t, app)()

		bills := slices.Sorted(slices.Values(texts(out.next(4))))
		if want := []string{"ada=bill 1", "ada=bill 2", "bob=bill 1", "bob=bill 1"}; !slices.Equal(bills, want) {
			t.Fatalf("the backlog gave %q, not %q", bills, want)
		}
		produce(t, brokers, "settlements", "ada={}")
		if got := texts(out.next(1)); got[0] != "ada=paid" {
			t.Fatalf("after the payment came %q", got)
		}
		overdue := out.next(1)
		if got := texts(overdue); got[0] != "bob=overdue" || overdue[0].Timestamp.Before(started.Add(paymentTerm-time.Millisecond)) {
			t.Errorf("%q has a time %v after the start", got, overdue[0].Timestamp.Sub(started))
		}
		produce(t, brokers, "settlements", "bob={}") // A reminder to Ada would be due by now.
		if got := texts(out.next(1)); got[0] != "bob=paid" {
			t.Errorf("at last came %q", got)
		}
	})
}
