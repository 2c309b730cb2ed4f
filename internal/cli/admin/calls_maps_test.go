package admin_test

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestCallsShowEntriesAndAnEarlierStateLeavesThemOut(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		app.Called(controltest.MapCall(clitest.Cart("ada"), time.Now().Add(-time.Hour)), ordered(t, "ada", 50, 12))
		out, _ := app.Run(clitest.ExitOK, "calls", "shop/cart/ada")
		clitest.HasInOrder(t, out, "orders [7001 tea → coffee, 7004 deleted, 3 read]", "total 11 → 12")
		out, _ = app.Run(clitest.ExitOK, "state", "get", "shop/cart/ada", "--at", "55m")
		clitest.HasInOrder(t, out, "orders", "(a map)", "total", "11", "orders is left out: it is a map")
		_, said := app.Run(clitest.ExitConflict, "state", "get", "shop/cart/ada", "orders", "--at", "55m")
		clitest.HasInOrder(t, said, "is left out")
	})
}
