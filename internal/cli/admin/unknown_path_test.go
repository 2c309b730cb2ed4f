package admin_test

import (
	"log/slog"
	"net/http"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// With the exit code for "nothing to delete", a script would take a customer for erased.
func TestAPathThatAWorkerLacksIsAFailure(t *testing.T) {
	virtual.Test(t, testAPathThatAWorkerLacksIsAFailure)
}

func testAPathThatAWorkerLacksIsAFailure(t *testing.T) {
	logger := slog.New(slog.DiscardHandler)
	guard, err := access.New(access.Config{}, logger)
	if err != nil {
		t.Fatal(err)
	}
	api, err := adminapi.New(adminapi.Config{Worker: controltest.New(1).Join("worker-0", 0), Access: guard, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	withoutThePath := clitest.ServeHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path, r.URL.RawPath = adminapi.Prefix+"/unknown", ""
		api.ServeHTTP(w, r)
	}))
	forget := []string{"state", "forget", "shop/cart/ada", "--yes", "--admin"}
	clitest.Run(t, clitest.ExitNotFound, append(forget, clitest.ServeHTTP(t, api).URL))
	_, text := clitest.Run(t, clitest.ExitFailure, append(forget, withoutThePath.URL))
	clitest.Has(t, text, "a worker does not know this request")
}
