package e2e

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/transfer/savepoint"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestAKilledSavepointImport kills an import before it has ended. No worker may start with what is there.
func TestAKilledSavepointImport(t *testing.T) {
	t.Parallel()
	c := needBroker(t, kafka44)
	folder := t.TempDir()
	if out, err := exec.Command("tar", "xzf", "../../internal/transfer/savepoint/testdata/statefun-3.3.tgz", "-C", folder).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	a := newApp(t, c)
	c.createTopic(t, "orders", 4)
	fillUpTo(t, c, folder)
	a.setModule(`kind: io.statefun.endpoints.v2/http
spec: {functions: shop/*, urlPathTemplate: "http://localhost:1/"}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/orders
  address: "%[2]s"
  consumerGroupId: "%[1]s"
  startupPosition: {type: earliest}
  topics: [{topic: orders, valueType: shop/order, targets: [shop/cart]}]
`)
	// In a new changelog, the transaction of the first rows would be the one that is held, before the import has begun.
	first := exec.Command(a.program, "state", "import", "--module", a.module, "--application-id", a.id, "-")
	first.Stdin = strings.NewReader(`{"function":"shop/cart","id":"a","state":"s","type":"shop/s","bytes":"eA=="}`)
	if out, err := first.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	journal := a.topic("rescale-journal")
	way := proxy.Start(t, c.addr())
	way.Deliver(kmsg.EndTxn, proxy.Delivery{Delay: time.Hour}) // so that the import cannot end before the kill
	killed := startCommand(t, "import",
		exec.Command(a.program, "state", "import", "--module", a.module, "--brokers", way.Addr(), "--application-id", a.id, "--savepoint", folder))
	wait.Until(t, "the import to begin", func() bool { return c.usable(journal, 2) })
	killed.Kill()

	refused(t, a, exitFailure, journal, "the import of a savepoint is incomplete")
}

// fillUpTo writes the records that a savepoint has read.
func fillUpTo(t *testing.T, c *cluster, folder string) {
	t.Helper()
	s, err := savepoint.Open(folder)
	if err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	err = s.Visit(savepoint.Visitor{
		State: func(*savepoint.State) error { return nil }, Message: func(*savepoint.Message) error { return nil }, Delayed: func(*savepoint.Delayed) error { return nil },
		Position: func(p savepoint.Position) error {
			for range p.Offset {
				client.Produce(t.Context(), &kgo.Record{Topic: p.Topic, Partition: p.Partition, Value: []byte("x")}, nil)
			}
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}
