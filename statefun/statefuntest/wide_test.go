package statefuntest_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// playBacklog returns the messages in their order, and how many records were not the first of their call.
func playBacklog(t *testing.T, seed uint64, options ...statefuntest.Option) (got []string, further int) {
	var h *statefuntest.Harness
	stored := statefun.Value[int64]("records")
	f := statefun.Function{Type: "t/f", States: []statefun.State{stored}}
	f.Invoke = statefun.ByType(statefun.On(statefun.String, func(ctx *statefun.Context, word string) error {
		if ctx.Message().Origin().Topic != "" {
			records, _ := stored.Get(ctx)
			if applied, _ := statefuntest.State(h, ctx.Self(), stored); applied < records {
				further++
			}
			stored.Set(ctx, records+1)
		}
		switch word {
		case "timer":
			ctx.SendAfter(35*time.Second, ctx.Self(), statefun.String.Of("fired"))
		case "debounce":
			ctx.Cancel("t")
			ctx.SendAfterWithToken(22*time.Second, ctx.Self(), statefun.String.Of("quiet"), "t")
		case "ask":
			ctx.Send(ctx.Self().Type.At("b"), statefun.String.Of("question"))
		case "question":
			ctx.Reply(statefun.String.Of("reply"))
		}
		got = append(got, word)
		return nil
	}))
	options = append(options, statefuntest.Deployed(statefuntest.Deployment{BacklogByTime: true, Reached: []statefun.TypeName{f.Type}}))
	h = statefuntest.NewWith(t, []statefun.Function{f}, options...)
	random := rand.New(rand.NewPCG(seed, 0))
	h.Outage(func() {
		for offset := range int64(60) {
			word := []string{"timer", "debounce", "ask", "a", "b", "c"}[random.IntN(6)]
			h.Send(f.Type.At("a"), statefuntest.Forwarded(statefun.String.Of(word), statefun.Origin{Topic: "in", Offset: offset, Timestamp: h.Now()}))
			h.Advance(10 * time.Second)
		}
	})
	return got, further
}

func TestTheWideCallsOfASeedKeepTheOrderOfTime(t *testing.T) {
	for seed := range uint64(20) {
		narrow, without := playBacklog(t, seed)
		wide, further := playBacklog(t, seed, statefuntest.Seed(seed))
		if without > 0 || further == 0 {
			t.Errorf("seed %d: wide calls took %d further records, and %d without the seed", seed, further, without)
		}
		if !slices.Equal(narrow, wide) {
			t.Errorf("seed %d:\nnarrow %v\nwide   %v", seed, narrow, wide)
		}
	}
}
