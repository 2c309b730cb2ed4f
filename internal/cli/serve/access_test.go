package serve_test

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const readByWeb = `---
kind: statefun-kafka.v1/http-ingress
spec:
  listen: 127.0.0.1:0
  functions: [{function: greeter/person, read: [seen]}]
`

// runWithoutTokens starts a worker of a user with this home folder, and returns the URL of its admin address.
func runWithoutTokens(t *testing.T, home string, flags ...string) string {
	t.Helper()
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1}, broker.Topic{Name: "greetings", Partitions: 1})
	path := clitest.WriteModule(t, clitest.GreeterAt(clitest.ServeGreeter(t).URL)+readByWeb, addr)
	args := []string{"run", "-m", path, "--state-dir", filepath.Join(t.TempDir(), "state"), "--admin-addr", "127.0.0.1:0", "--log-format", "text"}
	c := clitest.Start(t, append(args, flags...), clitest.WithEnv("HOME", home))
	admin := c.Err.Await(t, clitest.AdminPattern)
	clitest.AwaitReady(t, c, admin)
	return "http://" + admin
}

func expectStatus(t *testing.T, want map[string]int) {
	t.Helper()
	for url, status := range want {
		if got, body := clitest.Get(t, url); got != status {
			t.Errorf("%s is answered with status %d, want %d: %s", url, got, status, body)
		}
	}
}

// A request without a token is what a proxy with default settings sends for a stranger.
func TestOnlyTheWorkersUserGetsInByDefault(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		home := t.TempDir()
		admin := runWithoutTokens(t, home)
		web := admin + "/http/greeter/person/ada"
		expectStatus(t, map[string]int{
			admin + "/api/v1/functions": http.StatusUnauthorized, web: http.StatusUnauthorized, web + "?access_token=guess": http.StatusUnauthorized,
			admin + "/healthz": http.StatusOK, admin + "/metrics": http.StatusOK,
		})
		_, refusal := clitest.Run(t, clitest.ExitForbidden, []string{"workers", "--admin", admin}, clitest.WithEnv("HOME", t.TempDir()))
		clitest.Has(t, refusal, "run this command as its user")

		file := filepath.Join(home, ".cache", "statefun-kafka", "token")
		if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
			t.Fatalf("the file of the token is %v: %v", info, err)
		}
		var console struct{ Link, Token string }
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"console", "--admin", admin, "--output", "json"}, clitest.WithEnv("HOME", home))
		if err := json.Unmarshal([]byte(out), &console); err != nil || console.Link != admin+"/login#token="+console.Token {
			t.Fatalf("console prints %s: %v", out, err)
		}
		web += "?access_token=" + console.Token
		expectStatus(t, map[string]int{web: http.StatusNotFound}) // Ada has no state yet.

		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		expectStatus(t, map[string]int{web: http.StatusUnauthorized})
		clitest.Run(t, clitest.ExitOK, []string{"workers", "--admin", admin}, clitest.WithEnv("HOME", home))
	})
}

func TestAnOpenIngressLeavesTheAdminAPIClosed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		admin := runWithoutTokens(t, t.TempDir(), "--web-open")
		expectStatus(t, map[string]int{admin + "/api/v1/functions": http.StatusUnauthorized, admin + "/http/greeter/person/ada": http.StatusNotFound})
	})
}

func TestAWorkerThatCannotMakeATokenRunsAndLetsNobodyIn(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		admin := runWithoutTokens(t, "")
		expectStatus(t, map[string]int{admin + "/api/v1/functions": http.StatusForbidden, admin + "/http/greeter/person/ada": http.StatusForbidden})
	})
}
