package statefun_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

var wideText = statefun.Text("t/text")

// callWide offers a function five records that lie ten seconds apart, of which it must take one.
func callWide(t *testing.T, f statefun.Function, states ...protocol.StateValue) protocol.Answer {
	t.Helper()
	further := protocol.Further{InTest: true}
	for n := range int64(5) {
		var headers []protocol.KafkaHeader
		for key, value := range map[string]any{
			protocol.TimestampKey: n * 10_000, protocol.TopicKey: "in", protocol.SourceKey: "in", protocol.PartitionKey: 0, protocol.OffsetKey: n,
		} {
			headers = append(headers, protocol.KafkaHeader{Key: key, Value: fmt.Append(nil, value)})
		}
		further.Times = further.Times.Add(n * 10_000)
		further.Invocations = append(further.Invocations, protocol.AppendIngressInvocation(nil, "t/text", []byte("x"), headers...))
	}
	required := further.Invocations[:1]
	further.Invocations = further.Invocations[1:]
	handler, err := statefun.NewHandler(f)
	if err != nil {
		t.Fatal(err)
	}
	target := protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: "f"}, ID: "a"}
	body, err := handler.Invoke(t.Context(), protocol.AppendWide(nil, target, states, required, &further))
	if err != nil {
		t.Fatal(err)
	}
	answer, err := protocol.ParseAnswer(body)
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

func TestABatchFunctionRunsNoFurtherRecord(t *testing.T) {
	got := 0
	answer := callWide(t, statefun.Batches[string]{Message: wideText, Handle: func(_ *statefun.Context, records []statefun.Record[string]) error {
		got += len(records)
		return nil
	}}.Function("t/f"))
	if got != 1 || answer.Taken != nil {
		t.Errorf("it has run %d records, and its account is %x", got, answer.Taken)
	}
}

func TestAWindowSavesWhatItHasTakenBeforeItsTimer(t *testing.T) {
	f := statefun.Windows[string, int]{
		Message: wideText, Size: 22 * time.Second, Grace: time.Second,
		Add:    func(n *int, _ string) error { *n++; return nil },
		Result: func(*statefun.Context, statefun.Window[int]) error { return nil },
	}.Function("t/f")
	var states []protocol.StateValue
	for _, spec := range callWide(t, f).Missing {
		s := protocol.StateValue{Name: spec.Name}
		if mapstate.IsType(spec.Type) {
			empty := mapstate.View{Covered: []mapstate.Span{mapstate.All}}
			s.Type, s.Value, s.Present = mapstate.ViewTypeOf(spec.Type), empty.Append(nil), true
		}
		states = append(states, s)
	}
	answer := callWide(t, f, states...)
	taken, err := protocol.ParseTaken(&answer, 3, 3)
	if err != nil || len(answer.Mutations) != 1 || !bytes.Contains(answer.Mutations[0].Value, []byte(`"value":3`)) {
		t.Errorf("%d records are taken (%v), and the changes are %+v", taken.Messages(), err, answer.Mutations)
	}
}

func TestADelayFromTheClockDoesNotEndAWideCall(t *testing.T) {
	for want, value := range map[int]statefun.TypedValue{1: wideText.Of("late"), 5: wideText.Of("late").FromClock()} {
		answer := callWide(t, statefun.Function{Type: "t/f", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
			ctx.SendAfter(time.Second, ctx.Self(), value)
			return nil
		}})
		if taken, err := protocol.ParseTaken(&answer, 1, 5); err != nil || taken.Messages() != want {
			t.Errorf("%d records are taken, not %d: %v", taken.Messages(), want, err)
		}
	}
}
