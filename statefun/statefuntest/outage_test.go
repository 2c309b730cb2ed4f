package statefuntest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// playOutage sends each word as a record, or lets 25 s pass for a dot. It returns what the order has seen.
func playOutage(t *testing.T, seed uint64, d statefuntest.Deployment, before, during string) string {
	var got []string
	seen := statefun.Value[bool]("seen", statefun.ExpireAfterWrite(time.Minute))
	order := statefun.Function{Type: "t/order", States: []statefun.State{seen}}
	order.Invoke = statefun.ByType(statefun.On(statefun.String, func(ctx *statefun.Context, word string) error {
		isSeen, err := seen.Get(ctx)
		switch {
		case word == "place":
			ctx.SendAfterWithToken(time.Minute, ctx.Self(), statefun.String.Of("deadline"), "t")
		case word == "cancel":
			ctx.Cancel("t")
		case word == "once" && isSeen:
			word = "duplicate"
		case word == "once":
			seen.Set(ctx, true)
		}
		got = append(got, word)
		return err
	}))
	relay := statefun.Function{Type: "t/relay", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		ctx.Send(order.Type.At("a"), m.TypedValue())
		return nil
	}}
	h := statefuntest.NewWith(t, []statefun.Function{order, relay}, statefuntest.Deployed(d), statefuntest.Seed(seed))
	play := func(words string) {
		for word := range strings.FieldsSeq(words) {
			switch record := statefuntest.Forwarded(statefun.String.Of(word), statefun.Origin{Topic: word, Timestamp: h.Now()}); word {
			case ".":
				h.Advance(25 * time.Second)
			case "relayed":
				h.Send(relay.Type.At("b"), record)
			default:
				h.Send(order.Type.At("a"), record)
			}
		}
	}
	play(before)
	got = nil
	h.Outage(func() {
		if play(during); got != nil {
			t.Errorf("%q came during the outage", got)
		}
	})
	return strings.Join(got, " ")
}

func TestAnOutageHasTheResultsOfAWorker(t *testing.T) {
	declared := statefuntest.Deployment{Tables: []string{"row"}, Reached: []statefun.TypeName{"t/order"}}
	for seed := range uint64(10) {
		for _, c := range []struct{ before, during, want string }{
			{"place", ". early . . late", "early late deadline"},
			{"place", ". cancel . .", "cancel"},
			{"place", ". relayed . .", "relayed deadline"},
			{"", "place . . .", "place"},
			{"once", ". once . . once . . . once", "duplicate once duplicate"},
			{"", "sale . row", "row sale"},
		} {
			if got := playOutage(t, seed, declared, c.before, c.during); got != c.want {
				t.Errorf("seed %d, %q: got %q, want %q", seed, c.during, got, c.want)
			}
		}
		if got := playOutage(t, seed, statefuntest.Deployment{}, "place", ". relayed . ."); got != "deadline relayed" {
			t.Errorf("seed %d: got %q on a way that is not declared", seed, got)
		}
	}
}

func TestInTheOrderOfTimeAnOutageHasTheResultsOfLiveProcessing(t *testing.T) {
	byTime := statefuntest.Deployment{Tables: []string{"row"}, Reached: []statefun.TypeName{"t/order"}, BacklogByTime: true}
	for during, want := range map[string]string{
		"place . relayed . . late":        "place relayed deadline late",
		"place . . .":                     "place deadline",
		"once . once . . once . . . once": "once duplicate once once",
		"sale . row":                      "sale row",
	} {
		if got := playOutage(t, 1, byTime, "", during); got != want {
			t.Errorf("%q: got %q, want %q", during, got, want)
		}
	}
}

