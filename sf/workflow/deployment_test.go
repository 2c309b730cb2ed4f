package workflow_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// A Courier gets two values, and passes them on an hour later. Before that it may fill its journal.
type Courier[M any] struct {
	Filler int                        `state:"-"`
	Fetch  workflow.Step[string, M]   `step:"fetch"`
	Fill   workflow.Step[int, string] `step:"fill"`
	Pass   workflow.Action[[]M]       `step:"pass"`
}

func (c *Courier[M]) Run(ctx *workflow.Context, start M) error {
	fetched, _ := c.Fetch.Run(ctx, "")
	for i := range c.Filler {
		_, _ = c.Fill.Run(ctx, i)
	}
	_ = ctx.Sleep(time.Hour)
	if err := c.Pass.Run(ctx, []M{start, fetched}); err != nil {
		return err
	}
	return ctx.Sleep(time.Hour)
}

func courier[M any](filler int, fetched M, passed *[]string) *sf.App {
	return sf.New("lab", sf.Options{BacklogOrder: sf.ByArrival}, workflow.Func("courier", Courier[M]{
		Filler: filler,
		Fetch:  workflow.Do(func(context.Context, string) (M, error) { return fetched, nil }),
		Fill:   workflow.Do(func(context.Context, int) (string, error) { return strings.Repeat("x", 4000), nil }),
		Pass:   workflow.Act(func(_ context.Context, m []M) error { *passed = append(*passed, fmt.Sprint(m)); return nil }),
	}, sf.In[M]{Topic: "starts"}))
}

func TestARunStillFitsNewerCodeAfterOlderCodeHasPassedOnItsValues(t *testing.T) {
	t.Setenv("STATEFUN_REMOVED_KEYS", "tip,note")
	for name, c := range map[string]struct {
		filler         int
		start, fetched wide
	}{
		"a start":           {0, wide{Tip: 1}, wide{}},
		"a result":          {0, wide{}, wide{Tip: 2}},
		"a start in pages":  {3, wide{Tip: 1}, wide{}},
		"a result in pages": {3, wide{}, wide{Tip: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			var passed []string
			c.start.Cents, c.fetched.Cents = 5, 6
			k := sftest.New(t, courier(c.filler, c.fetched, &passed))
			k.Produce("starts", "a", c.start)
			k.Deploy(courier(c.filler, narrow{}, &passed))
			k.Advance(time.Hour)
			k.Deploy(courier(c.filler, c.fetched, &passed))
			k.Advance(time.Hour)
			equal(t, []any{k.Status("courier", "a").State, passed}, []any{"done", []string{"[{ 5} { 6}]"}})
		})
	}
}

// A Herald publishes its start again and again.
type Herald[M any] struct {
	Log workflow.Out[M] `topic:"log"`
}

func (h *Herald[M]) Run(ctx *workflow.Context, start M) error {
	for i := range 60 {
		if i >= 40 {
			_ = h.Log.Publish(ctx, start)
		}
		_ = ctx.Sleep(time.Second)
	}
	return nil
}

func heraldOf[M any](t *testing.T) statefun.Function {
	t.Helper()
	functions, closeAll, err := sf.New("lab", workflow.Func("herald", Herald[M]{}, sf.From[M]{})).Functions(t.Context())
	equal(t, err, nil)
	t.Cleanup(func() { _ = closeAll() })
	return functions[0]
}

// The kit has one process at a time. Here the newer one has the run in its cache when the older one joins.
func TestACachedRunLosesTheFieldsThatOlderCodeHasRemoved(t *testing.T) {
	t.Setenv("STATEFUN_REMOVED_KEYS", "tip,note")
	newer, older, calls := heraldOf[wide](t), heraldOf[narrow](t), 0
	front := newer
	front.Invoke = func(ctx *statefun.Context, m statefun.Message) error {
		calls++
		if calls > 30 && calls%2 == 0 {
			return older.Invoke(ctx, m)
		}
		return newer.Invoke(ctx, m)
	}
	h := statefuntest.New(t, front)
	h.Send(front.Type.At("a"), statefun.Encoded("lab/Payment", []byte(`{"order":"o-1","cents":5,"note":"new"}`)))
	h.Advance(time.Minute)
	records := h.Kafka("lab/kafka")
	equal(t, len(records), 20)
	for _, r := range records {
		equal(t, strings.Contains(string(r.Value), "new"), false)
	}
}
