package task

import (
	"bytes"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// The trace of a message waits with it, also as a row and over a restart, and its function never sees it.
func TestTheTraceOfAnInputOutlivesARestart(t *testing.T) {
	w := newWorld()
	w.sources = []string{"in/3"}
	source := NewSource("in", 3, [16]byte{1}, state.Progress{Position: 41})
	source.Ingress = true
	w.task.Begin(source)
	target := address("f/K")
	sent := newMessage(target, nil, "hello")
	trace, _ := protocol.ParseTrace("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "a=1")
	traced := protocol.Envelope{Target: target, Invocation: append(trace.AppendTo(nil), sent.Invocation...)}
	w.task.Arrive(source, 41, []protocol.Envelope{traced}, 1000)
	w.task.Queues.spill(w.task.Queues.find(target))
	w.disk.apply(w.task.Cut("worker/nonce/1", w.now).Rows)
	w.task.Committed()
	if err := w.start(); err != nil {
		t.Fatal(err)
	}
	c := must(w.task.Take(new(Call), w.task.Queues.find(target), 1, 1000, w.now))
	if got, ok := protocol.TraceOf(c.Invocations()[0]); !ok || got != trace {
		t.Errorf("the call has %+v, %v; want %+v", got, ok, trace)
	}
	request := must(c.Request(nil, protocol.Generation3))
	if want := protocol.AppendToFunction(nil, target, nil, [][]byte{sent.Invocation}); !bytes.Equal(request, want) {
		t.Errorf("the function is sent %x, want %x", request, want)
	}
	if dropped := c.Drop(); dropped[0].Origin == nil || *dropped[0].Origin != (Origin{Topic: "in", Partition: 3, Offset: 41}) {
		t.Errorf("%+v", dropped)
	}
}
