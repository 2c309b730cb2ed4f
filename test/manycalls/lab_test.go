// Package manycalls runs a whole worker with function servers that take many calls in one request, and with servers that do not.
package manycalls

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"strconv"
	"testing"

	official "github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/embedded"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
)

func TestMain(m *testing.M) {
	log.SetOutput(io.Discard) // the official SDK logs every state that it asks for
	m.Run()
}

// lab is an application on a broker of its own whose function counts the inputs of each id and writes the count to the topic out.
type lab struct {
	t       *testing.T
	metrics *prometheus.Registry
	client  *kgo.Client
	out     *reader.Reader
}

// open starts a worker that calls the functions at a URL. One failed attempt is the end of an input, so that none goes unseen.
func open(t *testing.T, url string) *lab {
	t.Helper()
	l := &lab{t: t, metrics: prometheus.NewRegistry()}
	app := embedded.New("many-calls", embedded.Options{
		DevBroker: true, StateDir: t.TempDir(), WorkerID: "w1", Registerer: l.metrics, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	app.Ingress(embedded.Topics("example/in", statefun.Bytes("example/input"), embedded.ByKey[[]byte]("example/count"), "in").FromEarliest())
	app.Egress("example/out")
	app.Remote("example/*", url, embedded.MaxAttempts(1), embedded.OnFailure(embedded.Skip))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	brokers, err := app.Brokers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if l.client, err = kgo.NewClient(kgo.SeedBrokers(brokers...)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.client.Close)
	l.out = reader.Start(t, reader.Options{Brokers: brokers[0], Topics: []string{"out"}})
	return l
}

// send writes so many inputs for each of the ids 0, 1, 2…; headers may be nil.
func (l *lab) send(ids, each int, headers func(id int) []kgo.RecordHeader) {
	l.t.Helper()
	var records []*kgo.Record
	for range each {
		for id := range ids {
			r := &kgo.Record{Topic: "in", Key: []byte(strconv.Itoa(id)), Value: []byte("x")}
			if headers != nil {
				r.Headers = headers(id)
			}
			records = append(records, r)
		}
	}
	if err := l.client.ProduceSync(l.t.Context(), records...).FirstErr(); err != nil {
		l.t.Fatal(err)
	}
}

// counted waits for the outputs, which must be 1, 2… for each id, and looks that no attempt has failed.
func (l *lab) counted(ids, each int) {
	l.t.Helper()
	last := map[string]int{}
	for _, r := range l.out.AwaitRecords(l.t, ids*each) {
		last[string(r.Key)]++
		if want := strconv.Itoa(last[string(r.Key)]); string(r.Value) != want {
			l.t.Errorf("output %s of id %s is %s", want, r.Key, r.Value)
		}
	}
	if len(last) != ids {
		l.t.Errorf("%d ids have outputs, not %d", len(last), ids)
	}
	for _, name := range []string{"statefun_invoker_failures_total", "statefun_invoker_circuit_openings_total", "statefun_worker_dead_letters_total"} {
		if n := l.metric(name); n != 0 {
			l.t.Errorf("%s is %v", name, n)
		}
	}
}

// metric is the sum of a counter over all its labels.
func (l *lab) metric(name string) (sum float64) {
	l.t.Helper()
	families, err := l.metrics.Gather()
	if err != nil {
		l.t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			for _, m := range f.GetMetric() {
				sum += m.GetCounter().GetValue()
			}
		}
	}
	return sum
}

// counter serves the function on this project's SDK, which takes many calls in one request. told hears of each input; it may be nil.
func counter(t *testing.T, told func(ctx *statefun.Context)) http.Handler {
	t.Helper()
	count := statefun.Value[int64]("count")
	h, err := statefun.NewHandler(statefun.Function{Type: "example/count", States: []statefun.State{count}, Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		if told != nil {
			told(ctx)
		}
		n, err := count.Get(ctx)
		if err != nil {
			return err
		}
		count.Set(ctx, n+1)
		ctx.Egress("example/out", statefun.KafkaRecord{Topic: "out", Key: ctx.Self().ID, Value: fmt.Append(nil, n+1)})
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// plainCounter serves the same function on the official SDK, which speaks plain StateFun.
func plainCounter(t *testing.T) http.Handler {
	t.Helper()
	count := official.ValueSpec{Name: "count", ValueType: official.Int64Type}
	builder := official.StatefulFunctionsBuilder()
	err := builder.WithSpec(official.StatefulFunctionSpec{
		FunctionType: official.TypeNameFrom("example/count"), States: []official.ValueSpec{count},
		Function: official.StatefulFunctionPointer(func(ctx official.Context, _ official.Message) error {
			var n int64
			ctx.Storage().Get(count, &n)
			ctx.Storage().Set(count, n+1)
			ctx.SendEgress(official.KafkaEgressBuilder{Target: official.TypeNameFrom("example/out"), Topic: "out", Key: ctx.Self().Id, Value: fmt.Append(nil, n+1)})
			return nil
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	return builder.AsHandler()
}
