package sftest_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

// wantWarning wants no warning at all if says is empty.
func wantWarning(t *testing.T, app *sf.App, says string, test func(*sftest.Kit)) {
	t.Helper()
	f := &fakeTest{}
	test(sftest.New(f, app))
	f.cleanup()
	if !strings.Contains(f.log, says) || says == "" && f.log != "" || len(f.failures) > 0 {
		t.Errorf("the log is %q, and the failures are %q; want the warning %q", f.log, f.failures, says)
	}
}

type Lease struct {
	For    time.Duration `json:"for"`
	Secret string        `json:"-"`
}

// A Landlord does with each lease what its test says.
type Landlord struct {
	Do     func(*sf.Context, *Landlord, reply) `state:"-"`
	Last   Lease                               `state:"last"`
	Leases sf.Map[string, *Lease]              `state:"leases"`
	Later  sf.Timer[Order]                     `timer:"later"`
}

func (l *Landlord) Take(ctx *sf.Context, _ Lease, r reply) error {
	l.Do(ctx, l, r)
	if r.IsWaiting() {
		r.Send(ctx, "done")
	}
	return nil
}

func (*Landlord) Wake(*sf.Context, Order) error { return nil }

func TestTrapsOfAHandlerGetAWarning(t *testing.T) {
	nothing := func(*sf.Context, *Landlord, reply) {}
	for _, c := range []struct {
		says, body string
		do         func(*sf.Context, *Landlord, reply)
	}{
		{"counts nanoseconds", `{"for":30}`, nothing},
		{"sets Landlord.Later twice", `{"for":"30s"}`, func(ctx *sf.Context, l *Landlord, _ reply) {
			l.Later.After(ctx, time.Hour, Order{1})
			l.Later.After(ctx, time.Hour, Order{2})
		}},
		{"a second value", `{"for":0}`, func(ctx *sf.Context, _ *Landlord, r reply) { r.Send(ctx, "no"); r.Send(ctx, "yes") }},
		{"Lease.Secret in the state last", `{"for":0}`, func(_ *sf.Context, l *Landlord, _ reply) { l.Last.Secret = "a" }},
		{"Lease.Secret in the state leases", `{"for":0}`, func(ctx *sf.Context, l *Landlord, _ reply) { l.Leases.Set(ctx, "a", &Lease{Secret: "a"}) }},
		{"one pointer", `{"for":0}`, func(ctx *sf.Context, l *Landlord, _ reply) {
			lease := &Lease{}
			for _, key := range []string{"a", "b"} {
				lease.For += time.Hour
				l.Leases.Set(ctx, key, lease)
			}
		}},
		{"", `{"for":30000000000}`, func(ctx *sf.Context, l *Landlord, r reply) {
			l.Later.After(ctx, time.Hour, Order{1})
			l.Later.Cancel(ctx)
			l.Later.After(ctx, time.Hour, Order{2})
			l.Later.After(ctx, time.Hour, Order{2})
			r.Send(ctx, "yes")
			r.Send(ctx, "yes")
			reply{}.Send(ctx, "nobody")
			lease := &Lease{}
			l.Leases.Set(ctx, "moved", lease)
			lease.For = time.Hour
			l.Leases.Set(ctx, "a", lease)
			l.Leases.Set(ctx, "b", lease)
			l.Leases.Remove(ctx, "moved")
		}},
	} {
		app := sf.New("shop", sf.Func("landlord", Landlord{Do: c.do}, sf.Web[Lease]{}))
		wantWarning(t, app, c.says, func(k *sftest.Kit) { k.Post("landlord", "ada", json.RawMessage(c.body)) })
	}
}

type Report struct {
	Cents int64 `state:"cents"`
}

func (r *Report) Add(*sf.Context, Order) error    { r.Cents++; return nil }
func (r *Report) Tick(*sf.Context, sf.Tick) error { return nil }

func TestStateThatNoTickSeesGetsAWarning(t *testing.T) {
	app := sf.New("shop", sf.Func("report", Report{}, sf.From[Order]{}, sf.Cron{Times: "0 * * * *"}))
	for id, says := range map[string]string{"main": "another id than report", "report": ""} {
		wantWarning(t, app, says, func(k *sftest.Kit) { k.Send("report", id, Order{}); k.Advance(time.Hour) })
	}
}

type Waiter struct {
	Guest reply `state:"guest,expireAfterWrite=1h"`
}

func (w *Waiter) Take(_ *sf.Context, _ Order, r reply) error { w.Guest = r; return nil }

func TestAReplyThatExpiresAndARenamedFunctionGetAWarning(t *testing.T) {
	ofFunctions, ofWeb := sf.New("shop", sf.Func("a", Waiter{}, sf.From[Order]{})), sf.New("shop", sf.Func("a", Waiter{}, sf.Web[Order]{}))
	wantWarning(t, ofFunctions, "Waiter.Guest keeps an sf.Reply and expires", func(*sftest.Kit) {})
	wantWarning(t, ofWeb, "", func(k *sftest.Kit) { k.Deploy(ofWeb) })
	wantWarning(t, ofWeb, "function shop/b, and no longer shop/a", func(k *sftest.Kit) {
		k.Deploy(sf.New("shop", sf.Func("b", Waiter{}, sf.Web[Order]{})))
	})
}

type Careless struct{}

func (*Careless) Take(*sf.Context, Order) error {
	sf.Invalid("no")
	return nil
}

func TestTheKitReadsTheSource(t *testing.T) {
	failures := failuresOf(sf.New("shop", sf.Func("careless", Careless{}, sf.Web[Order]{})), func(*sftest.Kit) {})
	wantFailure(t, failures, "traps_test.go:")
	wantFailure(t, failures, "write return before it")
}

type Claim struct{}

func (*Claim) Run(*workflow.Context, Order) error { return nil }

type Counter struct {
	Claims sf.TimerTo[Claim, Order] `timer:"claims"`
}

func (c *Counter) Take(ctx *sf.Context, o Order) error {
	c.Claims.After(ctx, ctx.ID(), time.Hour, o)
	return nil
}

// The timer keeps the start of the new code until the old code serves it.
func TestAnOlderServerDoesNotTakeTheStartOfANewerFunction(t *testing.T) {
	version := func(n int) *sf.App {
		return sf.New("shop", sf.Func("counter", Counter{}, sf.Web[Order]{}), workflow.Func("claim", Claim{}, workflow.Version(n)))
	}
	for served, says := range map[int]string{1: "the sender of its start knows version 2", 2: ""} {
		wantFailure(t, failuresOf(version(2), func(k *sftest.Kit) {
			k.Post("counter", "ada", Order{})
			k.Deploy(version(served))
			k.Advance(time.Hour)
		}), says)
	}
}
