package statefun_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/internal/declared"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

func mustContain(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Count(text, part) != 1 {
			t.Errorf("want %q once in:\n%s", part, text)
		}
	}
}

// A testLog is a test that keeps its log.
type testLog struct {
	*testing.T
	text string
}

func (l *testLog) Logf(format string, args ...any) { l.text += fmt.Sprintf(format, args...) + "\n" }

// newTestLog drops the warnings that the declarations of other tests have left.
func newTestLog(t *testing.T) *testLog {
	declared.Take()
	return &testLog{T: t}
}

type lowerCase struct{ cents int }

func TestEachWayToRunAFunctionNamesAMistakeOnce(t *testing.T) {
	state := statefun.MapOf("m", statefun.Int64).WithPrefetch(nil)
	const want = "function example/f: WithPrefetch of the map m has no function"
	for name, start := range map[string]func(*statefun.Handler){
		"embedded": func(h *statefun.Handler) { statefun.InProcess(h) },
		"own server": func(h *statefun.Handler) {
			h.Invoke(t.Context(), oneMessage(t))
			h.Invoke(t.Context(), oneMessage(t))
		},
		"Serve": func(h *statefun.Handler) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			h.Serve(ended, l)
		},
	} {
		t.Run(name, func(t *testing.T) {
			var lines bytes.Buffer
			h := handler(t, nothing, state)
			h.Logger, h.Timeout = slog.New(slog.NewTextHandler(&lines, nil)), 30
			start(h)
			mustContain(t, lines.String(), want, "Handler.Timeout is only 30ns: give it a unit, as in 30 * time.Second")
		})
	}
}

func TestAStateThatWouldLoseAFieldIsRefused(t *testing.T) {
	const want = "JSON loses the field cents of statefun_test.lowerCase"
	state := statefun.ValueOf("account", statefun.JSON[lowerCase]("t/Account"))
	for _, s := range []statefun.State{state, statefun.MapOf("m", statefun.JSON[[]lowerCase]("t/Accounts"))} {
		_, err := statefun.NewHandler(statefun.Function{Type: "t/f", Invoke: nothing, States: []statefun.State{s}})
		mustContain(t, fmt.Sprint(err), want)
	}
	_, err := statefun.NewHandler(tipWindows(func(*map[float64]int, hourlyTips) error { return nil }))
	mustContain(t, fmt.Sprint(err), "which has keys of the type float64")
	undeclared := handler(t, func(ctx *statefun.Context, _ statefun.Message) error {
		state.Set(ctx, lowerCase{cents: 5})
		return nil
	})
	_, err = undeclared.Invoke(t.Context(), oneMessage(t))
	mustContain(t, fmt.Sprint(err), want)
}

func TestAMessageForTwoCasesFailsItsCall(t *testing.T) {
	h := handler(t, func(ctx *statefun.Context, m statefun.Message) error {
		c := statefun.On(statefun.Bytes(m.Type()), func(*statefun.Context, []byte) error { return nil })
		return statefun.ByType(c, c)(ctx, m)
	})
	_, err := h.Invoke(t.Context(), oneMessage(t))
	mustContain(t, fmt.Sprint(err), "the cases 1 and 2 of ByType both take")
	declared.Take()
}

