package embedded_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestReloadSaysToRestartTheProgram(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o, log := withOverride(t, "tombstones: skip"), newLog()
		o.AdminAddr, o.Logger = "127.0.0.1:0", log.logger()
		app := greeterApp("greeter", o)
		start(t, app)
		awaitReady(t, app)
		response, err := memnet.HTTPClient().Post("http://"+log.attribute("admin")+"/api/v1/module", "application/json", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusPreconditionFailed || !strings.Contains(string(body), "restart the program") || strings.Contains(string(body), "ETag") {
			t.Errorf("%s: %s", response.Status, body)
		}
	})
}
