package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/rehearsal"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// A meter's readings lie an hour apart, so only a wide call has two. Each is the number of its offset.
// Readings 0, 10, 20 and so on set a timer, which is due behind readings 3, 13, 23.
const (
	meterReadings = 300
	meterInputs   = meterReadings + meterReadings/10
	meterTimer    = -1
)

func serveMeter(t *testing.T, topic string) *host {
	t.Helper()
	reading, total := statefun.JSON[int64]("grid/Reading"), statefun.Value[int64]("total")
	handler, err := statefun.NewHandler(statefun.Function{
		Type: "grid/meter", States: []statefun.State{total},
		Invoke: func(ctx *statefun.Context, m statefun.Message) error {
			n, err := reading.From(m)
			if err != nil {
				return err
			}
			if n%10 == 0 {
				ctx.SendAfter(3*time.Hour+30*time.Minute, ctx.Self(), reading.Of(meterTimer))
			}
			before, err := total.Get(ctx)
			total.Set(ctx, before+n)
			ctx.Egress("grid/out", statefun.KafkaRecord{Topic: topic, Key: ctx.Self().ID, Value: strconv.AppendInt(nil, before+n, 10)})
			return err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return serve(t, handler)
}

func TestWideCallsAreListedAndRehearsed(t *testing.T) {
	t.Parallel()
	c := needBroker(t, embedded)
	a := newApp(t, c)
	in, out := a.topic("readings"), a.topic("totals")
	c.createTopic(t, in, 1)
	c.createTopic(t, out, 1)
	url := serveMeter(t, out).url()
	readings := ingress("grid/in", ingressTopic{"readings", "grid/Reading", []string{"grid/meter"}})
	a.setModule("kind: statefun-kafka.v1/application\nspec: {partitions: 1, backlogOrder: time, recording: {functions: [grid/*]}}\n---\n",
		endpoint("grid/*", url), strings.Replace(readings, "  topics:", "  forwardHeaders: true\n  topics:", 1), egress("grid/out"))
	var backlog []*kgo.Record
	for n := range meterReadings {
		at := time.Now().Add(time.Duration(n-meterReadings) * time.Hour)
		backlog = append(backlog, &kgo.Record{Topic: in, Key: []byte("home"), Value: fmt.Append(nil, n), Timestamp: at})
	}
	c.send(t, backlog...)
	w := a.startReady()
	c.read(t, out).AwaitRecords(t, meterInputs)
	checkMeterCalls(t, w, url)
	w.stop()
}

func checkMeterCalls(t *testing.T, w *worker, url string) {
	t.Helper()
	var calls [][]int64
	wait.WithProgress(t, "all inputs among the recorded calls", func() (int, bool) {
		calls = listMeterCalls(t, w)
		inputs := len(slices.Concat(calls...))
		return inputs, inputs >= meterInputs
	})
	var want []int64
	for n := range int64(meterReadings) {
		if want = append(want, n); n%10 == 3 {
			want = append(want, meterTimer)
		}
	}
	if !slices.Equal(slices.Concat(calls...), want) {
		t.Errorf("the calls have the inputs %v, want %v", calls, want)
	}
	// One is enough, because on a busy machine the SDK also stops when a call has run for too long.
	if !slices.ContainsFunc(calls, func(inputs []int64) bool { return len(inputs) >= 4 && inputs[len(inputs)-1]%10 == 3 }) {
		t.Errorf("no wide call has set a timer and ended before it: %v", calls)
	}
	var report rehearsal.Report
	text := w.expectCommand(0, []string{"rehearse", "grid/meter", "--url", url, "--pause", "0s", "--timeout", "1m", "--output", "json"})
	if err := json.Unmarshal([]byte(text), &report); err != nil || report.Equal != len(calls) || len(report.Ignored) > 0 {
		t.Errorf("want %d equal calls and nothing ignored: %v\n%s", len(calls), err, text)
	}
}

// listMeterCalls returns the inputs of each recorded call, the oldest first.
func listMeterCalls(t *testing.T, w *worker) (calls [][]int64) {
	t.Helper()
	var list client.Calls
	text := w.expectCommand(0, []string{"calls", "--limit", "0", "--output", "json"})
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	for _, call := range slices.Backward(list.Calls) {
		inputs := slices.Repeat([]int64{meterTimer}, len(call.Inputs))
		for i, input := range call.Inputs {
			if input.Origin != nil {
				inputs[i] = input.Origin.Offset
			}
		}
		calls = append(calls, inputs)
	}
	return calls
}
