package statefun_test

import (
	"bytes"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"weak"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// scribbler overwrites the JSON that it is given.
type scribbler struct{}

func (*scribbler) UnmarshalJSON(b []byte) error {
	b[1] = '!'
	return nil
}

func TestNoWayToTheBytesOfAMessageLeadsToThoseOfTheWorker(t *testing.T) {
	raw := statefun.Bytes("test/raw")
	for name, overwrite := range map[string]func(statefun.Message){
		"Bytes":      func(m statefun.Message) { clear(m.Bytes()) },
		"Headers":    func(m statefun.Message) { clear(m.Headers()[0].Value) },
		"Header":     func(m statefun.Message) { b, _ := m.Header("k"); clear(b) },
		"From":       func(m statefun.Message) { b, _ := raw.From(m); clear(b) },
		"own codec":  func(m statefun.Message) { b, _ := statefun.NewType[[]byte]("test/raw", viewCodec{}).From(m); clear(b) },
		"JSON codec": func(m statefun.Message) { _, _ = statefun.JSON[scribbler]("test/raw").From(m) },
	} {
		t.Run(name, func(t *testing.T) {
			h := handler(t, func(ctx *statefun.Context, m statefun.Message) error {
				overwrite(m)
				value, err := raw.From(m)
				ctx.Send(ctx.Self(), raw.Of(value))
				ctx.Send(ctx.Self(), m.TypedValue())
				return err
			})
			request := requestWith(nil)
			request.Invocations[0] = protocol.AppendIngressInvocation(nil, "test/raw", []byte(`"text"`), protocol.KafkaHeader{Key: "k", Value: []byte("v")})
			if _, err := callBothWays(t, h, request, &protocol.Answer{}); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestAMessageThatIsKeptInProcessStaysValidAndHasOneCopy(t *testing.T) {
	var kept []statefun.Message
	call := statefun.InProcess(handler(t, func(_ *statefun.Context, m statefun.Message) error {
		kept = append(kept, m)
		return nil
	}))
	for i := range byte(10) {
		request := requestWith([]byte{2 * i})
		request.Invocations = append(request.Invocations, requestWith([]byte{2*i + 1}).Invocations...)
		if err := call(t.Context(), request, &protocol.Answer{}); err != nil {
			t.Fatal(err)
		}
		clear(request.Invocations)
	}
	for i, m := range kept {
		var other []byte
		var reader sync.WaitGroup
		reader.Go(func() { other = m.Bytes() })
		got := m.Bytes()
		reader.Wait()
		if !bytes.Equal(got, []byte{byte(i)}) || &got[0] != &other[0] {
			t.Errorf("message %d has the bytes %v at %p and at %p", i, got, got, other)
		}
	}
}

func TestAKeptHeaderKeepsNoMessageAlive(t *testing.T) {
	var kept [][]byte
	var message weak.Pointer[byte]
	call := statefun.InProcess(handler(t, func(_ *statefun.Context, m statefun.Message) error {
		message = weak.Make(&m.Bytes()[0])
		value, _ := m.Header("k")
		kept = append(kept, value, m.Headers()[0].Value)
		return nil
	}))
	request := requestWith(nil)
	request.Invocations[0] = protocol.AppendIngressInvocation(nil, "test/raw", make([]byte, 200_000), protocol.KafkaHeader{Key: "k", Value: []byte("v")})
	if err := call(t.Context(), request, &protocol.Answer{}); err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	if isAlive := message.Value() != nil; isAlive || string(bytes.Join(kept, nil)) != "vv" {
		t.Errorf("the headers are %q, and their message is alive: %v", kept, isAlive)
	}
}

func TestAMessageInProcessAllocatesOnlyItsDecodedValue(t *testing.T) {
	const messages, ofTheCall = 50, 5
	raw := statefun.Bytes("test/raw")
	call := statefun.InProcess(handler(t, func(ctx *statefun.Context, m statefun.Message) error {
		value, err := raw.From(m)
		ctx.Egress("test/kafka", statefun.KafkaRecord{Topic: "t", Key: ctx.Self().ID, Value: value})
		return err
	}))
	request := requestWith([]byte("value"))
	request.Invocations = slices.Repeat(request.Invocations, messages)
	var a protocol.Answer
	fewest := math.Inf(1)
	for range 20 { // under the race detector, pools forget
		fewest = min(fewest, testing.AllocsPerRun(1, func() {
			protocol.ResetAnswer(&a)
			_ = call(t.Context(), request, &a)
		}))
	}
	if len(a.Egresses) != messages || fewest > messages+ofTheCall {
		t.Errorf("%d records take %v allocations", len(a.Egresses), fewest)
	}
}

func TestEgressTakesARecordInEachForm(t *testing.T) {
	type wrapped struct{ statefun.KafkaRecord }
	record := statefun.KafkaRecord{Topic: "t", Value: []byte("v")}
	for _, r := range []statefun.EgressRecord{record, &record, wrapped{record}, nil} {
		h := handler(t, func(ctx *statefun.Context, _ statefun.Message) error {
			ctx.Egress("test/kafka", r)
			return nil
		})
		a, err := callBothWays(t, h, requestWith(nil), &protocol.Answer{})
		if refused := err != nil && strings.HasSuffix(err.Error(), "the record is nil"); refused != (r == nil) || !refused && len(a.Egresses) != 1 {
			t.Errorf("a %T has become %d records, %v", r, len(a.Egresses), err)
		}
	}
}
