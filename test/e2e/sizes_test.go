package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
	"github.com/twmb/franz-go/pkg/kgo"
)

// smallRecords is how many records lie behind the one that fits nowhere.
const smallRecords = 70_000

// orders is a JSON array of about n bytes that zstd makes some ten times smaller.
func orders(n int) []byte {
	random := rand.New(rand.NewPCG(1, 2))
	b := []byte("[")
	for len(b) < n {
		b = fmt.Appendf(b, `{"customer":"somebody","status":"paid","currency":"EUR","number":"%06x"},`, random.Uint32()>>8)
	}
	b[len(b)-1] = ']'
	return b
}

// TestLargeRecords sends records through the newest Kafka that are larger than its topics take before compression. The
// application's topics take less than the worker has seen at its start, so it has to learn that from a refusal.
func TestLargeRecords(t *testing.T) {
	t.Parallel()
	c := needBroker(t, kafka44)
	a := newApp(t, c)
	c.createTopic(t, a.topic("in"), 1, "max.message.bytes", "4194304")
	c.createTopic(t, a.topic("gzip"), 1, "compression.type", "gzip")
	c.createTopic(t, a.topic("plain"), 1)
	a.setModule(
		endpoint("e2e.sizes/count", serve(t, keepsLast(t, a)).url()),
		ingress("e2e.sizes/in", ingressTopic{"in", "e2e.sizes/input", []string{"e2e.sizes/count"}}),
		`kind: io.statefun.kafka.v1/egress
spec:
  id: e2e.sizes/out
  address: "%[2]s"
  properties:
    - max.request.size: 8388608
  deliverySemantic:
    type: exactly-once
    transactionTimeout: 1min
`)
	w := a.startReady()
	for _, own := range []string{"mailbox", "changelog", "dead-letter"} {
		c.alterTopic(t, a.topic(own), "max.message.bytes", "1048588")
	}
	plain, zipped, dead := c.read(t, a.topic("plain")), c.read(t, a.topic("gzip")), c.read(t, a.topic("dead-letter"))
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.addr()), kgo.ProducerBatchMaxBytes(16<<20), kgo.ProducerBatchCompression(kgo.ZstdCompression()),
		kgo.MaxBufferedRecords(2*smallRecords))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	send := func(records ...*kgo.Record) {
		t.Helper()
		if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	input := func(key string, value []byte) *kgo.Record {
		return &kgo.Record{Topic: a.topic("in"), Key: []byte(key), Value: value}
	}

	noise := make([]byte, 3<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // never fails
	small := make([]*kgo.Record, smallRecords)
	for i := range small {
		small[i] = input("small", []byte("1"))
	}
	send(input("noise", noise))
	send(small...)
	large := orders(3 << 20)
	send(input("large", large))
	send(input("large", large))
	checkLetterWithoutValue(t, dead.AwaitRecords(t, 1)[0], "noise", len(noise))
	last := plain.AwaitRecords(t, 1)[0]
	if codec := last.Attrs.CompressionType(); codec != 0 || string(last.Value) != fmt.Sprint(smallRecords) {
		t.Errorf("the record %s is compressed with codec %d", last.Value, codec)
	}
	for i, r := range zipped.AwaitRecords(t, 2) {
		var got kept
		if err := json.Unmarshal(r.Value, &got); err != nil || got.Count != i+1 || !bytes.Equal(got.Last, large) {
			t.Errorf("record %d has count %d and %d bytes, not %d: %v", i, got.Count, len(got.Last), len(large), err)
		}
		if codec := r.Attrs.CompressionType(); codec != 1 {
			t.Errorf("the large record is compressed with codec %d, not gzip", codec)
		}
	}
	w.stop()
	plain.Quiet(t, 0, 1)
	dead.Quiet(t, 0, 1)
}

// checkLetterWithoutValue checks the dead letter of the first record of its partition, whose value had that many bytes.
func checkLetterWithoutValue(t *testing.T, letter *kgo.Record, key string, size int) {
	t.Helper()
	headers := map[string]string{}
	for _, h := range letter.Headers {
		headers[h.Key] = string(h.Value)
	}
	if letter.Value != nil || string(letter.Key) != key || headers["statefun.dead-letter/value-bytes"] != fmt.Sprint(size) || headers["statefun.dead-letter/offset"] != "0" {
		t.Errorf("the dead letter of %q has %d bytes and the headers %v", letter.Key, len(letter.Value), headers)
	}
}

// kept is the state of an address: how many inputs it had, and the last one.
type kept struct {
	Count int             `json:"count"`
	Last  json.RawMessage `json:"last"`
}

// keepsLast is a function that counts its inputs and keeps the last one. It writes its state for each large input, and the
// count when it has had all small ones.
func keepsLast(t *testing.T, a *app) http.Handler {
	t.Helper()
	input := statefun.MakeJsonType(statefun.TypeNameFrom("e2e.sizes/input"))
	state := statefun.ValueSpec{Name: "kept", ValueType: statefun.MakeJsonType(statefun.TypeNameFrom("e2e.sizes/kept"))}
	builder := statefun.StatefulFunctionsBuilder()
	err := builder.WithSpec(statefun.StatefulFunctionSpec{
		FunctionType: statefun.TypeNameFrom("e2e.sizes/count"), States: []statefun.ValueSpec{state},
		Function: statefun.StatefulFunctionPointer(func(ctx statefun.Context, message statefun.Message) error {
			var k kept
			ctx.Storage().Get(state, &k)
			if err := message.As(input, &k.Last); err != nil {
				return err
			}
			k.Count++
			ctx.Storage().Set(state, k)
			record := statefun.KafkaEgressBuilder{Target: statefun.TypeNameFrom("e2e.sizes/out"), Topic: a.topic("gzip"), Key: ctx.Self().Id, Value: k, ValueType: state.ValueType}
			if ctx.Self().Id == "small" {
				record.Topic, record.Value, record.ValueType = a.topic("plain"), fmt.Append(nil, k.Count), nil
			}
			if ctx.Self().Id != "small" || k.Count == smallRecords {
				ctx.SendEgress(record)
			}
			return nil
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	return builder.AsHandler()
}
