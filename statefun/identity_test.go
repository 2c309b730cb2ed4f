package statefun_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

func recordAt(offset, millis int64) statefun.TypedValue {
	return statefuntest.Forwarded(statefun.String.Of("v"), statefun.Origin{Topic: "in", Offset: offset, Timestamp: time.UnixMilli(millis)})
}

func TestSentMessagesGetTheirIDAndTimeFromTheMessageAtHand(t *testing.T) {
	var got []string
	receiver := statefun.Function{Type: "t/to", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		at, _ := ctx.MessageTime()
		got = append(got, fmt.Sprint(ctx.MessageID(), " ", at.UnixMilli()))
		return nil
	}}
	sender := statefun.Function{Type: "t/from", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		to := receiver.Type.At("a")
		ctx.SendAfter(time.Second, to, ctx.Message().TypedValue())
		ctx.Send(to, statefun.String.Of("new"))
		ctx.SendAt(time.UnixMilli(9000), to, ctx.Message().TypedValue())
		return nil
	}}
	sent := statefun.String.Of("v").WithHeaders(
		statefun.Header{Key: "statefun.kafka/id", Value: []byte("x")}, statefun.Header{Key: "statefun.kafka/sent", Value: []byte("200")})
	want := []string{"t/from/in/0/7.0 1100", "t/from/in/0/7.1 100", "t/from/in/0/7.2 9000", "x.0 1200", "x.1 200", "x.2 9000"}
	for seed := range uint64(20) {
		got = nil
		h := statefuntest.NewWith(t, []statefun.Function{sender, receiver}, statefuntest.Seed(seed))
		h.SendAll(sender.Type.At("a"), recordAt(7, 100), sent)
		h.Advance(time.Second)
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %q, want %q", seed, got, want)
		}
	}
}

func TestADeadlineCanBeSetFromAMissingOrImpossibleTimestamp(t *testing.T) {
	fn := statefun.Function{Type: "t/f", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		at, known := ctx.MessageTime()
		if known || !at.Equal(ctx.Now()) {
			t.Errorf("got the time %v, %v", at, known)
		}
		ctx.SendAt(at.Add(time.Hour), ctx.Self(), statefun.String.Of("deadline"))
		return nil
	}}
	statefuntest.New(t, fn).SendAll(fn.Type.At("a"), statefun.String.Of("v"), recordAt(0, -1), recordAt(1, 1_800_000_000_000_000))
}
