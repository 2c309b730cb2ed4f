package embedded

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

func TestLikelyMistakesOfDeclarationsGetOneWarning(t *testing.T) {
	raw, keyed := statefun.Bytes("a/raw"), ByKey[[]byte]("a/order")
	nothing := func(*statefun.Context, statefun.Message) error { return nil }
	ingresses := func(all ...Ingress) func(*App) {
		return func(a *App) {
			for _, in := range all {
				a.Ingress(in)
			}
		}
	}
	properties := func(key, value string) func(*App) {
		return func(a *App) { a.options.Properties = map[string]string{key: value} }
	}
	for _, c := range []struct {
		declare func(*App)
		want    string // empty: the declaration is right
	}{
		{ingresses(Topics("a/x", statefun.String, ByKey[string]("a/order"), "x", "y")), "not from plain text (use statefun.Text"},
		{ingresses(Topics("a/x", statefun.Int64, func(Record[int64], *Router) error { return nil }, "x")), "reads io.statefun.types/long from a protobuf message"},
		{ingresses(Go("a/x", statefun.String, ByKey[string]("a/order"))), ""},
		{ingresses(Topics("a/x", statefun.Text("io.statefun.types/str"), ByKey[string]("a/order"), "x")), "is not a type of the SDKs"},
		{ingresses(Topics("a/x", raw, ByKey[[]byte]("a/order", "a/order"), "x")), "has the target a/order twice"},
		{ingresses(Topics("a/x", raw, keyed, "in")), "ingresses a/in and a/x both send topic in to a/order"},
		{ingresses(Topics("a/x", raw, ByKey[[]byte]("a/audit"), "in")), ""},
		{ingresses(Topics("a/x", raw, ByKey[[]byte]("a/ordre"), "x")), `did you mean "a/order"?`},
		{ingresses(Topics("a/x", raw, ByKey[[]byte]("a/*"), "x")), "is no pattern here"},
		{ingresses(Topics("a/x", raw, keyed, "x").FromEarliest().FromGroupOffsets()), "FromTime) is given 2 times"},
		{ingresses(Go("a/x", raw, keyed).OnInvalid(Fail).OnInvalid(Skip)), "OnInvalid is given 2 times"},
		{ingresses(Topics("a/x", raw, ByKey[[]byte](), "x").InBatches("a/store", 5, 0).InBatches("a/store", 9, time.Second)), "InBatches for a/store is given 2 times"},
		{ingresses(Topics("a/x", raw, ByKey[[]byte](), "x").InBatches("a/store", 5, 0).InBatches("a/index", 9, time.Second)), ""},
		{func(a *App) { a.Remote("b/f", "http://b/", MaxAttempts(3), MaxAttempts(100)) }, `function "b/f": MaxAttempts is given 2 times`},
		{func(a *App) { a.Remote("b/f", "http://b/", Generation2("x"), Generation2("y")) }, ""},
		{properties("auto.offset.reset", "latest"), "auto.offset.reset in Options.Properties has no effect"},
		{properties("group.id", "other"), "group.id in Options.Properties has no effect"},
		{properties("bootstrap.servers", "other:9092"), "bootstrap.servers in Options.Properties has no effect"},
		{properties("compression.type", "zstd"), "declares no ingress or egress that it applies to"},
		{func(a *App) {
			properties("linger.ms", "5")(a)
			a.Ingress(Go("a/x", raw, keyed))
		}, ""},
		{properties("security.protocol", "SSL"), ""},
		{func(a *App) { a.options.AdminTokens = "tokens" }, "Options.AdminAddr is empty"},
	} {
		a := New("shop", Options{Brokers: []string{"kafka:9092"}})
		a.Function(statefun.Function{Type: "a/*", Invoke: nothing})
		a.Function(statefun.Function{Type: "a/order", Invoke: nothing})
		a.Ingress(Topics("a/in", raw, keyed, "in"))
		c.declare(a)
		m, err := a.draft.module(a)
		if err != nil {
			t.Errorf("%q: %v", c.want, err)
			continue
		}
		got := fmt.Sprint(m.Warnings)
		if len(m.Warnings) != min(len(c.want), 1) || !strings.Contains(got, c.want) {
			t.Errorf("got %s, want %q", got, c.want)
		}
	}
}

func TestAPropertyWithoutEffectIsRefusedIfRecordsWouldBeSkipped(t *testing.T) {
	topics := func() *TopicIngress { return Topics("a/in", statefun.Bytes("a/raw"), ByKey[[]byte]("a/order"), "in") }
	for _, c := range []struct {
		key, value string
		in         Ingress
		want       string
	}{
		{"auto.offset.reset", "earliest", topics(), "call FromEarliest"},
		{"auto.offset.reset", "earliest", topics().FromEarliest(), "<nil>"},
		{"group.id", "other", topics().FromGroupOffsets(), "would not read the offsets"},
		{"group.id", "shop", topics().FromGroupOffsets(), "<nil>"},
	} {
		a := New("shop", Options{Brokers: []string{"kafka:9092"}, Properties: map[string]string{c.key: c.value}})
		a.Function(statefun.Function{Type: "a/order", Invoke: func(*statefun.Context, statefun.Message) error { return nil }})
		a.Ingress(c.in)
		if _, err := a.draft.module(a); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s=%s: got %v, want %q", c.key, c.value, err, c.want)
		}
	}
}

// The next application that starts or is called takes the SDK's warnings, so this test must not run in parallel.
func TestAProgramWithOnlyRemoteFunctionsIsWarnedOfItsTypes(t *testing.T) {
	var log strings.Builder
	functions := func() {
		if call, _, err := invoke(nil, false, slog.New(slog.NewTextHandler(&log, nil))); call != nil || err != nil {
			t.Fatalf("there are functions, or the error %v", err)
		}
	}
	functions() // It takes the warnings that earlier tests have left.
	statefun.Text("noslash")
	functions()
	if !strings.Contains(log.String(), "noslash") {
		t.Errorf("the log has %s", &log)
	}
}
