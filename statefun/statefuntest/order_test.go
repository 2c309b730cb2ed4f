package statefuntest_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/programs"
)

// warningLog keeps what a harness logs.
type warningLog struct {
	statefuntest.TB
	lines []string
}

func (l *warningLog) Logf(format string, args ...any) {
	l.lines = append(l.lines, fmt.Sprintf(format, args...))
}

func TestTheHarnessWarnsOfAnOrderThatAWorkerMayNotKeep(t *testing.T) {
	cart := statefun.Function{Type: "t/cart", Invoke: statefun.ByType(statefun.On(statefun.String, func(ctx *statefun.Context, word string) error {
		switch word {
		case "timer":
			ctx.SendAfterWithToken(time.Minute, ctx.Self(), statefun.String.Of("deadline"), "t")
		case "ask":
			ctx.Send(statefun.TypeName("t/stock").At("tea"), statefun.String.Of(word))
		default:
			ctx.Cancel("t")
		}
		return nil
	}))}
	stock := statefun.Function{Type: "t/stock", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		ctx.Reply(statefun.String.Of("reserved"))
		return nil
	}}
	const overtaken, undeclared = "t/cart can overtake the message that comes back from t/stock", "t/stock sends to t/cart on a way that"
	both := []statefun.TypeName{stock.Type, cart.Type}
	for _, c := range []struct {
		byTime      bool
		reached     []statefun.TypeName
		words, want string
	}{
		{true, both, "ask . ship ask . ship", overtaken},
		{true, both, "timer ask . ship", overtaken},
		{true, both, "timer ask . . . ship", ""},
		{true, both, "ask ship", ""},
		{true, nil, "ask", undeclared},
		{false, nil, "ask . ship", ""},
		{false, nil, "ask timer ask", undeclared},
	} {
		log := &warningLog{TB: t}
		h := statefuntest.NewWith(log, []statefun.Function{cart, stock}, statefuntest.Deployed(statefuntest.Deployment{BacklogByTime: c.byTime, Reached: c.reached}))
		h.Outage(func() { playWords(h, cart.Type.At("a"), c.words) })
		if len(log.lines) != min(len(c.want), 1) || !strings.Contains(strings.Join(log.lines, ""), c.want) {
			t.Errorf("%+v: the warnings are %q", c, log.lines)
		}
	}
}

// playWords sends each word as a record, or lets 25 s pass for a dot.
func playWords(h *statefuntest.Harness, to statefun.Address, words string) {
	for word := range strings.FieldsSeq(words) {
		if word == "." {
			h.Advance(25 * time.Second)
		} else {
			h.Send(to, statefun.String.Of(word))
		}
	}
}

// playProgram returns the results of a program whose workers are down from a slot to the end.
func playProgram(t statefuntest.TB, p *programs.Program, downFrom int) programs.Results {
	d := statefuntest.Deployment{BacklogByTime: true}
	for _, function := range slices.Concat(p.Topics[0].Reaches, p.Topics[1].Reaches) {
		d.Reached = append(d.Reached, programs.TypeName(function))
	}
	h := statefuntest.NewWith(t, programs.Functions("t/out", "", p), statefuntest.Deployed(d), statefuntest.Seed(p.Seed))
	records := map[int]int{}
	for _, number := range p.Records {
		records[p.Acts[number].Slot] = number
	}
	play := func(from, to int) {
		for slot := from; slot < to; slot++ {
			if at := p.Acts[records[slot]].At; records[slot] != 0 {
				h.Send(programs.TypeName(at.Function).At(at.ID), programs.Message.Of(strconv.Itoa(records[slot])))
			}
			h.Advance(programs.Slot)
		}
	}
	play(0, downFrom)
	h.Outage(func() { play(downFrom, p.Slots) })
	results := programs.Results{}
	for _, r := range h.Kafka("t/out") {
		results[r.Key] = append(results[r.Key], string(r.Value))
	}
	return results
}

func TestRandomProgramsHaveTheirLiveResultsThroughAnOutage(t *testing.T) {
	for seed := range 200 {
		p, log := programs.New(uint64(seed)), &warningLog{TB: t}
		if got := playProgram(log, p, seed%p.Slots); !maps.EqualFunc(got, p.Results, slices.Equal) {
			t.Errorf("seed %d: got\n%v, want\n%v", seed, got, p.Results)
		}
		if (p.Kind == programs.OneWay || p.Kind == programs.FalseCycle) && len(log.lines) > 0 {
			t.Errorf("seed %d has no way back, but the warnings %q", seed, log.lines)
		}
	}
}
