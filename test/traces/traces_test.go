package traces

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/statefun-kafka/statefun-kafka/embedded"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/collector"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	traceID = "0af7651916cd43dd8448eb211c80319c"
	sender  = "b7ad6b7169203331"
	parent  = "00-" + traceID + "-" + sender + "-01"
)

// lines is a log that a test reads.
type lines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lines) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

// world is an application on a broker of its own, with a collector.
type world struct {
	t         *testing.T
	collector *collector.Collector
	app       *embedded.App
	log       *lines
	client    *kgo.Client
	stop      func()
}

var text = statefun.Bytes("example/text")

// open runs an application with these functions, called over HTTP, which reads the topic in for example/a and writes to out.
func open(t *testing.T, environment map[string]string, functions ...statefun.Function) *world {
	t.Helper()
	w := prepare(t, environment, functions...)
	w.run()
	return w
}

func prepare(t *testing.T, environment map[string]string, functions ...statefun.Function) *world {
	t.Helper()
	w := &world{t: t, collector: collector.Start(t), log: &lines{}}
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", w.collector.URL)
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "20")
	for name, value := range environment {
		t.Setenv(name, value)
	}
	handler, err := statefun.NewHandler(functions...)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	w.app = embedded.New("traced", embedded.Options{DevBroker: true, StateDir: t.TempDir(), WorkerID: "w1", Logger: slog.New(slog.NewTextHandler(w.log, nil))})
	w.app.Ingress(embedded.Topics("example/in", text, embedded.ByKey[[]byte]("example/a"), "in").FromEarliest())
	w.app.Egress("example/out")
	w.app.Remote("example/*", server.URL, embedded.MaxAttempts(1), embedded.OnFailure(embedded.Skip))
	return w
}

func (w *world) run() {
	w.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- w.app.Run(ctx) }()
	w.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			w.t.Errorf("Run: %v", err)
		}
	})
	w.t.Cleanup(w.stop)
	brokers, err := w.app.Brokers(w.t.Context())
	if err != nil {
		w.stop()
		w.t.FailNow()
	}
	w.client, err = kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(50*time.Millisecond), kgo.MetadataMaxAge(500*time.Millisecond))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(w.client.Close)
}

// produce writes records of the id k to the ingress, each with the headers of a traceparent, or without if that is empty.
func (w *world) produce(parents ...string) {
	w.t.Helper()
	var records []*kgo.Record
	for i, parent := range parents {
		r := &kgo.Record{Topic: "in", Key: []byte("k"), Value: fmt.Append(nil, i, parent)}
		if strings.Contains(parent, "-") {
			r.Headers = []kgo.RecordHeader{{Key: "traceparent", Value: []byte(parent)}, {Key: "tracestate", Value: []byte("vendor=1")}}
		}
		records = append(records, r)
	}
	if err := w.client.ProduceSync(w.t.Context(), records...).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
}

// output waits for a record of the egress.
func (w *world) output() *kgo.Record {
	w.t.Helper()
	ctx := wait.Context(w.t)
	for {
		fetches := w.client.PollRecords(ctx, 1)
		if ctx.Err() != nil {
			w.t.Fatalf("nothing was written; spans:\n%s\nlog:\n%s", collector.Text(w.collector.Spans()), w.log.text.String())
		}
		for _, r := range fetches.Records() {
			return r
		}
	}
}

func header(r *kgo.Record, name string) (value string) {
	for _, h := range r.Headers {
		if h.Key == name {
			value += string(h.Value)
		}
	}
	return value
}

func id(b []byte) string { return hex.EncodeToString(b) }

func parentOf(s collector.Span) string {
	return "00-" + id(s.GetTraceId()) + "-" + id(s.GetSpanId()) + "-01"
}

// relay sends what it gets to another function.
func relay(from, to statefun.TypeName, delay time.Duration) statefun.Function {
	return statefun.Function{Type: from, Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		if delay > 0 {
			ctx.SendAfter(delay, to.At("other"), text.Of([]byte("later")))
		} else {
			ctx.Send(to.At("other"), text.Of([]byte("now")))
		}
		return nil
	}}
}

