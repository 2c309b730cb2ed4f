package sf_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

type Sale struct {
	Seq     int64  `json:"seq"`
	ID      string `json:"id"`
	Cents   int64  `json:"cents"`
	Article string `json:"article"`
	Country string `json:"country"`
}

type Takings struct {
	Count   int64  `json:"count"`
	Cents   int64  `json:"cents"`
	Last    string `json:"last"`
	Country string `json:"country"`
}

type Sum struct {
	Seq   int64 `json:"seq"`
	Count int64 `json:"count"`
	Cents int64 `json:"cents"`
}

type Seller struct {
	All Takings     `state:"all"`
	Out sf.Out[Sum] `topic:"out"`
}

func (b *Seller) Add(ctx *sf.Context, p Sale) error {
	b.All = Takings{Count: b.All.Count + 1, Cents: b.All.Cents + p.Cents, Last: p.ID, Country: p.Country}
	b.Out.Publish(ctx, Sum{Seq: p.Seq, Count: b.All.Count, Cents: b.All.Cents})
	return nil
}

// callsOfRecords returns a handler, and a call of so many records for each of its functions.
func callsOfRecords(t testing.TB, records int) (*statefun.Handler, []*protocol.Request) {
	h, _, err := sf.New("b", sf.Func("relay", Relay{}, sf.From[[]byte]{}), sf.Func("seller", Seller{}, sf.From[Sale]{})).Handler(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	call := func(name string, state protocol.StateValue, message statefun.TypedValue) *protocol.Request {
		origin := statefun.Origin{Topic: "sales", Partition: 3, Offset: 1234567, Timestamp: time.UnixMilli(1_800_000_000_000)}
		argument, _ := statefuntest.Forwarded(message, origin).AppendBinary(nil)
		return &protocol.Request{
			Target: protocol.Address{Type: protocol.TypeName{Namespace: "b", Name: name}, ID: "id-4711"}, States: []protocol.StateValue{state},
			Invocations: slices.Repeat([][]byte{protocol.AppendInvocation(nil, nil, argument)}, records), Began: time.Now(),
		}
	}
	all := statefun.ValueOf("all", statefun.JSON[Takings]("b/json"))
	sale := statefun.JSON[Sale]("b/Sale").Of(Sale{1234567, "o-4711", 1250, "green tea, 250 g", "NO"})
	return h, []*protocol.Request{
		call("relay", stored(visits, 5), rawType.Of(make([]byte, 100))),
		call("seller", stored(all, Takings{12, 15000, "o-4710", "NO"}), sale),
	}
}

// BenchmarkRecords has the time of a call, as a worker in the process makes it, and of a bundle of 100 such calls.
func BenchmarkRecords(b *testing.B) {
	for _, records := range []int{1, 10} {
		h, requests := callsOfRecords(b, records)
		for _, r := range requests {
			b.Run(fmt.Sprint("process/", r.Target.Type.Name, "/", records), func(b *testing.B) { benchmarkInProcess(b, h, r) })
			b.Run(fmt.Sprint("bundle/", r.Target.Type.Name, "/", records), func(b *testing.B) { benchmarkBundle(b, h, r) })
		}
	}
}

func benchmarkInProcess(b *testing.B, h *statefun.Handler, r *protocol.Request) {
	call, answer := statefun.InProcess(h), &protocol.Answer{}
	b.ReportAllocs()
	for b.Loop() {
		protocol.ResetAnswer(answer)
		if err := call(b.Context(), r, answer); err != nil {
			b.Fatal(err)
		}
	}
}

func benchmarkBundle(b *testing.B, h *statefun.Handler, r *protocol.Request) {
	body, call := []byte("\x00SF\x01"), protocol.AppendToFunction(nil, r.Target, r.States, r.Invocations)
	for number := range uint32(100) {
		body = append(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(body, number), uint32(len(call))), call...)
	}
	var answers bytes.Buffer
	b.ReportAllocs()
	for b.Loop() {
		request, _ := http.NewRequestWithContext(b.Context(), http.MethodPost, "/", bytes.NewReader(body))
		request.Header.Set("Content-Type", "application/x-statefun-calls")
		request.Header.Set(protocol.FeaturesHeader, protocol.Features)
		answers.Reset()
		h.ServeHTTP(&httptest.ResponseRecorder{Body: &answers}, request)
		if status := binary.BigEndian.Uint32(answers.Bytes()[4:]); status != http.StatusOK {
			b.Fatal(answers.String())
		}
	}
}
