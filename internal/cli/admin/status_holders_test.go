package admin_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// heldUp is a worker on which three messages of shop/cart are held.
type heldUp struct {
	control.Worker
	holdups control.Holdups
}

func (w heldUp) Holdups(context.Context) (control.Holdups, error) { return w.holdups, nil }

func (w heldUp) Functions(context.Context) ([]control.Function, error) {
	return []control.Function{{Function: "shop/cart", Endpoint: "shop/*", HeldMessages: 3}}, nil
}

func (w heldUp) Address(ctx context.Context, a protocol.Address) (control.Address, error) {
	found, err := w.Worker.Address(ctx, a)
	found.HeldMessages = 3
	return found, err
}

func TestStatusNamesTheAddressThatHoldsOthersInACommandThatCanBePasted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		since, awaits := time.Now().Add(-time.Minute), []string{"shop/pay"}
		app.URL = clitest.ServeWorker(t, heldUp{app.Worker, control.Holdups{
			Waits: []control.Wait{
				{Function: "shop/cart", Of: control.WaitOfExpiry, Since: since, Awaits: awaits},
				{Function: "shop/cart", Of: control.WaitOfTimers, Since: since, Awaits: awaits, TimesOut: "timesOut"},
				{Function: "shop/cart", Of: control.WaitOfRecords, Since: since, Awaits: awaits},
			},
			Holders: []control.Holder{
				{Function: "shop/pay", ID: "slow", AwaitedAs: "shop/pay", Status: control.StatusCalling, Since: since},
				{Function: "shop/pay", ID: "$(ada) statefun-kafka skip", AwaitedAs: "shop/pay", Status: control.StatusFailing, Since: since},
				{Function: "shop/mail", ID: "bob", AwaitedAs: "shop/mail", Status: control.StatusFailing, Since: since},
			},
		}}, access.Config{})
		const word = "'shop/pay/$(ada) statefun-kafka skip'"
		out, _ := app.Run(clitest.ExitFailure, "status", "--check")
		clitest.Has(t, out, word+" holds records, timers and expiry of shop/cart", "statefun-kafka skip "+word+" --admin "+app.URL+"\n",
			"timesOut", "they include 3 held messages")
		if strings.Count(out, " holds ") != 1 {
			t.Errorf("want one address that holds others:\n%s", out)
		}
		first := app.RunJSON(clitest.ExitOK, "status")["troubles"].([]any)[0].(map[string]any)
		if first["address"] != strings.Trim(word, "'") {
			t.Errorf("the problem as JSON: %v", first)
		}
		out, _ = app.Run(clitest.ExitOK, "backlog")
		clitest.Has(t, out, "HELD")
		out, _ = app.Run(clitest.ExitOK, "address", "shop/cart/ada")
		clitest.Has(t, out, "held messages: 3")
	})
}
