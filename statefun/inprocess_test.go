package statefun_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/seed"
)

// pick returns one of the choices.
func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// rarely returns usual, and now and then one of the others.
func rarely[T any](r *rand.Rand, usual T, others ...T) T {
	if r.IntN(40) > 0 {
		return usual
	}
	return pick(r, others...)
}

// someBytes has the lengths at which an encoding, or the way of a copy, changes.
func someBytes(r *rand.Rand) []byte {
	b := make([]byte, rarely(r, pick(r, 0, 1, 9, 60, 127, 128, 1024), 1025, 5000, 17000))
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

func someHeaders(r *rand.Rand) (headers []statefun.Header) {
	for range pick(r, 0, 0, 1, 3) {
		key := rarely(r, pick(r, "", "k", "k", protocol.TimestampKey), "\xff")
		headers = append(headers, statefun.Header{Key: key, Value: pick(r, nil, []byte{}, someBytes(r))})
	}
	return headers
}

// doSomethingOdd does what the interpreter cannot, because the official SDK has no way for it. It overwrites all that it has passed.
func doSomethingOdd(r *rand.Rand, ctx *statefun.Context, m statefun.Message) error {
	value, headers, buffer := someBytes(r), someHeaders(r), []byte(rarely(r, pick(r, "", "é", "an id"), "\xff"))
	text := unsafe.String(unsafe.SliceData(buffer), len(buffer))
	to := rarely[statefun.TypeName](r, "test/target", "a/b/c", "none").At(text)
	v := pick(r, statefun.Encoded("test/raw", value), m.TypedValue()).WithHeaders(headers...)
	switch r.IntN(9) {
	case 0:
		ctx.Send(to, v)
	case 1:
		ctx.SendAfter(rarely(r, pick(r, 0, 999*time.Microsecond, time.Hour+1, math.MaxInt64), -1), to, v)
	case 2:
		ctx.SendAfterWithToken(time.Second, to, v, "t"+text)
		ctx.Cancel(rarely(r, "t", text))
	case 3, 4:
		ctx.Egress("test/kafka", statefun.KafkaRecord{Topic: rarely(r, "t", text), Key: text, Value: rarely(r, value, nil), Headers: headers,
			Timestamp: pick(r, time.Time{}, time.UnixMilli(r.Int64N(1<<42)), time.UnixMilli(-5))})
	case 5:
		ctx.Egress("test/generic", v)
	case 6: // not declared, so its type has not been checked
		spec := statefun.ValueOf("extra", statefun.Bytes(rarely[statefun.TypeName](r, "test/raw", "", "test/raw/", "a/b/c", "a/\xff")),
			statefun.ExpireAfterWrite(math.MaxInt64))
		spec.Set(ctx, value)
	case 7:
		caller, _ := ctx.Caller()
		ctx.Send(to, statefun.String.Of(fmt.Sprintf("%q", fmt.Sprint(ctx.Self(), caller, statefun.MessageIDOf(ctx), m.Headers(), m.Bytes() == nil))))
	case 8:
		return rarely[error](r, nil, &statefun.InvalidMessageError{Field: "f"}, &statefun.BusyError{After: time.Second})
	}
	clear(value)
	clear(buffer)
	for _, h := range headers {
		clear(h.Value)
	}
	return nil
}

// randomFunction does what the bytes of its message say, and then overwrites them.
func randomFunction(ctx *statefun.Context, m statefun.Message) error {
	defer clear(m.Bytes())
	if programType.Is(m) {
		return interpret(oursSurface{ctx}, true, m.Bytes())
	}
	r := rand.New(rand.NewPCG(uint64(protocol.KeyHash(m.Bytes())), 0))
	return errors.Join(doSomethingOdd(r, ctx, m), doSomethingOdd(r, ctx, m))
}

func randomRequest(r *rand.Rand, states map[string]protocol.StateValue) *protocol.Request {
	request := &protocol.Request{Target: protocol.Address{ID: rarely(r, "id", "", "\xff"),
		Type: rarely(r, protocol.TypeName{Namespace: "test", Name: "f"}, protocol.TypeName{Namespace: "wild", Name: "g"}, protocol.TypeName{Name: "f"})}}
	for _, name := range append(stateNames(), "extra") {
		s := states[name]
		s.Name = name
		if r.IntN(20) == 0 {
			s = rarely(r, s, protocol.StateValue{Name: name, Type: "test/other", Present: true}, protocol.StateValue{Name: name, Present: true, Value: []byte{}},
				protocol.StateValue{Name: name, Type: "\xff", Value: []byte("absent")}, protocol.StateValue{Name: "\xff"})
		}
		if r.IntN(200) > 0 && (name != "extra" || r.IntN(10) > 0) {
			request.States = append(request.States, s)
		}
	}
	for range rarely(r, pick(r, 1, 1, 2, 4), 0, 30) {
		value := someBytes(r)
		argument := protocol.AppendTypedValue(nil, pick(r, string(programType.Name()), "test/odd"), value[:min(len(value), 60)])
		// The others are an empty value, an Any, a field that nobody knows, and one that is cut off.
		argument = rarely(r, argument, []byte{}, []byte("\x0a\x03a/b\x12\x01x"), slices.Concat(argument, []byte("\x48\x01")), []byte("\x0a\x09"))
		caller := pick(r, nil, &protocol.Address{}, &request.Target)
		metadata := pick(r, nil, []protocol.KafkaHeader{{Key: "null"}, {Key: protocol.IDKey, Value: []byte("m")}})
		request.Invocations = append(request.Invocations, protocol.AppendInvocation(nil, caller, argument, metadata...))
	}
	return request
}

func toFunction(r *protocol.Request) []byte {
	return protocol.AppendToFunction(nil, r.Target, r.States, r.Invocations)
}

// asParsed returns an answer with lists of its own, in which Kafka records are encoded and empty lists are nil.
func asParsed(a *protocol.Answer) protocol.Answer {
	parsed := protocol.Answer{Incomplete: a.Incomplete, Missing: append([]protocol.StateSpec(nil), a.Missing...),
		Mutations: append([]protocol.Mutation(nil), a.Mutations...), Messages: append([]protocol.Message(nil), a.Messages...),
		Delayed: append([]protocol.DelayedMessage(nil), a.Delayed...)}
	for i := range a.Egresses {
		parsed.Egresses = append(parsed.Egresses, protocol.EgressMessage{Egress: a.Egresses[i].Egress, Argument: protocol.ArgumentOf(&a.Egresses[i])})
	}
	return parsed
}

// callBothWays fails the test unless a call in process, which fills got, ends as it does through the wire format.
func callBothWays(t *testing.T, h *statefun.Handler, request *protocol.Request, got *protocol.Answer) (want protocol.Answer, err error) {
	t.Helper()
	before := toFunction(request)
	gotErr := statefun.InProcess(h)(t.Context(), request, got)
	if !bytes.Equal(toFunction(request), before) {
		t.Fatalf("the call has changed its request %x", before)
	}
	encoded, err := h.Invoke(t.Context(), toFunction(request))
	if err == nil {
		want, err = protocol.ParseAnswer(encoded)
	}
	if fmt.Sprint(gotErr) != fmt.Sprint(err) || errors.Is(gotErr, protocol.ErrAnswer) != errors.Is(err, protocol.ErrAnswer) {
		t.Fatalf("the error is %v in process, and else %v\nrequest %x", gotErr, err, before)
	}
	if !reflect.DeepEqual(asParsed(got), want) {
		t.Fatalf("the answers differ\nin process: %+v\nelse: %+v\nrequest %x", asParsed(got), want, before)
	}
	written := protocol.AppendAnswer(nil, got)
	if again, err := protocol.ParseAnswer(written); err != nil || !reflect.DeepEqual(again, want) || protocol.SizeAnswer(got) != len(written) {
		t.Fatalf("an answer of size %d is written as %d bytes, and read as %+v, %v\nrequest %x", protocol.SizeAnswer(got), len(written), again, err, before)
	}
	respelled := slices.ContainsFunc(want.Mutations, func(m protocol.Mutation) bool { return m.Name == "extra" })
	if err == nil && !respelled && !bytes.Equal(written, encoded) {
		t.Fatalf("the answer is written as %x, and sent as %x", written, encoded)
	}
	return want, err
}

func TestACallInProcessEndsAsThroughTheWireFormat(t *testing.T) {
	h, err := statefun.NewHandler(statefun.Function{Type: "test/f", States: oursStates(), Invoke: randomFunction},
		statefun.Function{Type: "wild/*", Invoke: randomFunction})
	if err != nil {
		t.Fatal(err)
	}
	r, states, seen := seed.Random(t), map[string]protocol.StateValue{}, map[string]int{}
	var got, earlier, earlierWant protocol.Answer
	for range 4000 {
		protocol.ResetAnswer(&got)
		want, err := callBothWays(t, h, randomRequest(r, states), &got)
		if !reflect.DeepEqual(asParsed(&earlier), earlierWant) {
			t.Fatalf("a call has changed the answer before it to %+v", earlier)
		}
		earlier, earlierWant = asParsed(&got), want
		earlier.Egresses = slices.Clone(got.Egresses)
		for _, m := range got.Mutations {
			states[m.Name] = protocol.StateValue{Type: m.Type, Value: m.Value, Present: !m.Delete}
		}
		if r.IntN(10) == 0 {
			clear(states)
		}
		switch {
		case errors.Is(err, protocol.ErrAnswer):
			seen["refused"]++
		case err != nil:
			seen["failed"]++
		case want.Incomplete:
			seen["incomplete"]++
		default:
			seen["answered"]++
		}
	}
	t.Log(seen)
	if len(seen) != 4 || seen["answered"] < 2000 {
		t.Errorf("the calls ended as %v: some way to end is not tried enough", seen)
	}
}

func requestWith(value []byte, states ...protocol.StateValue) *protocol.Request {
	return &protocol.Request{Target: protocol.Address{Type: protocol.TypeName{Namespace: "example", Name: "f"}, ID: "Ada"}, States: states,
		Invocations: [][]byte{protocol.AppendIngressInvocation(nil, "test/raw", value)}}
}

// viewCodec breaks the rule of codecs: it hands out the bytes that it is given.
type viewCodec struct{}

func (viewCodec) Append(dst, value []byte) ([]byte, error) { return append(dst, value...), nil }
func (viewCodec) Decode(src []byte) ([]byte, error)        { return src, nil }

func TestAFunctionInProcessOwnsTheBytesOfItsMessageAndState(t *testing.T) {
	state := statefun.ValueOf("s", statefun.NewType[[]byte]("test/raw", viewCodec{}))
	var kept [][]byte
	call := statefun.InProcess(handler(t, func(ctx *statefun.Context, m statefun.Message) error {
		value, err := state.Get(ctx)
		m.Bytes()[0], value[0] = 'M', 'S'
		kept = append(kept, m.Bytes(), value)
		return err
	}, state))
	for _, n := range []string{"1", "2"} {
		request := requestWith([]byte("message"+n), protocol.StateValue{Name: "s", Type: "test/raw", Value: []byte("state" + n), Present: true})
		before := toFunction(request)
		if err := call(t.Context(), request, &protocol.Answer{}); err != nil || !bytes.Equal(toFunction(request), before) {
			t.Fatalf("the request has become %q, %v", toFunction(request), err)
		}
		clear(request.Invocations[0])
		clear(request.States[0].Value)
	}
	if got := string(bytes.Join(kept, []byte(" "))); got != "Message1 State1 Message2 State2" {
		t.Errorf("the function has kept %q", got)
	}
}

func TestAContextThatIsKeptInProcessNeverSeesAnotherCall(t *testing.T) {
	for name, end := range map[string]func(){"return": func() {}, "Goexit": runtime.Goexit} {
		visits := statefun.Value[int64]("visits")
		var kept *statefun.Context
		call := statefun.InProcess(handler(t, func(ctx *statefun.Context, _ statefun.Message) error {
			if kept == nil {
				kept = ctx
				end()
				return nil
			}
			visits.Set(kept, 1)
			_, err := visits.Get(kept)
			return err
		}, visits))
		request, ended := requestWith(nil, protocol.StateValue{Name: "visits"}), make(chan struct{})
		go func() {
			defer close(ended)
			_ = call(t.Context(), request, &protocol.Answer{})
		}()
		<-ended
		if err := call(t.Context(), request, &protocol.Answer{}); !errors.Is(err, statefun.ErrOver) {
			t.Errorf("after %s, the Context of the first call says %v in the second", name, err)
		}
	}
}

func TestASmallMessageInProcessDoesNotKeepTheRestOfItsAnswer(t *testing.T) {
	call := statefun.InProcess(handler(t, func(ctx *statefun.Context, _ statefun.Message) error {
		for range 500 {
			ctx.Send(ctx.Self(), statefun.String.Of(strings.Repeat("x", 900)))
		}
		return nil
	}))
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	var kept []protocol.Message
	before := heap()
	for range 20 {
		var a protocol.Answer
		if err := call(t.Context(), requestWith(nil), &a); err != nil {
			t.Fatal(err)
		}
		kept = append(kept, a.Messages[0])
	}
	if grown := heap() - before; grown > 2<<20 {
		t.Errorf("20 messages of 900 bytes keep %d bytes", grown)
	}
	runtime.KeepAlive(kept)
}

// BenchmarkCounter compares a call in process with one through the wire format, each up to the answer that a worker applies.
func BenchmarkCounter(b *testing.B) {
	visits, value := statefun.Value[int64]("visits"), []byte("Hello")
	h := handler(b, func(ctx *statefun.Context, _ statefun.Message) error {
		n, err := visits.Get(ctx)
		visits.Set(ctx, n+1)
		ctx.Egress("example/greets", statefun.KafkaRecord{Topic: "greetings", Key: ctx.Self().ID, Value: value})
		return err
	}, visits)
	request := requestWith(value, protocol.StateValue{Name: "visits"})
	for name, call := range map[string]protocol.Function{"plain": statefun.InProcess(h), "encoded": func(ctx context.Context, r *protocol.Request, a *protocol.Answer) error {
		encoded, err := h.Invoke(ctx, toFunction(r))
		return errors.Join(err, protocol.ParseAnswerInto(a, protocol.Generation3, encoded))
	}} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			var a protocol.Answer
			began := processorTime(b)
			for b.Loop() {
				protocol.ResetAnswer(&a)
				if err := call(context.Background(), request, &a); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(processorTime(b)-began)/float64(b.N), "cpu-ns/op")
		})
	}
}
