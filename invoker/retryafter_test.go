package invoker

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Refusals for their number end the call at once and never open the circuit, of however many addresses. Only Retry-After
// tells a 503 of a server that is busy from one of a proxy whose server is down.
func TestTooManyCallsAreNoOutage(t *testing.T) {
	for _, tt := range []struct {
		name, header, value string
		status              int
		tooMany             bool
		after               time.Duration
	}{
		{"429", "", "", 429, true, 0},
		{"429 with a time", "Retry-After", "7", 429, true, 7 * time.Second},
		{"429 with a time in capitals", "RETRY-AFTER", "7", 429, true, 7 * time.Second},
		{"503 with a time", "retry-after", "3", 503, true, 3 * time.Second},
		{"503", "", "", 503, false, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var requests atomic.Int64
			s := answerWith(t, func(w http.ResponseWriter, _ *http.Request) {
				requests.Add(1)
				if tt.header != "" {
					w.Header()[tt.header] = []string{tt.value}
				}
				http.Error(w, "slow down", tt.status)
			})
			m := NewMetrics(prometheus.NewRegistry())
			e := endpointAt(s.URL, async())
			e.MaxAttempts = 2
			c, err := New(e, Shared{Metrics: m})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			for i := range 2 * failingToOpen {
				_, err := c.Call(t.Context(), protocol.Address{Type: greeter, ID: fmt.Sprint(i)}, nil, nil)
				failure, is := err.(*Error)
				if !is || failure.TooMany != tt.tooMany || failure.RetryAfter != tt.after || failure.Kind != KindStatus {
					t.Fatalf("call %d: %+v", i, err)
				}
			}
			if c.Circuit().Open() == tt.tooMany {
				t.Errorf("the circuit is open: %v", c.Circuit().Open())
			}
			refused := counted(t, m.refused.WithLabelValues("example/*"))
			if tt.tooMany && (refused != 2*failingToOpen || requests.Load() != 2*failingToOpen) || !tt.tooMany && refused != 0 {
				t.Errorf("%v refused calls are counted, %d requests came", refused, requests.Load())
			}
			if failed := counted(t, m.failures.WithLabelValues("example/greeter", KindStatus)); failed < 2*failingToOpen {
				t.Errorf("%v failures are counted", failed)
			}
		})
	}
}