func TestAWrongDeclarationIsNamedAtTheStart(t *testing.T) {
	take := func(*statefun.Context, string) error { return nil }
	byType := func(cases ...statefun.Case) statefun.Function {
		return statefun.Function{Type: "t/f", Invoke: statefun.ByType(cases...)}
	}
	with := func(s statefun.State) statefun.Function {
		return statefun.Function{Type: "t/f", States: []statefun.State{s}, Invoke: nothing}
	}
	for want, declare := range map[string]func() statefun.Function{
		"WithPrefetch of the map m has no function": func() statefun.Function { return with(statefun.MapOf("m", statefun.Int64).WithPrefetch(nil)) },
		"a * is a wildcard only if":                 func() statefun.Function { return statefun.Function{Type: "t/order-*", Invoke: nothing} },
		"ByType has no cases":                       func() statefun.Function { return byType() },
		"case 2 of ByType, for t/A, is never called, because case 1": func() statefun.Function {
			return byType(statefun.On(statefun.Text("t/A"), take), statefun.On(statefun.Text("t/A"), take))
		},
		"case 2 of ByType, for all other types, is never called": func() statefun.Function {
			return byType(statefun.Otherwise(nothing), statefun.Otherwise(nothing))
		},
		"for t/A, has no function":             func() statefun.Function { return byType(statefun.On(statefun.Text("t/A"), nil)) },
		"for all other types, has no function": func() statefun.Function { return byType(statefun.Otherwise(nil)) },
		"has a type without a name or a codec": func() statefun.Function { return byType(statefun.On(statefun.Type[string]{}, take)) },
	} {
		log := newTestLog(t)
		statefuntest.New(log, declare())
		mustContain(t, log.text, want, "warning")
	}
	log := newTestLog(t)
	statefuntest.New(log, byType(statefun.On(statefun.String, take), statefun.Otherwise(nothing)), tipWindows(mergeTips),
		statefun.Function{Type: "t/*", Invoke: nothing, States: []statefun.State{statefun.ValueOf("due", statefun.JSON[time.Time]("t/Date"))}})
	if log.text != "" {
		t.Errorf("right declarations got warnings:\n%s", log.text)
	}
}

func TestAStateVariableThatWasNeverSetIsRefused(t *testing.T) {
	var visits *statefun.ValueSpec[int64]
	_, err := statefun.NewHandler(statefun.Function{Type: "t/f", Invoke: nothing, States: []statefun.State{visits, statefun.Value[bool]("b")}})
	mustContain(t, fmt.Sprint(err), "state 0 is nil")
}

func TestAskingForAMissingIDFailsTheCall(t *testing.T) {
	ask := func(ctx *statefun.Context, _ statefun.Message) error {
		ctx.MessageID()
		return nil
	}
	yes := statefun.Bool.Of(true)
	wantError(t, errorOf(t, statefuntest.Forwarded(yes, statefun.Origin{Topic: "in"}), ask), "")
	wantError(t, errorOf(t, yes, ask), "forwardHeaders: true")
}

func TestADateFromNowComesBackAsTheTimeOfItsMessage(t *testing.T) {
	var due, arrived time.Time
	f := statefun.Function{Type: "t/f", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		if statefun.Bool.Is(m) {
			arrived, _ = ctx.MessageTime()
			return nil
		}
		due = ctx.Now().Add(time.Second)
		ctx.SendAt(due, ctx.Self(), statefun.Bool.Of(true))
		return nil
	}}
	start := time.Unix(1e9, 1_999_999)
	h := statefuntest.NewWith(t, []statefun.Function{f}, statefuntest.StartAt(start))
	h.Send(f.Type.At("a"), statefun.String.Of("go"))
	h.Advance(time.Second)
	if !arrived.Equal(due) || !h.Now().Equal(due) {
		t.Errorf("the timer for %v has the time %v, and the clock shows %v", due, arrived, h.Now())
	}
	served := handler(t, f.Invoke)
	served.Clock = func() time.Time { return start }
	if _, err := served.Invoke(t.Context(), oneMessage(t)); err != nil || !due.Equal(time.Unix(1e9+1, 1e6)) {
		t.Errorf("a Handler gave the date %v and the error %v", due, err)
	}
}

func TestAValueForAKafkaEgressGetsAdvice(t *testing.T) {
	f := statefun.Function{Type: "t/f", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		ctx.Egress("t/out", m.TypedValue())
		return nil
	}}
	h := statefuntest.NewWith(t, []statefun.Function{f}, statefuntest.Deployed(statefuntest.Deployment{Egresses: []statefun.TypeName{"t/out"}}))
	mustContain(t, fmt.Sprint(h.Try(f.Type.At("a"), statefun.Bool.Of(true))), "statefun.KafkaRecord")
}
