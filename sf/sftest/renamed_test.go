package sftest_test

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
)

type (
	firstPurse struct {
		Total int64 `state:"total"`
	}
	renamedPurse struct {
		Total int64 `state:"cents"`
	}
	widerPurse struct {
		Total int64 `state:"total"`
		Fees  int64 `state:"fees"`
	}
	clearedPurse struct {
		Visits int64 `state:"visits"`
	}
	mapPurse struct {
		Totals sf.Map[string, int64] `state:"totals"`
	}
)

func (p *firstPurse) Add(_ *sf.Context, n int64) error   { p.Total += n; return nil }
func (p *renamedPurse) Add(_ *sf.Context, n int64) error { p.Total += n; return nil }
func (p *widerPurse) Add(_ *sf.Context, n int64) error   { p.Total += n; p.Fees++; return nil }
func (p *clearedPurse) Add(*sf.Context, int64) error     { p.Visits++; return nil }
func (p *mapPurse) Add(ctx *sf.Context, n int64) error   { p.Totals.Set(ctx, "a", n); return nil }
func (*clearedPurse) RemovedKeys() []string              { return []string{"total"} }

func purseOf[S any]() *sf.App {
	return sf.New("shop", sf.Func("purse", *new(S), sf.From[int64]{}))
}

func TestARenamedStateFailsTheCall(t *testing.T) {
	try := func(first *sf.App, later ...*sf.App) []string {
		return failuresOf(first, func(k *sftest.Kit) {
			k.Send("purse", "ada", int64(500))
			for _, next := range later {
				k.Deploy(next)
				k.Send("purse", "ada", int64(1))
			}
		})
	}
	wantFailure(t, try(purseOf[firstPurse](), purseOf[renamedPurse]()), `no field takes the stored state "total", and "cents"`)
	wantFailure(t, try(purseOf[mapPurse](), purseOf[renamedPurse]()), `no field takes the stored state "totals"`)
	wantFailure(t, try(purseOf[firstPurse](), purseOf[widerPurse](), purseOf[firstPurse]()), "")
	wantFailure(t, try(purseOf[firstPurse](), purseOf[clearedPurse](), purseOf[firstPurse]()), "")
	t.Setenv("STATEFUN_REMOVED_KEYS", "other,total")
	wantFailure(t, try(purseOf[firstPurse](), purseOf[renamedPurse]()), "")
}
