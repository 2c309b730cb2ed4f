package check_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestRehearseSendsAToken(t *testing.T) { virtual.Test(t, testRehearseSendsAToken) }

func testRehearseSendsAToken(t *testing.T) {
	server, folder := echoServer(t), t.TempDir()
	function := server.Config.Handler
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer right" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		function.ServeHTTP(w, r)
	})
	server.Start()
	with := func(token string) string {
		file := filepath.Join(folder, "token"+token)
		if err := os.WriteFile(file, []byte(token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return " --function-token-file " + file
	}
	for _, c := range []struct {
		code       int
		args, want string
	}{
		{clitest.ExitOK, with("right"), `"equal": 1`},
		{clitest.ExitUnavailable, "", "give its token with --function-token-file"},
		{clitest.ExitUnavailable, with("wrong"), "put a valid token into"},
		{clitest.ExitUsage, with(""), "has no token"},
	} {
		args := strings.Fields("rehearse --calls - --pause 0s -o json --url " + server.URL + c.args)
		out, _ := clitest.Run(t, c.code, args, clitest.WithInput(savedCalls(t, clitest.EchoCall("ada", "a", "a", 0))))
		clitest.Has(t, out, c.want)
	}
}
