package sf_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/seed"
)

// A Jotting is a plain type if X is one. Extra is never written.
type Jotting[X any] struct {
	Text  string    `json:"text"`
	Mean  float64   `json:"mean,omitempty"`
	At    time.Time `json:"at,omitzero"`
	Extra X         `json:"extra,omitzero"`
}

// A Title also comes back from JSON as it is, if X does.
type Title[X any] struct {
	Text  string `json:"text"`
	Extra X      `json:"extra,omitzero"`
}

type Jotter[X any] struct {
	Title Title[X]           `state:"title"`
	Last  Jotting[X]         `state:"last"`
	All   []Jotting[X]       `state:"all"`
	Out   sf.Out[Jotting[X]] `topic:"out"`
}

func (j *Jotter[X]) Jot(ctx *sf.Context, n int64) error {
	switch r := rand.New(rand.NewPCG(uint64(n), 0)); r.IntN(12) {
	case 0:
		j.Last, j.All = Jotting[X]{}, nil
	case 1:
		ctx.Forget()
	case 2, 3:
		j.All = append(j.All, j.Last)
	case 4:
		j.Last.Mean = []float64{0, 1.5, 1e-9, 1e30, math.NaN()}[r.IntN(5)]
	case 5:
		j.Last.Text = []string{"", "<", "ä", "\ufffd", "\xff"}[r.IntN(5)]
	case 6:
		j.Last.At = []time.Time{{}, time.Unix(n, 0)}[r.IntN(2)].In(time.FixedZone("X", []int{0, 3600, -1800, 3208}[r.IntN(4)]))
	case 10:
		j.Title.Text, j.Last.Text = j.Last.Text, j.Title.Text
	case 11:
		j.Title.Text = (j.Title.Text + "ä")[r.IntN(2):]
	case 7, 8, 9:
		j.Last.Text = strings.Repeat(string(rune('a'+r.IntN(2))), r.IntN(3))
	}
	j.Out.Publish(ctx, j.Last)
	return nil
}

func jotterOf[X any](t *testing.T) protocol.Function {
	h, _, err := sf.New("t", sf.Func("f", Jotter[X]{}, sf.From[int64]{})).Handler(t.Context())
	equal(t, err, nil)
	h.Logger = slog.New(slog.DiscardHandler)
	return statefun.InProcess(h)
}

// Plain values are written into buffers that are used again, and read from the SDK's own bytes.
func TestPlainTypesHaveTheAnswersAndErrorsOfOthers(t *testing.T) {
	t.Setenv("STATEFUN_REMOVED_KEYS", "old")
	r, plain, general := seed.Random(t), jotterOf[int](t), jotterOf[[1]float64](t)
	for range 3000 {
		request := &protocol.Request{Target: protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: "f"}, ID: "1"}}
		for i, name := range []string{"title", "last", "all"} {
			text := []string{"", `{"text":"a"}`, `{"text":"bb"}`, `{ "mean":1.5, "text":"b" }`, `{"text":"a","old":1}`, `{"mean":2,"Text":"\u0061"}`}[r.IntN(6)]
			value := []byte([]string{text, text, "[" + text + "]"}[i])
			request.States = append(request.States, protocol.StateValue{Name: name, Type: "t/json", Value: value, Present: text != ""})
		}
		for range 1 + r.IntN(8) {
			argument, _ := statefun.Int64.Of(r.Int64N(1 << 30)).AppendBinary(nil)
			request.Invocations = append(request.Invocations, protocol.AppendInvocation(nil, nil, argument))
		}
		before := protocol.AppendToFunction(nil, request.Target, request.States, request.Invocations)
		var got, want protocol.Answer
		equal(t, fmt.Sprint(plain(t.Context(), request, &got)), strings.ReplaceAll(fmt.Sprint(general(t.Context(), request, &want)), "[1]float64", "int"))
		equal(t, string(protocol.AppendAnswer(nil, &got)), string(protocol.AppendAnswer(nil, &want)))
		if t.Failed() || !bytes.Equal(before, protocol.AppendToFunction(nil, request.Target, request.States, request.Invocations)) {
			t.Fatalf("the request was %q", before)
		}
	}
}
