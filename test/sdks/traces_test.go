package sdks

import (
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/collector"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// wire notes the traceparent of each call on its way to a function.
type wire struct {
	mu      sync.Mutex
	parents []string
}

// through lets the calls of a function go over the wire.
func (w *wire) through(t *testing.T, f *function) *function {
	t.Helper()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "127.0.0.1:" + f.port})
	server := httptest.NewServer(http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
		w.mu.Lock()
		w.parents = append(w.parents, r.Header.Get("traceparent"))
		w.mu.Unlock()
		proxy.ServeHTTP(answer, r)
	}))
	t.Cleanup(server.Close)
	_, port, _ := strings.Cut(server.Listener.Addr().String(), ":")
	return &function{sdk: f.sdk, port: port}
}

// A trace goes through functions on the official SDKs for Go and Python, from one to the other, and each of their calls has it in a
// header.
func TestATraceGoesThroughTheOfficialSDKs(t *testing.T) {
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	worker, err := built()
	if err != nil {
		t.Fatal(err)
	}
	selected := slices.DeleteFunc(sdks.All(), func(s sdks.SDK) bool { return s.Name != "go" && s.Name != "python-sync" })
	programs, err := sdks.Install(t.Context(), "functions", selected)
	if err != nil {
		t.Fatal(err)
	}
	spans := collector.Start(t)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", spans.URL)
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "50")

	c, functions, calls := startCluster(t, embedded, worker), fleet(t, selected, programs), &wire{}
	deployAll(t, functions, "1")
	var reached []*function
	for _, sdk := range selected {
		c.createTopics(t, 2, inTopic(sdk), headersTopic(sdk), outTopic(sdk))
		reached = append(reached, calls.through(t, functions[sdk.Name]))
	}
	a := newApp(t, c, worker, "traced", module(c, "traced", reached))
	a.start()
	out := c.read(t, outTopic(selected[0]), outTopic(selected[1]))

	for i, from := range selected {
		to := selected[1-i]
		t.Run(from.Name+" to "+to.Name, func(t *testing.T) {
			trace, sender := fmt.Sprintf("%032x", i+1), fmt.Sprintf("%016x", i+1)
			record := &kgo.Record{Topic: inTopic(from), Key: []byte(from.Name), Value: scriptValue(from.Name, "send "+to.Name+"/other %-peer egress+done"),
				Headers: []kgo.RecordHeader{{Key: "traceparent", Value: []byte("00-" + trace + "-" + sender + "-01")}}}
			if err := c.client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
				t.Fatal(err)
			}
			out.Until(t, "the record of the second function", func([]*kgo.Record) bool { return len(out.Of(outTopic(to), from.Name+"-peer")) > 0 })
			of := func(all []collector.Span) []collector.Span {
				return slices.DeleteFunc(all, func(s collector.Span) bool { return hex.EncodeToString(s.GetTraceId()) != trace })
			}
			first, second := "process "+from.Name+"/script", "process "+to.Name+"/other"
			all := of(spans.Await(t, "both calls", func(all []collector.Span) bool {
				return len(collector.Named(of(all), first)) == 1 && len(collector.Named(of(all), second)) == 1
			}))
			parent := calls.follow(t, all, trace, sender, first, second)
			last := out.Of(outTopic(to), from.Name+"-peer")[0]
			if len(last.Headers) != 1 || string(last.Headers[0].Value) != "00-"+trace+"-"+parent+"-01" {
				t.Errorf("the record has %v, want the trace of %s", last.Headers, parent)
			}
		})
	}
	a.stop()
}

// follow goes from one call of these names to the next, as their spans say, and checks that each was made with its own. It returns the last
// one.
func (c *wire) follow(t *testing.T, all []collector.Span, trace, parent string, names ...string) string {
	t.Helper()
	for _, name := range names {
		call := collector.Named(all, name)[0]
		if got := hex.EncodeToString(call.GetParentSpanId()); got != parent || len(call.GetLinks()) != 1 || hex.EncodeToString(call.GetLinks()[0].GetSpanId()) != parent {
			t.Errorf("%s has parent %s and links %v, want %s", name, got, call.GetLinks(), parent)
		}
		parent = hex.EncodeToString(call.GetSpanId())
		c.mu.Lock()
		told := slices.Clone(c.parents)
		c.mu.Unlock()
		attempts := 0
		for _, attempt := range collector.Named(all, "POST") { // the first call of a function is made again with its states
			if hex.EncodeToString(attempt.GetParentSpanId()) != parent {
				continue
			}
			attempts++
			if header := "00-" + trace + "-" + hex.EncodeToString(attempt.GetSpanId()) + "-01"; !slices.Contains(told, header) {
				t.Errorf("%s was not called with %s: %v", name, header, told)
			}
		}
		if attempts == 0 {
			t.Errorf("%s has no attempt:\n%s", name, collector.Text(all))
		}
	}
	return parent
}
