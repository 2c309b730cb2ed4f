package statefun_test

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

var fareStore = statefun.TypeName("taxi/store").At("all")

// sendingFares returns a harness whose window sends each result to a function that replies.
func sendingFares(t *testing.T, results *[]string, reply statefun.TypedValue, dropsUntaken bool) *statefuntest.Harness {
	t.Helper()
	w := countingFares(results)
	w.DropUntaken = dropsUntaken
	note := w.Result
	w.Result = func(ctx *statefun.Context, window statefun.Window[int]) error {
		ctx.Send(fareStore, statefun.String.Of("result"))
		return note(ctx, window)
	}
	store := statefun.Function{Type: fareStore.Type, Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		ctx.Reply(reply)
		return nil
	}}
	return statefuntest.New(t, w.Function(driverAda.Type), store)
}

func TestRepliesToAWindowBecomeDeadLettersUnlessTheyMayGo(t *testing.T) {
	for dropsUntaken, want := range map[bool][]string{false: {"stored", "stored", "replayed"}, true: nil} {
		var results, letters []string
		h := sendingFares(t, &results, statefun.String.Of("stored"), dropsUntaken)
		for _, began := range []string{`"2020-01-01T09:30:00Z"`, `"2020-01-01T10:30:00Z"`} {
			h.Send(driverAda, fareAt(began))
			h.Advance(time.Hour)
			h.Send(driverAda, statefun.AnswerType.Of(statefun.Answer{Status: 200}))
		}
		h.SendFrom(driverAda, driverAda, statefun.String.Of("replayed"))
		// A worker of the last release delivers what it should keep.
		h.SendFrom(driverAda, driverAda, statefun.String.Of("back").WithHeaders(statefun.Header{Key: workflow.UntakenHeader, Value: []byte("why")}))
		for _, letter := range h.DeadLetters() {
			text, _ := statefun.String.From(letter.Message)
			letters = append(letters, text)
		}
		if !slices.Equal(results, []string{"9-10: 1 #0", "10-11: 1 #0"}) || !slices.Equal(letters, want) {
			t.Errorf("the results are %q, and the dead letters %q, want %q", results, letters, want)
		}
	}
}

func TestAWindowAddsAReplyOfItsOwnType(t *testing.T) {
	var results []string
	h := sendingFares(t, &results, fareAt(`"2020-01-01T10:30:00Z"`), false)
	h.Send(driverAda, fareAt(`"2020-01-01T09:30:00Z"`))
	h.Advance(61 * time.Minute)
	if want := []string{"9-10: 1 #0", "10-11: 1 #0"}; !slices.Equal(results, want) {
		t.Errorf("got %q, want %q", results, want)
	}
}

func TestAWindowLosesNoOtherMessageOfAFunction(t *testing.T) {
	newer := statefun.Function{Type: fareStore.Type, Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		ctx.Send(driverAda, statefun.Encoded("taxi/Refund", []byte("{}")))
		return nil
	}}
	h := statefuntest.New(t, countingFares(nil).Function(driverAda.Type), newer)
	err := h.Try(fareStore, statefun.String.Of("go"))
	if _, is := errors.AsType[*statefun.InvalidMessageError](err); !is {
		t.Errorf("got %v, want an invalid message", err)
	}
}

func TestRequestsOfWindowsAndBatchesAskForNoAnswerSoThatFailedOnesBecomeDeadLetters(t *testing.T) {
	request := func(ctx *statefun.Context) error {
		ctx.Egress("taxi/bank", statefun.Encoded(statefun.RequestType.Name(), []byte(`{"json":{"b":"<","a":1}}`)))
		return nil
	}
	w := countingFares(nil)
	w.Result = func(ctx *statefun.Context, _ statefun.Window[int]) error { return request(ctx) }
	b := statefun.Batches[string]{Message: statefun.String, Handle: func(ctx *statefun.Context, _ []statefun.Record[string]) error { return request(ctx) }}
	h := statefuntest.New(t, w.Function(driverAda.Type), b.Function(fareStore.Type))
	h.Send(driverAda, fareAt(`"2020-01-01T09:30:00Z"`))
	h.Advance(time.Hour)
	h.Produce(fareStore.Type, "fares", statefun.String.Of("a"))
	var got []string
	for _, m := range h.Egress("taxi/bank") {
		got = append(got, string(m.Bytes()))
	}
	if want := slices.Repeat([]string{`{"answer":false,"json":{"b":"<","a":1}}`}, 2); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAWindowLogsTheResponsesThatHaveFailed(t *testing.T) {
	// A response needs none of the window's states.
	h, err := statefun.NewHandler(statefun.Function{Type: driverAda.Type, Invoke: countingFares(nil).Function(driverAda.Type).Invoke})
	if err != nil {
		t.Fatal(err)
	}
	target := protocol.Address{Type: protocol.TypeName{Namespace: "taxi", Name: "driver"}, ID: "ada"}
	for answer, want := range map[string]string{`{"status":204}`: "", `{"status":503}`: "status=503", `{"error":"timeout"}`: "error=timeout"} {
		var lines strings.Builder
		h.Logger = slog.New(slog.NewTextHandler(&lines, nil))
		response := protocol.AppendInvocation(nil, nil, protocol.AppendTypedValue(nil, "statefun.http/Answer", []byte(answer)))
		_, err := h.Invoke(t.Context(), protocol.AppendToFunction(nil, target, nil, [][]byte{response}))
		if got := lines.String(); err != nil || !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %v and the log %q, want %q", answer, err, got, want)
		}
	}
}
