package e2e

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// serveHoarder serves a function that answers "fill" with 20 MiB of states that hardly compress. It writes how many bytes it was called with.
func serveHoarder(t *testing.T, topic string) *host {
	t.Helper()
	var parts []*statefun.ValueSpec[string]
	var states []statefun.State
	for i := range 32 {
		parts = append(parts, statefun.Value[string](fmt.Sprint("part", i)))
		states = append(states, parts[i])
	}
	orders := statefun.JSON[string]("hoard/Order")
	handler, err := statefun.NewHandler(statefun.Function{
		Type: "hoard/keeper", States: states,
		Invoke: func(ctx *statefun.Context, m statefun.Message) error {
			order, err := orders.From(m)
			if err != nil {
				return err
			}
			had := 0
			for _, part := range parts {
				value, err := part.Get(ctx)
				if err != nil {
					return err
				}
				had += len(value)
				if order == "fill" {
					random := make([]byte, 480<<10)
					rand.Read(random)
					part.Set(ctx, base64.StdEncoding.EncodeToString(random))
				}
			}
			ctx.Egress("hoard/out", statefun.KafkaRecord{Topic: topic, Key: ctx.Self().ID, Value: fmt.Append(nil, had)})
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return serve(t, handler)
}

// TestRecordingOfCallsOfTwentyMegabytes has a call with such an answer and one with such a request. Neither fits a record of Kafka.
func TestRecordingOfCallsOfTwentyMegabytes(t *testing.T) {
	t.Parallel()
	c := needBroker(t, kafka44)
	a := newApp(t, c)
	in, out := a.topic("orders"), a.topic("sizes")
	c.createTopic(t, in, 1)
	c.createTopic(t, out, 1)
	a.setModule("kind: statefun-kafka.v1/application\nspec: {recording: {functions: [hoard/*]}}\n---\n", endpoint("hoard/*", serveHoarder(t, out).url()),
		ingress("hoard/in", ingressTopic{"orders", "hoard/Order", []string{"hoard/keeper"}}), egress("hoard/out"))
	w, sizes := a.startReady(), c.read(t, out)
	wait.Until(t, "calls to be recorded", func() bool { return w.metric("statefun_recording_share_ratio") == 1 })
	for i, step := range []struct {
		id, order string
		had       int
	}{{"large", "fill", 0}, {"large", "count", 20 << 20}, {"small", "count", 0}} {
		c.send(t, &kgo.Record{Topic: in, Key: []byte(step.id), Value: fmt.Appendf(nil, "%q", step.order)})
		if got := sizes.AwaitRecords(t, i+1)[i]; string(got.Key) != step.id || string(got.Value) != fmt.Sprint(step.had) {
			t.Fatalf("%s was called with %s bytes, want %s with %d", got.Key, got.Value, step.id, step.had)
		}
	}
	wait.Until(t, "three recorded calls", func() bool { return w.metric("statefun_recording_calls_total") >= 3 })
	if omitted := w.metric("statefun_recording_omitted_total"); omitted < 2 { // a call that is repeated counts again
		t.Errorf("%v calls are recorded without their large values, want 2", omitted)
	}
	w.expectCommand(0, []string{"calls", "hoard/keeper/large"}, `"fill"`, `"count"`, "part0 = (hidden)")
	w.stop()
}