func writer(fn statefun.TypeName) statefun.Function {
	return statefun.Function{Type: fn, Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		ctx.Egress("example/out", statefun.KafkaRecord{Topic: "out", Key: ctx.Self().ID, Value: []byte("done")})
		return nil
	}}
}

// A record's trace goes on through two functions, over a message at once and a delayed one, to the record that the second one writes.
func TestATraceGoesFromRecordToRecord(t *testing.T) {
	for name, delay := range map[string]time.Duration{"at once": 0, "delayed": 20 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			w := open(t, map[string]string{"OTEL_SERVICE_NAME": "shop", "OTEL_RESOURCE_ATTRIBUTES": "deployment.environment.name=test%20one,service.name=no"},
				relay("example/a", "example/b", delay), writer("example/b"))
			w.produce(parent)
			out := w.output()
			w.stop()
			spans := w.collector.Spans()
			show := func() { t.Helper(); t.Logf("all spans:\n%s", collector.Text(spans)) }
			defer show()

			a, b := one(t, spans, "process example/a"), one(t, spans, "process example/b")
			posts := collector.Named(spans, "POST")
			if len(posts) != 2 {
				t.Fatalf("%d spans of attempts", len(posts))
			}
			for _, s := range []struct {
				name   string
				span   collector.Span
				parent string
				kind   otlp.Span_SpanKind
			}{
				{"a", a, sender, otlp.Span_SPAN_KIND_CONSUMER}, {"its attempt", posts[0], id(a.GetSpanId()), otlp.Span_SPAN_KIND_CLIENT},
				{"b", b, id(a.GetSpanId()), otlp.Span_SPAN_KIND_CONSUMER}, {"its attempt", posts[1], id(b.GetSpanId()), otlp.Span_SPAN_KIND_CLIENT},
			} {
				if id(s.span.GetTraceId()) != traceID || id(s.span.GetParentSpanId()) != s.parent || s.span.GetKind() != s.kind || s.span.GetTraceState() != "vendor=1" {
					t.Errorf("%s: trace %x, parent %x, %s, state %q; want parent %s", s.name, s.span.GetTraceId(), s.span.GetParentSpanId(), s.span.GetKind(), s.span.GetTraceState(), s.parent)
				}
				if s.span.Resource["service.name"] != "shop" || s.span.Resource["deployment.environment.name"] != "test one" || s.span.Schema != "https://opentelemetry.io/schemas/1.44.0" {
					t.Errorf("%s: resource %v, schema %s", s.name, s.span.Resource, s.span.Schema)
				}
				if s.span.GetEndTimeUnixNano() < s.span.GetStartTimeUnixNano() || s.span.GetStatus().GetCode() != otlp.Status_STATUS_CODE_UNSET {
					t.Errorf("%s: %s", s.name, s.span)
				}
			}
			if len(a.GetLinks()) != 1 || id(a.GetLinks()[0].GetSpanId()) != sender || len(b.GetLinks()) != 1 || id(b.GetLinks()[0].GetSpanId()) != id(a.GetSpanId()) {
				t.Errorf("links of a: %v, of b: %v", a.GetLinks(), b.GetLinks())
			}
			got := collector.Attributes(b.GetAttributes())
			for key, want := range map[string]any{
				"messaging.system": "kafka", "messaging.operation.name": "process", "messaging.operation.type": "process", "messaging.destination.name": "example/b",
				"messaging.consumer.group.name": "traced", "statefun.function": "example/b", "statefun.id": "other", "messaging.batch.message_count": nil,
			} {
				if got[key] != want {
					t.Errorf("%s is %v, want %v", key, got[key], want)
				}
			}
			if got := collector.Attributes(posts[0].GetAttributes()); got["http.response.status_code"] != int64(http.StatusOK) || got["server.address"] != "127.0.0.1" {
				t.Errorf("the attempt has %v", got)
			}
			if header(out, "traceparent") != parentOf(b) || header(out, "tracestate") != "vendor=1" {
				t.Errorf("the record has %v, want %s", out.Headers, parentOf(b))
			}
			linked := map[string]bool{}
			for _, commit := range collector.Named(spans, "commit traced") {
				if id(commit.GetTraceId()) != traceID || commit.GetStatus().GetCode() != otlp.Status_STATUS_CODE_UNSET {
					t.Errorf("commit: %s", commit)
				}
				for _, l := range commit.GetLinks() {
					linked[id(l.GetSpanId())] = true
				}
			}
			if !linked[id(a.GetSpanId())] || !linked[id(b.GetSpanId())] || len(linked) != 2 {
				t.Errorf("commits link %v", linked)
			}
		})
	}
}

