package workflow_test

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

type Visitor struct {
	Last workflow.Step[*timestamppb.Timestamp, *timestamppb.Timestamp] `step:"last"`
}

func (v *Visitor) Run(ctx *workflow.Context, _ Go) (bool, error) {
	last, err := v.Last.Run(ctx, nil)
	return last == nil, err
}

func TestAStepTakesAndGivesANilProtobufMessage(t *testing.T) {
	echo := workflow.Do(func(_ context.Context, at *timestamppb.Timestamp) (*timestamppb.Timestamp, error) { return at, nil })
	k := sftest.New(t, sf.New("lab", workflow.Func("visitor", Visitor{echo}, workflow.Web())))
	k.Post("visitor", "a", Go{})
	isNil, err := sftest.Result[bool](k, "visitor", "a")
	equal(t, []any{isNil, err}, []any{true, nil})
}

// Shown has only a writer, so it cannot be read back.
type Shown int

func (s Shown) MarshalJSON() ([]byte, error) {
	return strconv.AppendQuote(nil, strconv.Itoa(int(s))+" EUR"), nil
}

type Quoter struct {
	Price workflow.Step[string, Shown] `step:"price"`
}

func (q *Quoter) Run(ctx *workflow.Context, g Go) ([]Shown, error) {
	if g.Text == "" {
		return []Shown{5}, nil
	}
	price, err := q.Price.Run(ctx, g.Text)
	return []Shown{price}, err
}

func TestTheResultOfAStepMustReadBackAndThatOfARunNeedNot(t *testing.T) {
	price := workflow.Do(func(context.Context, string) (Shown, error) { return 5, nil })
	k := sftest.New(t, sf.New("lab", workflow.Func("quoter", Quoter{price}, workflow.Web())))
	equal(t, string(k.Post("quoter", "a", Go{}).Body), `["5 EUR"]`)
	k.Post("quoter", "b", Go{"tea"})
	if s := k.Status("quoter", "b"); s.State != "failed" || !strings.Contains(s.Reason, "Shown the method UnmarshalJSON") {
		t.Errorf("the run is %+v", s)
	}
}
