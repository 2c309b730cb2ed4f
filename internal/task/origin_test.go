package task

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A message tells where its record lies for as long as it waits, and its function is sent what it would be sent at once. Commit
// 093cce5 opens the same rows: it takes the invocation as the whole rest of the envelope, and parses it.
func TestTheOriginOfAnInputOutlivesItsSource(t *testing.T) {
	w := newWorld()
	w.sources = []string{"in/3"}
	source := NewSource("in", 3, [16]byte{1}, state.Progress{Position: 41})
	source.Ingress = true
	w.task.Begin(source)
	target := address("f/K")
	sent := newMessage(target, nil, "hello")
	w.task.Arrive(source, 41, []protocol.Envelope{sent}, 1000)
	want := Origin{Topic: "in", Partition: 3, Offset: 41}
	check := func(when string) {
		t.Helper()
		queue, err := w.task.Messages(target, 10)
		if err != nil || len(queue) != 1 || queue[0].Origin == nil || *queue[0].Origin != want || !bytes.Equal(queue[0].Invocation, sent.Invocation) {
			t.Errorf("%s: %+v, %v", when, queue, err)
		}
	}
	check("in its source")
	w.task.Queues.spill(w.task.Queues.find(target))
	w.disk.apply(w.task.Cut("worker/nonce/1", w.now).Rows)
	check("as a row")
	w.task.Committed()
	check("on disk alone")

	row := w.disk.kind(state.KindPending)[0]
	envelope := must(protocol.ParseEnvelope(must(state.ParsePending(row.Value)).Envelope))
	caller, argument, err := protocol.ParseInvocation(envelope.Invocation)
	_, before, _ := protocol.ParseInvocation(sent.Invocation)
	if err != nil || caller != nil || !bytes.Equal(argument, before) || bytes.Equal(envelope.Invocation, sent.Invocation) {
		t.Errorf("another version reads %x from %v: %v", argument, caller, err)
	}

	if err := w.start(); err != nil {
		t.Fatal(err)
	}
	check("after a restart")
	c := must(w.task.Take(new(Call), w.task.Queues.find(target), 1, 1000, w.now))
	if !bytes.Equal(c.Inputs[0], sent.Invocation) {
		t.Errorf("the function is sent %x, want %x", c.Inputs[0], sent.Invocation)
	}
	if dropped := c.Drop(); len(dropped) != 1 || *dropped[0].Origin != want || !reflect.DeepEqual(dropped[0].Envelope, sent) {
		t.Errorf("%+v", dropped)
	}
	if err := invariants(w.task, w.disk, w.held); err != nil {
		t.Error(err)
	}
}

// A record whose address lies in another partition takes its origin along, straight or through the mailbox topic.
func TestTheOriginCrossesToAnotherPartition(t *testing.T) {
	ingress, mailbox := NewSource("in", 3, [16]byte{1}, state.Progress{}), NewSource("app-mailbox", 0, [16]byte{2}, state.Progress{})
	ingress.Ingress = true
	sent := newMessage(address("f/K"), nil, "hello")
	w := newWorld()
	w.task.Begin(mailbox)
	w.task.Deliver(ingress.Origin(41).AppendTo(sent), 1000)
	w.task.Arrive(mailbox, 0, []protocol.Envelope{ingress.Origin(42).AppendTo(sent)}, 1000)
	w.task.Arrive(mailbox, 1, []protocol.Envelope{newMessage(address("f/K"), &sent.Target, "from a function")}, 1000)
	for _, when := range []string{"at once", "as rows"} {
		queue := must(w.task.Messages(sent.Target, 10))
		if len(queue) != 3 || queue[0].Origin.Place() != (Place{"in", 3, 41}) || queue[1].Origin.Place() != (Place{"in", 3, 42}) || queue[2].Origin != nil {
			t.Errorf("%s: %+v", when, queue)
		}
		if !bytes.Equal(queue[0].Invocation, sent.Invocation) || !bytes.Equal(queue[1].Invocation, sent.Invocation) {
			t.Errorf("%s: the invocation is not what was sent: %+v", when, queue)
		}
		w.task.Queues.spill(w.task.Queues.find(sent.Target))
		w.disk.apply(w.task.Cut("worker/nonce/1", time.UnixMilli(1000)).Rows)
		w.task.Committed()
	}
}

// The largest message must not become too large for the changelog because of its origin.
func TestAnOriginIsLeftOutWhereTheNameOfTheFunctionTakesItsRoom(t *testing.T) {
	o := &Origin{strings.Repeat("t", 249), 1 << 30, 1 << 30, 1 << 62}
	e := newMessage(address("f/K"), nil, "hello")
	if got := o.AppendTo(e); len(got.Invocation)-len(e.Invocation) != o.size(e.Target.Type) || o.size(e.Target.Type) == 0 {
		t.Errorf("it takes %d bytes, counted are %d", len(got.Invocation)-len(e.Invocation), o.size(e.Target.Type))
	}
	e.Target.Type.Name = strings.Repeat("f", 400)
	if got := o.AppendTo(e); !bytes.Equal(got.Invocation, e.Invocation) {
		t.Error("it is there")
	}
}

func FuzzCutOrigin(f *testing.F) {
	sent := newMessage(address("f/K"), nil, "hello")
	f.Add(sent.Invocation)
	f.Add((&Origin{Topic: "in", Partition: 3, Offset: 41}).AppendTo(sent).Invocation)
	f.Fuzz(func(t *testing.T, b []byte) {
		rest, o := CutOrigin(b)
		if !bytes.HasPrefix(b, rest) {
			t.Fatalf("%x is no beginning of %x", rest, b)
		}
		if again, same := CutOrigin(o.append(rest, address("f/K").Type)); o != nil && len(o.Topic) < 249 && (!bytes.Equal(again, rest) || *same != *o) {
			t.Fatalf("%x and %+v became %x and %+v", rest, o, again, same)
		}
	})
}
