package lookback_test

import (
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/lookback"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

func TestTheStateAtATimeLeavesMapsOut(t *testing.T) {
	const leftOut = "orders= unknown (" + control.MapDoubt
	declared := mapstate.Type("int", "shop/Order")
	head := []control.StateValue{{Name: "orders", Value: control.Value{Type: declared, Bytes: []byte("0123")}}}
	before, after, hidden := controltest.MapCall(ada, minute(1)), controltest.MapCall(ada, minute(6)), controltest.MapCall(ada, minute(1))
	hidden.Omit(0)
	for name, c := range map[string]struct {
		calls calls
		q     lookback.StateQuery
		want  string
	}{
		"between two calls":    {calls{before, after}, lookback.StateQuery{Today: head}, leftOut},
		"gone today":           {calls{before}, lookback.StateQuery{}, leftOut},
		"hidden":               {calls{hidden}, lookback.StateQuery{}, leftOut},
		"added later":          {calls{call(1), after}, lookback.StateQuery{}, leftOut},
		"never called":         {calls{other(1)}, lookback.StateQuery{Today: head}, leftOut},
		"only declared":        {calls{other(1)}, lookback.StateQuery{Declared: []protocol.StateSpec{{Name: "orders", Type: declared}}}, leftOut},
		"a plain state before": {calls{call(1, "orders=>1"), call(6, "orders=1>")}, lookback.StateQuery{Today: head}, "orders=1 last-call"},
	} {
		r := controltest.NewRecorded(1, "shop")
		commit(r, c.calls...)
		c.q.Address, c.q.At, c.q.Search = ada, minute(5), time.Hour
		past, err := lookback.StateAt(t.Context(), r, c.q)
		if err != nil || !strings.HasPrefix(shown(past), c.want) || past[0].Map != (c.want == leftOut) {
			t.Errorf("%s: %s: %v", name, shown(past), err)
		}
	}
}