// An instance that wakes itself begins a new trace each time, or its trace would never end.
func TestAnInstanceThatWakesItselfBeginsATrace(t *testing.T) {
	w := open(t, nil, statefun.Function{Type: "example/a", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		if string(m.Bytes()) == "awake" {
			ctx.Egress("example/out", statefun.KafkaRecord{Topic: "out", Key: "k", Value: []byte("done")})
		} else {
			ctx.SendAfter(time.Millisecond, ctx.Self(), text.Of([]byte("awake")))
		}
		return nil
	}})
	w.produce(parent)
	w.output()
	w.stop()
	calls := collector.Named(w.collector.Spans(), "process example/a")
	if len(calls) != 2 {
		t.Fatalf("calls:\n%s", collector.Text(calls))
	}
	first, second := calls[0], calls[1]
	if id(first.GetTraceId()) != traceID || id(second.GetTraceId()) == traceID || len(second.GetParentSpanId()) > 0 {
		t.Errorf("the calls:\n%s", collector.Text(calls))
	}
	if links := second.GetLinks(); len(links) != 1 || id(links[0].GetSpanId()) != id(first.GetSpanId()) {
		t.Errorf("the second call has the links %v", links)
	}
}

// A call with several inputs begins a trace of its own, which is linked to each sender whose trace is recorded.
func TestABatchLinksItsSenders(t *testing.T) {
	called, release := make(chan struct{}), make(chan struct{})
	first := sync.OnceFunc(func() {
		close(called)
		<-release
	})
	w := open(t, nil, statefun.Function{Type: "example/a", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		if first(); bytes.HasSuffix(m.Bytes(), []byte("last")) {
			ctx.Egress("example/out", statefun.KafkaRecord{Topic: "out", Key: "k", Value: []byte("done")})
		}
		return nil
	}})
	sent := func(n int, flags string) string { return fmt.Sprintf("00-%032x-%016x-%s", n, n, flags) }
	w.produce(parent)
	<-called
	w.produce(sent(1, "01"), sent(2, "00"), "", sent(3, "01"), sent(3, "01"), "last")
	close(release)
	out := w.output()
	w.stop()
	spans := collector.Named(w.collector.Spans(), "process example/a")
	if len(spans) != 2 {
		t.Fatalf("calls:\n%s", collector.Text(spans))
	}
	batch := spans[1]
	var links []string
	for _, l := range batch.GetLinks() {
		links = append(links, fmt.Sprintf("00-%x-%x-%02x", l.GetTraceId(), l.GetSpanId(), l.GetFlags()&0xff))
	}
	if fmt.Sprint(links) != fmt.Sprint([]string{sent(1, "01"), sent(3, "01")}) {
		t.Errorf("links: %v", links)
	}
	if len(batch.GetParentSpanId()) > 0 || id(batch.GetTraceId()) == traceID || collector.Attributes(batch.GetAttributes())["messaging.batch.message_count"] != int64(6) {
		t.Errorf("the batch: %s", batch)
	}
	if header(out, "traceparent") != parentOf(batch) {
		t.Errorf("the record has %v, want %s", out.Headers, parentOf(batch))
	}
}

