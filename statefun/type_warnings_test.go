package statefun_test

import (
	"fmt"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// typeRuns gives each run of the test new type names, because a process checks each type once.
var typeRuns int

func TestAWrongTypeOfMessagesIsNamedAtTheStart(t *testing.T) {
	type (
		payment struct{ Cents int }
		refund  struct{ Cents int }
		view    struct{ Cents int }
	)
	typeRuns++
	name, log := statefun.TypeName(fmt.Sprint("t/Payment", typeRuns)), newTestLog(t)
	statefun.JSON[payment](name)
	statefun.JSON[*payment](name)
	statefun.JSON[refund](name)
	func() { statefun.JSON[view](name) }() // It stands for another package.
	statefun.Text("Order")
	f := statefun.Function{Type: "t/f", Invoke: func(*statefun.Context, statefun.Message) error {
		statefun.Text("Late")
		return nil
	}}
	h := statefuntest.New(log, f)
	mustContain(t, log.text, "both have the type name", "statefun_test.payment and statefun_test.refund", `"Order" is not of the form namespace/name`)
	for range 3 {
		h.Send(f.Type.At("a"), statefun.Bool.Of(true))
	}
	mustContain(t, log.text, `"Late" is not of the form`)
}
