package admin_test

import (
	"log/slog"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/version"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestStatusDoesNotTrustAWorkerOfASkippedRelease(t *testing.T) {
	virtual.Test(t, testStatusDoesNotTrustAWorkerOfASkippedRelease)
}

func testStatusDoesNotTrustAWorkerOfASkippedRelease(t *testing.T) {
	logger := slog.New(slog.DiscardHandler)
	guard, err := access.New(access.Config{}, logger)
	if err != nil {
		t.Fatal(err)
	}
	check := func(workerVersion string, want int) string {
		api, err := adminapi.New(adminapi.Config{Worker: controltest.New(1).Join("worker-0", 0), Version: workerVersion, Access: guard, Logger: logger})
		if err != nil {
			t.Fatal(err)
		}
		out, _ := clitest.Run(t, want, []string{"status", "--check", "--admin", clitest.ServeHTTP(t, api).URL})
		return out
	}
	clitest.Has(t, check("v"+version.Previous, clitest.ExitOK), "all is well")
	clitest.Has(t, check("v0.8.0", clitest.ExitFailure), "worker worker-0 is too old", "v0.8.0", "Stop all workers")
}
