package client

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestRecordedCallsComeAsTheyWereStoredOverSeveralPages(t *testing.T) {
	virtual.Test(t, testRecordedCallsComeAsTheyWereStoredOverSeveralPages)
}

func testRecordedCallsComeAsTheyWereStoredOverSeveralPages(t *testing.T) {
	app, _, c := serve(t)
	calls := make([]recording.Call, 1200)
	for i := range calls {
		at := protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "cart"}, ID: fmt.Sprint(i)}
		calls[i] = recording.Call{
			Head: recording.Head{Outcome: recording.Answered, Generation: protocol.Generation2, Time: time.UnixMicro(int64(i)), Took: time.Second}, Target: at,
			States: []protocol.StateValue{{Name: "none"}, {Name: "raw", Type: "shop/raw", Value: []byte{0xff, byte(i)}, Present: true}},
			Inputs: []recording.Input{{Caller: &at, Argument: protocol.AppendTypedValue(nil, "shop/raw", nil), Origin: &recording.Origin{Topic: "in", Offset: 3}}},
			Answer: protocol.Answer{Mutations: []protocol.Mutation{{Name: "raw", Delete: true}}},
		}
	}
	app.Record(func(r *controltest.Recorded) { r.Commit(0, time.UnixMilli(2), calls...) })
	left := len(calls)
	gaps, err := c.RecordedCalls(t.Context(), CallFilter{Function: "shop/cart"}, func(call *recording.Call) bool {
		left--
		got, want := call.Entry(), calls[left].Entry()
		return bytes.Equal(got.Append(nil), want.Append(nil))
	})
	if err != nil || left != 0 || len(gaps) != 1 {
		t.Errorf("it has ended at call %d, with the gaps %+v: %v", left, gaps, err)
	}
}
