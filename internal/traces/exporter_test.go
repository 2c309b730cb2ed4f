package traces

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// A collector answers 200 also when it takes only some of the spans, and says how many it refused.
func TestRefusedSpansCountAsDropped(t *testing.T) {
	const partial = "\x0a\x0a\x08\x02\x12\x06no key" // two spans are refused
	for body, want := range map[string][2]float64{"": {3, 0}, partial: {1, 2}, "\x0a\x02\x08\x63": {0, 3}, "{}": {3, 0}} {
		collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(body)) }))
		tracer, _ := from(t, map[string]string{endpoint: collector.URL, "OTEL_EXPORTER_OTLP_TIMEOUT": "60000"})
		tracer.exporter.send([]*span{{name: "a"}, {name: "b"}, {name: "c"}})
		if got := [2]float64{counted(t, tracer.exporter.sent), counted(t, tracer.exporter.dropped)}; got != want {
			t.Errorf("answer %q: sent and dropped are %v, want %v", body, got, want)
		}
		collector.Close()
	}
}

func TestASpanNamesTheUsualPortOfItsScheme(t *testing.T) {
	for address, want := range map[string]int64{"http://f/s": 80, "https://f/s": 443, "https://f:8443/s": 8443, "http://f:80/": 80, "http+unix:///a.sock/s": 0} {
		to, err := url.Parse(address)
		if err != nil {
			t.Fatal(err)
		}
		if got := portOf(to); got != want {
			t.Errorf("%s: port %d, want %d", address, got, want)
		}
		has := false
		for _, a := range attemptAttributes(to, 1) {
			has = has || a.key == "server.port"
		}
		if has != (want != 0) {
			t.Errorf("%s: the span has a port: %t", address, has)
		}
	}
}

func counted(t *testing.T, c prometheus.Counter) float64 {
	t.Helper()
	var m dto.Metric
	if err := c.Write(&m); err != nil {
		t.Fatal(err)
	}
	return m.GetCounter().GetValue()
}
