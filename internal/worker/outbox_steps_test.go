package worker

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpout"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func stepEgress(name string) protocol.TypeName {
	return protocol.TypeName{Namespace: "test", Name: "step." + name}
}

// runSteps runs the step that an input names. The id "endless" runs one charge after the other.
func runSteps(_ context.Context, call *callOf, r *reply) error {
	for _, a := range call.arguments {
		step := string(a)
		if call.target.ID == "endless" {
			step = "charge"
		}
		if strings.HasPrefix(step, "{") {
			r.egress("test/out", "out", call.target.ID, "done")
			continue
		}
		r.value(stepEgress(step), httpout.RequestType, fmt.Sprintf(`{"path":%[1]q,"json":{"step":%[1]q}}`, step))
	}
	return nil
}

func TestQuickStepsGoOnWhileAStopWaitsForALongOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l, service := asking(t, setting{}, nil)
		server := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, `{"took":1,"value":1}`)
			service.ServeHTTP(httptest.NewRecorder(), r)
		}))
		t.Cleanup(server.Close)
		export := l.module.HTTPEgresses[0]
		export.ID, export.URL, export.Timeout = stepEgress("export"), server.URL+"/", time.Hour
		charge, change := export, l.change
		charge.ID = stepEgress("charge")
		l.module.HTTPEgresses = []module.HTTPEgress{export, charge}
		l.change = func(c *Config) { change(c); c.Drain = new(2 * time.Minute) }
		service.becomes(func(path string) int {
			if strings.HasSuffix(path, "export") {
				return takes(t, 10*time.Second)(path)
			}
			return takes(t, 300*time.Millisecond)(path)
		})
		l.become(runSteps)
		l.up()
		l.put("in", 0, "long", "export")
		l.until("the long step runs", func() bool { return len(service.of("export")) == 1 })
		began, stopped := time.Now(), make(chan error)
		go func() { stopped <- l.stop() }()
		time.Sleep(500 * time.Millisecond)
		l.put("in", 0, "second", "export")
		l.put("in", 0, "endless", "charge")
		if err := <-stopped; err != nil {
			t.Fatal(err)
		}
		charges, exports := service.of("charge"), len(service.of("export"))
		if took := time.Since(began); len(charges) < 10 || exports != 1 || took > time.Minute {
			t.Fatalf("the stop took %s, with %d quick and %d long attempts", took, len(charges), exports)
		}
		l.up()
		l.until("the quick steps go on", func() bool { return len(service.of("charge")) > len(charges) })
		if service.of("charge")[len(charges)] == charges[len(charges)-1] {
			t.Error("the stop has not waited for the last quick attempt")
		}
	})
}
