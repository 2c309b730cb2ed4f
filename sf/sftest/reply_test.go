package sftest_test

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
)

type reply = sf.Reply[string]

// A Desk does with each Reply what its test says.
type Desk struct {
	Do    func(*sf.Context, *Desk, reply) `state:"-"`
	One   reply                           `state:"one"`
	Queue []reply                         `state:"queue"`
	Lazy  sf.Lazy[reply]                  `state:"lazy"`
	ByKey sf.Map[string, reply]           `state:"byKey"`
}

func (d *Desk) Ask(ctx *sf.Context, _ Order, r reply) error {
	d.Do(ctx, d, r)
	return nil
}

func deskThat(do func(*sf.Context, *Desk, reply)) *sf.App {
	return sf.New("shop", sf.Func("desk", Desk{Do: do}, sf.Web[Order]{}, sf.In[Order]{Topic: "orders"}))
}

func TestAReplyThatIsNeitherSentNorStoredFailsTheTest(t *testing.T) {
	for name, do := range map[string]func(*sf.Context, *Desk, reply){
		"lost":            func(*sf.Context, *Desk, reply) {},
		"lost by Forget":  func(ctx *sf.Context, d *Desk, r reply) { d.One = r; ctx.Forget() },
		"sent":            func(ctx *sf.Context, _ *Desk, r reply) { r.Send(ctx, "") },
		"kept in a field": func(_ *sf.Context, d *Desk, r reply) { d.One = r },
		"kept in a slice": func(_ *sf.Context, d *Desk, r reply) { d.Queue = append(d.Queue, r) },
		"kept in a Lazy":  func(ctx *sf.Context, d *Desk, r reply) { d.Lazy.Set(ctx, r) },
		"kept in a Map":   func(ctx *sf.Context, d *Desk, r reply) { d.ByKey.Set(ctx, "a", r) },
	} {
		failures := failuresOf(deskThat(do), func(k *sftest.Kit) {
			k.Post("desk", "ada", Order{})
			k.Send("desk", "bob", Order{})
			k.Send("desk", "bob", Order{})
		})
		isLost, got := strings.HasPrefix(name, "lost"), strings.Join(failures, "\n")
		if isLost && !strings.Contains(got, "Desk.Ask has neither sent nor stored") || !isLost && got != "" {
			t.Errorf("%s: the failures are %q", name, failures)
		}
		if failures := failuresOf(deskThat(do), func(k *sftest.Kit) { k.Produce("orders", "ada", Order{}) }); len(failures) > 0 {
			t.Errorf("%s: a record has no caller, but the failures are %q", name, failures)
		}
	}
}

func TestCopiesOfAReplyAnswerOnce(t *testing.T) {
	k := sftest.New(t, deskThat(func(ctx *sf.Context, d *Desk, r reply) {
		copied := r
		d.One = r
		r.Send(ctx, "first")
		copied.Send(ctx, "second")
	}))
	k.Send("desk", "ada", Order{})
	sftest.Visit(k, "ada", func(ctx *sf.Context, d *Desk) error {
		d.One.Send(ctx, "third")
		return nil
	})
	if got := sftest.Sent[string](k, "sftest/program"); len(got) != 1 || got[0].Value != "first" {
		t.Errorf("the replies are %v", got)
	}
}
