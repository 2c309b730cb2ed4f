package embedded_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/embedded"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// joiner publishes each batch as one record.
var joiner = statefun.Batches[[]byte]{Message: text, Handle: func(ctx *statefun.Context, records []statefun.Record[[]byte]) error {
	var joined []byte
	for _, r := range records {
		joined = fmt.Appendf(joined, "[%d %s %s]", r.Offset, r.Key, r.Value)
	}
	ctx.Egress("shop/out", statefun.KafkaRecord{Topic: "out", Value: joined})
	return nil
}}.Function("shop/joiner")

func linesFor(keyed ...statefun.TypeName) *embedded.TopicIngress {
	return embedded.Topics("shop/in", text, embedded.ByKey[[]byte](keyed...), "lines").FromEarliest()
}

func TestBatchesTakeRecordsWithAndWithoutKeys(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := shop(quiet(t), linesFor().InBatches(joiner.Type, 2, 5*time.Second))
		app.Function(joiner)
		start(t, app)
		awaitReady(t, app)
		client, err := virtual.NewClient(kgo.SeedBrokers(brokersOf(t, app)...), kgo.DefaultProduceTopic("lines"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.ProduceSync(wait.Context(t), kgo.StringRecord("a"), kgo.KeyStringRecord("k", "b"), kgo.StringRecord("c")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		got := texts(readerOf(t, brokersOf(t, app), "out").next(2))
		if slices.Sort(got); !slices.Equal(got, []string{"=[0  a][1 k b]", "=[2  c]"}) {
			t.Errorf("the batches are %q", got)
		}
	})
}

func TestBatchesShareATopicWithAKeyedFunction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := shop(quiet(t), linesFor(shelfType).InBatches(joiner.Type, 10, 0))
		app.Function(joiner)
		start(t, app)
		produce(t, brokersOf(t, app), "lines", "k=a")
		got := texts(readerOf(t, brokersOf(t, app), "out").next(2))
		if slices.Sort(got); got[0] != "=[0 k a]" || !strings.HasPrefix(got[1], "k=a lines") {
			t.Errorf("the output is %q", got)
		}
	})
}

func TestBatchesThatCannotWorkAreRefused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for want, in := range map[string]*embedded.TopicIngress{
			"size":               linesFor().InBatches(joiner.Type, 0, 0),
			"30s":                linesFor().InBatches(joiner.Type, 1, time.Minute),
			"shop/nobody":        linesFor().InBatches("shop/nobody", 1, 0),
			"a route of its own": embedded.Topics("shop/in", orderType, routeOrder, "orders").InBatches(joiner.Type, 1, 0),
		} {
			app := shop(quiet(t), in)
			app.Function(joiner)
			if err := run(t, app); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("the error lacks %q: %v", want, err)
			}
		}
	})
}
