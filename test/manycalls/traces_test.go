package manycalls

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/collector"
)

// What traces HTTP requests in a server looks at their headers. It would miss the calls that have none of their own.
func TestCallsOfARecordedTraceArePlain(t *testing.T) {
	const ids, recorded = 3000, 10 // every tenth
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.Start(t).URL)
	t.Setenv("OTEL_TRACES_SAMPLER", "parentbased_always_off") // what comes without a trace is not recorded
	traceOf := func(id int) string { return fmt.Sprintf("%032x", id+1) }

	functions := counter(t, func(ctx *statefun.Context) {
		id, _ := strconv.Atoi(ctx.Self().ID)
		if told := statefun.TraceHeaders(ctx)["traceparent"]; id%recorded == 0 != strings.Contains(told, traceOf(id)) {
			t.Errorf("the function of id %d is told of the trace %q", id, told)
		}
	})
	var mu sync.Mutex
	seen := map[string]bool{}
	f := newFleet(t)
	f.become(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if parts := strings.Split(r.Header.Get("Traceparent"), "-"); len(parts) == 4 && parts[3] == "01" {
			mu.Lock()
			seen[parts[1]] = true
			mu.Unlock()
		}
		functions.ServeHTTP(w, r)
	}))
	l := open(t, f.url())
	l.send(ids, 1, func(id int) []kgo.RecordHeader {
		if id%recorded != 0 {
			return nil
		}
		return []kgo.RecordHeader{{Key: "traceparent", Value: []byte("00-" + traceOf(id) + "-00000000000000ff-01")}}
	})
	l.counted(ids, 1)
	mu.Lock()
	defer mu.Unlock()
	for id := 0; id < ids; id += recorded {
		if !seen[traceOf(id)] {
			t.Errorf("no request belongs to the trace of id %d", id)
		}
	}
	if shared := l.metric("statefun_invoker_bundled_calls_total"); shared < ids/10 || len(seen) != ids/recorded {
		t.Errorf("%v calls shared requests, and requests belong to %d traces", shared, len(seen))
	}
}
