package httpout

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// withGoStep runs a test against the server of the Go SDK, behind HTTP and in the worker's process.
// The step takes an hour, or a minute to clean up after its context has ended.
func withGoStep(t *testing.T, test func(*stepLab)) {
	charge := func(ctx context.Context) steps.Report {
		select {
		case <-time.After(time.Hour):
			return steps.Report{Value: []byte(`"paid"`)}
		case <-ctx.Done():
			time.Sleep(time.Minute)
			return steps.Report{Error: ctx.Err().Error()}
		}
	}
	for _, isInProcess := range []bool{false, true} {
		stepServer := &steps.Server{Logger: func() *slog.Logger { return slog.New(slog.DiscardHandler) }}
		withStep(t, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			stepServer.Serve(w, r, body)
		}, func(l *stepLab) {
			stepServer.Add(&steps.Step{
				Name: "charge", Timeout: 2 * time.Hour, Concurrent: 100, Cancellable: true,
				Bind: func(*steps.Request) (func(context.Context) steps.Report, error) { return charge, nil },
			})
			if isInProcess {
				e := l.service.Egress
				e.Endpoint, l.service.Steps = &module.Endpoint{Transport: module.Transport{Kind: module.TransportInProcess}}, stepServer
				route, err := l.service.NewRoute(&e, nil)
				if err != nil {
					t.Fatal(err)
				}
				l.service.Follow(route)
			}
			test(l)
			l.expect("whether HTTP was used", l.asked.Load() > 0, !isInProcess)
		})
	}
}

const goStep = `{"json":{"step":"charge","key":"k","tag":"r.0"},"key":"k","tag":1}`

func TestAGoStepMayTakeLongerThanTheModuleSays(t *testing.T) {
	withGoStep(t, func(l *stepLab) {
		l.send("a", goStep)
		pass(50 * time.Minute)
		l.expect("answers and troubles meanwhile", l.got("a")+l.troubles(), "")
		pass(time.Hour)
		l.expect("answers", l.got("a"), "1=200")
		l.expect("report", string(l.answers[0].Base64), `{"took":3600000,"value":"paid"}`)
	})
}

func TestAStoppedGoStepEndsAfterItsCleanUp(t *testing.T) {
	withGoStep(t, func(l *stepLab) {
		l.send("a", goStep)
		pass(time.Second)
		stop := l.record(`{"json":{"step":null,"key":"k","tag":"r.0"},"key":"k","tag":2}`)
		stop.Headers = append(stop.Headers, kgo.RecordHeader{Key: HeaderStop, Value: []byte("1")})
		l.putRows(time.Now(), 0, "a", outbox.AppendRecord(nil, stop))
		pass(50 * time.Second)
		l.expect("answers during the clean-up", l.got("a"), "")
		pass(time.Minute)
		l.expect("answers", l.got("a"), "1=200 2=ended")
		l.expect("cancelled attempts", l.counted(stepCancelled), 1)
	})
}
