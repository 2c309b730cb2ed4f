package statefuntest_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

type numberRecords = []statefun.Record[int64]

func batchesOf(handle func(*statefun.Context, numberRecords) error) statefun.Function {
	return statefun.Batches[int64]{Message: statefun.Int64, Handle: handle}.Function("t/store")
}

func TestCutAndRepeatedBatchesTakeEffectOnce(t *testing.T) {
	const seeds = 20
	given, sizes, ids := 0, map[int]bool{}, map[string]bool{}
	f := batchesOf(func(ctx *statefun.Context, records numberRecords) error {
		given, sizes[len(records)], ids[ctx.Self().ID] = given+len(records), true, true
		for _, r := range records {
			ctx.Egress("t/out", statefun.KafkaRecord{Topic: "out", Value: fmt.Append(nil, r.Value)})
		}
		return nil
	})
	of := statefun.Int64.Of
	for seed := range uint64(seeds) {
		h := statefuntest.NewWith(t, []statefun.Function{f}, statefuntest.Seed(seed), statefuntest.KeepDeadLetters())
		h.Produce(f.Type, "in", of(1), of(2), of(3), of(4), statefun.String.Of("no number"), of(5))
		got := ""
		for _, r := range h.Kafka("t/out") {
			got += string(r.Value)
		}
		if letters := h.DeadLetters(); got != "12345" || len(letters) != 1 {
			t.Errorf("seed %d gives %q and %d dead letters", seed, got, len(letters))
		}
	}
	if given <= 5*seeds || len(sizes) < 3 || len(ids) != seeds {
		t.Errorf("%d records came, in the sizes %v, of %d topics", given, sizes, len(ids))
	}
}

func TestOnlyTheModuleIsToBlameForARecordOutsideABatch(t *testing.T) {
	f := batchesOf(func(*statefun.Context, numberRecords) error { return nil })
	err := statefuntest.New(t, f).Try(f.Type.At("ada"), statefuntest.Forwarded(statefun.Int64.Of(1), statefun.Origin{Topic: "in"}))
	if _, invalid := errors.AsType[*statefun.InvalidMessageError](err); invalid || !strings.Contains(fmt.Sprint(err), "under batches") {
		t.Errorf("the error is %v", err)
	}
}

func TestWhatABatchCannotDo(t *testing.T) {
	for want, do := range map[string]func(*statefun.Context, numberRecords){
		"has no state":       func(ctx *statefun.Context, _ numberRecords) { statefun.Value[int64]("n").Set(ctx, 1) },
		"takes only records": func(ctx *statefun.Context, _ numberRecords) { ctx.Send(ctx.Self(), statefun.Int64.Of(1)) },
		"the whole batch":    func(ctx *statefun.Context, r numberRecords) { _ = statefun.Once(ctx, nil, r[:1], nil) },
		"filter the records": func(ctx *statefun.Context, r numberRecords) { _ = statefun.Once(ctx, nil, append(r[:1], r[0]), nil) },
	} {
		f := batchesOf(func(ctx *statefun.Context, records numberRecords) error { do(ctx, records); return nil })
		if err := statefuntest.New(t, f).TryProduce(f.Type, "in", statefun.Int64.Of(1), statefun.Int64.Of(2)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("the error lacks %q: %v", want, err)
		}
	}
	if _, err := statefun.NewHandler(batchesOf(nil)); !strings.Contains(fmt.Sprint(err), "need Message and Handle") {
		t.Errorf("without Handle, the error is %v", err)
	}
}

func TestAMessageOfABatchHasNoIDThatWouldChangeWithTheCut(t *testing.T) {
	var ids []string
	next := statefun.Function{Type: "t/next", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		ids = append(ids, statefun.MessageIDOf(ctx))
		return nil
	}}
	f := batchesOf(func(ctx *statefun.Context, _ numberRecords) error {
		ids = append(ids, statefun.MessageIDOf(ctx))
		ctx.Send(next.Type.At("a"), statefun.Int64.Of(1))
		return nil
	})
	statefuntest.New(t, f, next).Produce(f.Type, "in", statefun.Int64.Of(1), statefun.Int64.Of(2))
	if len(ids) != 2 || ids[0]+ids[1] != "" {
		t.Errorf("the ids are %q", ids)
	}
}

func TestAMessageToAnIDOfTheSendersChoiceIsNoReply(t *testing.T) {
	f := batchesOf(func(*statefun.Context, numberRecords) error { return nil })
	sender := statefun.Function{Type: "t/sender", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		ctx.Send(f.Type.At("invoice-12.2026january"), m.TypedValue())
		return nil
	}}
	if err := statefuntest.New(t, f, sender).Try(sender.Type.At("a"), statefun.Int64.Of(1)); !strings.Contains(fmt.Sprint(err), "takes only records") {
		t.Errorf("the error is %v", err)
	}
}

func TestRepliesAndAnswersDoNotStopABatch(t *testing.T) {
	var calls []statefun.Address
	echo := statefun.Function{Type: "t/echo", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		caller, _ := ctx.Caller()
		ctx.Send(caller, m.TypedValue()) // This is all that a reply of another SDK is.
		ctx.Reply(m.TypedValue())
		return nil
	}}
	f := batchesOf(func(ctx *statefun.Context, _ numberRecords) error {
		calls = append(calls, ctx.Self())
		ctx.Send(echo.Type.At("a"), statefun.Int64.Of(1))
		return nil
	})
	h := statefuntest.New(t, f, echo)
	h.Produce(f.Type, "in", statefun.Int64.Of(1))
	h.Send(calls[0], statefun.AnswerType.Of(statefun.Answer{Status: 500}))
	if len(calls) != 1 {
		t.Errorf("the calls are %v", calls)
	}
	h.SendFrom(calls[0], calls[0], statefun.Int64.Of(1)) // as a replay of a dead letter comes
	if letters := h.DeadLetters(); len(letters) != 3 {
		t.Errorf("the dead letters are %v, want those of two replies and a replay", letters)
	}

	f = statefun.Batches[int64]{Message: statefun.Int64, Handle: func(*statefun.Context, numberRecords) error { return nil }, DropUntaken: true}.Function(f.Type)
	h = statefuntest.New(t, f)
	if h.SendFrom(echo.Type.At("a"), calls[0], statefun.Int64.Of(1)); len(h.DeadLetters()) > 0 {
		t.Error("a reply that may go has become a dead letter")
	}
}
