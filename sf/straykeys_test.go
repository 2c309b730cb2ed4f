package sf_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

type Invoice struct {
	NetCents int64 `json:"net_cents"`
}

type Biller struct {
	Open   Invoice           `state:"open"`
	Last   sf.Lazy[*Invoice] `state:"last"`
	Remind sf.Timer[Invoice] `timer:"remind"`
}

func (b *Biller) Due(ctx *sf.Context, _ Invoice) error {
	_, err := b.Last.Get(ctx)
	return err
}

func TestARenamedJSONTagGetsOneWarning(t *testing.T) {
	const current, earlier = `{"net_cents":5}`, `{"cents":5}`
	for _, c := range []struct{ open, last, message, says string }{
		{current, `{}`, `{}`, ""},
		{current, current, `{"netCents":5}`, ""},
		{earlier, current, current, `of="the state open" error="json: unknown field \"cents\""`},
		{current, earlier, current, `of="the state last" error="json: unknown field \"cents\""`},
		{current, current, earlier, `of="a message t/Invoice" error="json: unknown field \"cents\""`},
	} {
		functions, _, err := sf.New("t", sf.Func("f", Biller{})).Functions(t.Context())
		equal(t, err, nil)
		to := statefun.TypeName("t/f").At("1")
		h := statefuntest.New(t, append(functions, statefun.Function{Type: "t/earlier", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
			ctx.Send(to, statefun.Encoded("t/Invoice", []byte(c.message)))
			return nil
		}})...)
		var log strings.Builder
		statefuntest.Watch(h, statefuntest.Watcher{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		statefuntest.SetState(h, to, statefun.ValueOf("open", statefun.Text("t/json")), c.open)
		statefuntest.SetState(h, to, statefun.ValueOf("last", statefun.Text("t/json")), c.last)
		for range 3 {
			h.Send(statefun.TypeName("t/earlier").At("1"), statefun.String.Of(""))
		}
		if got := log.String(); strings.Count(got, "stored JSON has a key") != min(len(c.says), 1) || !strings.Contains(got, c.says) {
			t.Errorf("%+v: the log is %q", c, got)
		}
	}
}
