package admin_test

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestAnAddressIsForgottenOnlyWithYes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		app.SetState(clitest.Cart("ada"), "total", values.Int, clitest.Encoded(t, values.Int, "12"))
		app.Run(clitest.ExitUsage, "state", "forget", "shop/cart/ada")
		app.Run(clitest.ExitOK, "state", "forget", "shop/cart/ada", "--dry-run")
		app.Run(clitest.ExitOK, "state", "get", "shop/cart/ada", "total")
		app.Run(clitest.ExitOK, "state", "forget", "shop/cart/ada", "--yes")
		app.Run(clitest.ExitNotFound, "state", "get", "shop/cart/ada", "total")
		app.Run(clitest.ExitNotFound, "state", "forget", "shop/cart/ada", "--yes")
	})
}