// Why a call failed is in its span; where ids are private, only what kind of failure it was.
func TestAFailedCallSaysWhy(t *testing.T) {
	for ids, want := range map[string]string{"true": "k is not welcome", "false": "status"} {
		t.Run("ids="+ids, func(t *testing.T) {
			w := open(t, map[string]string{"STATEFUN_TRACE_IDS": ids}, statefun.Function{Type: "example/a", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
				return fmt.Errorf("%s is not welcome", ctx.Self().ID)
			}})
			w.produce(parent)
			spans := w.collector.Await(t, "a failed call", func(spans []collector.Span) bool { return len(collector.Named(spans, "process example/a")) > 0 })
			for _, name := range []string{"process example/a", "POST"} {
				s := one(t, spans, name)
				got := collector.Attributes(s.GetAttributes())
				if s.GetStatus().GetCode() != otlp.Status_STATUS_CODE_ERROR || !strings.Contains(s.GetStatus().GetMessage(), want) || got["error.type"] != "status" {
					t.Errorf("%s: %s", name, s)
				}
				if ids == "false" && (got["statefun.id"] != nil || s.GetStatus().GetMessage() != want) {
					t.Errorf("%s names an id: %s", name, s)
				}
			}
		})
	}
}

// A collector that takes nothing costs spans, and one line of the log.
func TestACollectorThatTakesNothingKeepsNobodyWaiting(t *testing.T) {
	w := open(t, nil, writer("example/a"))
	w.collector.Answer(http.StatusBadRequest)
	for range 3 {
		refused := len(w.collector.Requests())
		w.produce(parent)
		w.output()
		w.collector.Await(t, "another request", func([]collector.Span) bool { return len(w.collector.Requests()) > refused })
	}
	w.collector.Answer(http.StatusOK)
	w.produce(parent)
	w.collector.Await(t, "a span after all", func(spans []collector.Span) bool { return len(spans) > 0 })
	w.stop()
	if away, back := w.log.count("the collector does not accept traces"), w.log.count("the collector accepts traces again"); away != 1 || back != 1 {
		t.Errorf("the log says %d times that it is away, and %d times that it is back", away, back)
	}
}

// Functions go on with the trace: over HTTP with the attempt, in the process with the call.
func TestAFunctionKnowsItsTrace(t *testing.T) {
	told := make(chan map[string]string, 2)
	tell := func(fn statefun.TypeName, then func(*statefun.Context)) statefun.Function {
		return statefun.Function{Type: fn, Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
			told <- statefun.TraceHeaders(ctx)
			then(ctx)
			return nil
		}}
	}
	w := prepare(t, nil, tell("example/a", func(ctx *statefun.Context) { ctx.Send(statefun.TypeName("local/b").At("k"), text.Of(nil)) }))
	w.app.Function(tell("local/b", func(*statefun.Context) {}))
	w.run()
	w.produce(parent)
	remote, local := <-told, <-told
	w.stop()
	spans := w.collector.Spans()
	if post := one(t, spans, "POST"); remote["traceparent"] != parentOf(post) || remote["tracestate"] != "vendor=1" {
		t.Errorf("over HTTP: %v, want %s", remote, parentOf(post))
	}
	if b := one(t, spans, "process local/b"); local["traceparent"] != parentOf(b) || local["tracestate"] != "vendor=1" {
		t.Errorf("in the process: %v, want %s", local, parentOf(b))
	}
}

// Without the variables there are no traces, and neither functions nor records get anything new.
func TestWithoutItsSettingsNothingIsTraced(t *testing.T) {
	told := make(chan map[string]string, 1)
	w := open(t, map[string]string{"OTEL_SDK_DISABLED": "true"}, statefun.Function{Type: "example/a", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		told <- statefun.TraceHeaders(ctx)
		ctx.Egress("example/out", statefun.KafkaRecord{Topic: "out", Key: "k", Value: []byte("done")})
		return nil
	}})
	w.produce(parent)
	if got := <-told; got != nil {
		t.Errorf("the function gets %v", got)
	}
	if out := w.output(); len(out.Headers) > 0 {
		t.Errorf("the record has %v", out.Headers)
	}
	w.stop()
	if n := len(w.collector.Requests()); n > 0 {
		t.Errorf("the collector was asked %d times", n)
	}
}

func one(t *testing.T, spans []collector.Span, name string) collector.Span {
	t.Helper()
	named := collector.Named(spans, name)
	if len(named) != 1 {
		t.Fatalf("%d spans %q:\n%s", len(named), name, collector.Text(spans))
	}
	return named[0]
}