func TestInTheOrderOfTimeAQuestionToAnotherProgramHasItsWholeTimeout(t *testing.T) {
	var got []string
	order := statefun.Function{Type: "t/order"}
	order.Invoke = statefun.ByType(statefun.On(statefun.String, func(ctx *statefun.Context, word string) error {
		if got = append(got, word); word == "place" {
			ctx.Send(statefun.TypeName("bank/quote").At("a"), statefun.String.Of("how much?"))
			ctx.SendAfter(time.Minute, ctx.Self(), statefun.String.Of("timeout"))
		}
		return nil
	}))
	h := statefuntest.NewWith(t, []statefun.Function{order}, statefuntest.Deployed(statefuntest.Deployment{
		BacklogByTime: true, Reached: []statefun.TypeName{"bank/quote", "t/order"}, TimesOut: map[statefun.TypeName][]statefun.TypeName{"t/order": {"bank/quote"}},
	}))
	h.Outage(func() {
		h.Send(order.Type.At("a"), statefun.String.Of("place"))
		h.Advance(time.Hour)
	})
	h.Advance(59 * time.Second)
	h.SendFrom(statefun.TypeName("bank/quote").At("a"), order.Type.At("a"), statefun.String.Of("quote"))
	if all := strings.Join(got, " "); all != "place quote timeout" {
		t.Errorf("got %q", all)
	}
}

// quoting is an order that gives a quote a minute. The quote replies to a nudge, or after the delay that the question names.
func quoting(got *[]string) (order, quote statefun.Function) {
	order.Type, quote.Type = "t/order", "t/quote"
	order.Invoke = statefun.ByType(statefun.On(statefun.String, func(ctx *statefun.Context, word string) error {
		if _, err := time.ParseDuration(word); err == nil {
			ctx.Send(quote.Type.At("a"), statefun.String.Of(word))
			ctx.SendAfter(time.Minute, ctx.Self(), statefun.String.Of("timeout"))
			return nil
		}
		*got = append(*got, word)
		if word == "reply" {
			ctx.SendAfter(20*time.Second, ctx.Self(), statefun.String.Of("reminder"))
		}
		return nil
	}))
	quote.Invoke = statefun.ByType(statefun.On(statefun.String, func(ctx *statefun.Context, word string) error {
		if delay, err := time.ParseDuration(word); err != nil {
			ctx.Send(order.Type.At("a"), statefun.String.Of("reply"))
		} else if delay > 0 {
			ctx.SendAfter(delay, ctx.Self(), statefun.String.Of("ready"))
		}
		return nil
	}))
	return order, quote
}

func TestInTheOrderOfTimeAReplyKeepsTheLaterTimeOfItsCause(t *testing.T) {
	for _, c := range []struct {
		takes              time.Duration
		isBehind           bool // then the quote waits for the timeout of the order
		atOnce, afterwards string
	}{
		{30 * time.Second, true, "reply reminder timeout later", ""},
		{50 * time.Second, true, "reply timeout reminder later", ""},
		{90 * time.Second, true, "", "timeout reply reminder later"},
		{90 * time.Second, false, "timeout reply reminder later", ""},
	} {
		for _, question := range []string{c.takes.String(), "0"} {
			var got []string
			order, quote := quoting(&got)
			d := statefuntest.Deployment{BacklogByTime: true, TimesOut: map[statefun.TypeName][]statefun.TypeName{order.Type: {quote.Type}}}
			if c.isBehind {
				d.Reached = []statefun.TypeName{quote.Type}
			}
			h := statefuntest.NewWith(t, []statefun.Function{order, quote}, statefuntest.Deployed(d))
			h.Outage(func() {
				h.Send(order.Type.At("a"), statefun.String.Of(question))
				h.Advance(c.takes)
				if question == "0" {
					h.Send(quote.Type.At("a"), statefun.String.Of("nudge"))
				}
				h.Advance(10 * time.Minute)
				h.Send(order.Type.At("a"), statefun.String.Of("later"))
				h.Advance(time.Hour)
			})
			h.Advance(59 * time.Second)
			atOnce := strings.Join(got, " ")
			got = nil
			h.Advance(time.Second)
			if afterwards := strings.Join(got, " "); atOnce != c.atOnce || afterwards != c.afterwards {
				t.Errorf("%+v, question %s: got %q, and after a minute %q", c, question, atOnce, afterwards)
			}
		}
	}
}
