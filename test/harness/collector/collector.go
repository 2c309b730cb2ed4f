// Package collector is a collector of OpenTelemetry in the process of a test: it takes traces over HTTP and decodes them with the official
// messages.
package collector

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	common "go.opentelemetry.io/proto/otlp/common/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// A Collector keeps all spans that it is sent.
type Collector struct {
	URL string

	mu      sync.Mutex
	got     []Span
	headers []http.Header
	status  int // that is answered; 0: 200
	changed chan struct{}
}

// A Span is one with the resource that sent it.
type Span struct {
	*otlp.Span
	Resource map[string]any
	Schema   string
}

// Start starts a collector, which ends with the test.
func Start(t testing.TB) *Collector {
	t.Helper()
	c := &Collector{changed: make(chan struct{})}
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	c.URL = server.URL
	return c
}

// Answer lets the collector answer with this status from now on, and keep nothing unless it is 200.
func (c *Collector) Answer(status int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status = status
}

// ServeHTTP is http.Handler's.
func (c *Collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	spans, err := read(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.headers = append(c.headers, r.Header)
	if c.status != 0 && c.status != http.StatusOK {
		w.WriteHeader(c.status)
	} else {
		c.got = append(c.got, spans...)
	}
	close(c.changed)
	c.changed = make(chan struct{})
}

func read(r *http.Request) (spans []Span, err error) {
	if r.Method != http.MethodPost || r.URL.Path != "/v1/traces" || r.Header.Get("Content-Type") != "application/x-protobuf" {
		return nil, fmt.Errorf("%s %s with %s is no traces", r.Method, r.URL.Path, r.Header.Get("Content-Type"))
	}
	body := io.Reader(r.Body)
	if r.Header.Get("Content-Encoding") == "gzip" {
		if body, err = gzip.NewReader(r.Body); err != nil {
			return nil, err
		}
	}
	b, err := io.ReadAll(body)
	if err != nil {
		return nil, err
	}
	var data otlp.TracesData // the same bytes as an ExportTraceServiceRequest, whose package brings gRPC along
	if err := proto.Unmarshal(b, &data); err != nil {
		return nil, err
	}
	for _, of := range data.GetResourceSpans() {
		for _, in := range of.GetScopeSpans() {
			for _, s := range in.GetSpans() {
				spans = append(spans, Span{Span: s, Resource: Attributes(of.GetResource().GetAttributes()), Schema: in.GetSchemaUrl()})
			}
		}
	}
	return spans, nil
}

// Attributes are those of a span or a resource.
func Attributes(list []*common.KeyValue) map[string]any {
	all := map[string]any{}
	for _, kv := range list {
		switch v := kv.GetValue().GetValue().(type) {
		case *common.AnyValue_StringValue:
			all[kv.GetKey()] = v.StringValue
		case *common.AnyValue_IntValue:
			all[kv.GetKey()] = v.IntValue
		default:
			all[kv.GetKey()] = v
		}
	}
	return all
}

// Spans are those that have come, in the order of their beginning.
func (c *Collector) Spans() []Span {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedStableFunc(slices.Values(c.got), func(a, b Span) int { return int(int64(a.StartTimeUnixNano) - int64(b.StartTimeUnixNano)) })
}

// Requests are the headers of all requests.
func (c *Collector) Requests() []http.Header {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.headers)
}

// Await waits until what came is enough, and returns it.
func (c *Collector) Await(t testing.TB, what string, enough func([]Span) bool) []Span {
	t.Helper()
	var spans []Span
	if !wait.OnChange(func() (bool, <-chan struct{}) {
		c.mu.Lock()
		changed := c.changed
		c.mu.Unlock()
		spans = c.Spans()
		return enough(spans), changed
	}) {
		t.Fatalf("%s: only these spans came:\n%s", what, Text(spans))
	}
	return spans
}

// Text shows spans, a line each.
func Text(spans []Span) (text string) {
	for _, s := range spans {
		text += fmt.Sprintf("%s trace=%x span=%x parent=%x links=%d status=%q %v\n", s.GetName(), s.GetTraceId(), s.GetSpanId(), s.GetParentSpanId(),
			len(s.GetLinks()), s.GetStatus().GetMessage(), Attributes(s.GetAttributes()))
	}
	return text
}

// Named are the spans of that name.
func Named(spans []Span, name string) []Span {
	return slices.DeleteFunc(slices.Clone(spans), func(s Span) bool { return s.GetName() != name })
}
