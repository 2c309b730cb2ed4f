package admin_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// tokenFile writes the worker's file with one token for each role; a token is called like its role.
func tokenFile(t *testing.T, roles ...string) string {
	t.Helper()
	var lines strings.Builder
	for _, role := range roles {
		hash := sha256.Sum256([]byte(role))
		fmt.Fprintf(&lines, "%s-user %s %s\n", role, role, hex.EncodeToString(hash[:]))
	}
	path := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(path, []byte(lines.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestATokenDecidesWhatIsShownAndDone(t *testing.T) {
	virtual.Test(t, testATokenDecidesWhatIsShownAndDone)
}

func testATokenDecidesWhatIsShownAndDone(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{Tokens: tokenFile(t, "view", "operate")})
	app.SetState(clitest.Cart("ada"), "name", values.String, clitest.Encoded(t, values.String, "Ada"))
	_, stderr := app.Run(clitest.ExitForbidden, "status")
	clitest.Has(t, stderr, "the worker wants a token: give it with --token-file FILE")
	_, stderr = app.Run(clitest.ExitForbidden, "status", "--token", "other")
	clitest.Has(t, stderr, "not in the worker's token file")
	out, _ := app.Run(clitest.ExitOK, "state", "get", "shop/cart/ada", "--token", "view")
	clitest.Has(t, out, "not shown")
	app.Run(clitest.ExitForbidden, "state", "get", "shop/cart/ada", "name", "--token", "view")
	if f := app.RunJSON(clitest.ExitForbidden, "state", "get", "shop/cart/ada", "name", "--token", "view"); f["exitCode"] != 4. {
		t.Errorf("a value that is not shown as JSON: %v", f)
	}
	_, stderr = app.Run(clitest.ExitForbidden, "pause", "shop/cart/ada", "--yes", "--token", "view")
	clitest.Has(t, stderr, "needs the role operate")
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("operate\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	app.Run(clitest.ExitOK, "pause", "shop/cart/ada", "--yes", "--token-file", file)
	_, stderr = app.Run(clitest.ExitUsage, "status", "--token", "view", "--token-file", file)
	clitest.Has(t, stderr, "give one of them")
	both := clitest.WithEnv("STATEFUN_TOKEN", "operate", "STATEFUN_TOKEN_FILE", file)
	_, stderr = clitest.Run(t, clitest.ExitUsage, []string{"status", "--admin", app.URL}, both)
	clitest.Has(t, stderr, "give one of them")
	for _, flag := range [][]string{{"--token", "view"}, {"--token-file", file}} { // it beats both variables
		clitest.Run(t, clitest.ExitOK, append([]string{"status", "--admin", app.URL}, flag...), both)
	}
}

func TestAFailureSaysWhatToDoAndIsOneDocument(t *testing.T) {
	virtual.Test(t, testAFailureSaysWhatToDoAndIsOneDocument)
}

func testAFailureSaysWhatToDoAndIsOneDocument(t *testing.T) {
	web := clitest.ServeHTTP(t, http.NotFoundHandler())
	elsewhere := clitest.ServeHTTP(t, http.RedirectHandler(web.URL+"/login", http.StatusFound))
	breaks := clitest.ServeHTTP(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	secure := memnet.NewUnstartedServer(http.NotFoundHandler())
	secure.Config.ErrorLog = log.New(io.Discard, "", 0) // the test makes handshakes fail
	secure.StartTLS()
	t.Cleanup(secure.Close)
	app := clitest.ServeApplication(t, access.Config{})
	for name, tt := range map[string]struct {
		code int
		args []string
		want string
	}{
		"no worker":              {clitest.ExitUnavailable, []string{"status", "--admin", fmt.Sprint("http://127.0.0.1:", memnet.FreePort())}, "is a worker running?"},
		"another program":        {clitest.ExitUnavailable, []string{"status", "--admin", web.URL}, "it is another program"},
		"a log-in page":          {clitest.ExitUnavailable, []string{"status", "--admin", elsewhere.URL}, "it sends on to " + web.URL + "/login"},
		"TLS without https":      {clitest.ExitUnavailable, []string{"status", "--admin", strings.TrimPrefix(secure.URL, "https://")}, "write https:// in --admin"},
		"unknown certificate":    {clitest.ExitUnavailable, []string{"retry", "shop/cart/ada", "--yes", "--admin", secure.URL}, "certificate"},
		"a read without an end":  {clitest.ExitUnavailable, []string{"status", "--admin", breaks.URL}, "EOF"},
		"a change of which ...":  {clitest.ExitUnknown, []string{"skip", "shop/cart/ada", "--yes", "--admin", breaks.URL}, "look at the address before you repeat it"},
		"not a URL":              {clitest.ExitUsage, []string{"status", "--admin", "ftp://x"}, "want a URL like http://127.0.0.1:9090"},
		"a password in the URL":  {clitest.ExitUsage, []string{"status", "--admin", "http://a:b@x"}, "--token-file"},
		"no address":             {clitest.ExitUsage, []string{"address", "ada", "--admin", app.URL}, "ada is no address: want NAMESPACE/NAME/ID"},
		"no argument":            {clitest.ExitUsage, []string{"address", "--admin", app.URL}, "NAMESPACE/NAME/ID is missing"},
		"neither name nor all":   {clitest.ExitUsage, []string{"retry", "--yes", "--admin", app.URL}, "name an address, or select some"},
		"address and filter":     {clitest.ExitUsage, []string{"retry", "a/b/c", "--prefix", "x", "--admin", app.URL}, "not both"},
		"unknown status":         {clitest.ExitUsage, []string{"addresses", "--status", "broken", "--admin", app.URL}, "--status: "},
		"a whole function":       {clitest.ExitUsage, []string{"pause", "shop/cart", "--admin", app.URL}, "all of a function: --function shop/cart"},
		"https without TLS":      {clitest.ExitUnavailable, []string{"status", "--admin", strings.Replace(web.URL, "http:", "https:", 1)}, "write http:// in --admin"},
		"unknown flag":           {clitest.ExitUsage, []string{"addresses", "--statsu", "x"}, "did you mean --status?"},
		"value that is negative": {clitest.ExitUsage, []string{"state", "set", "a/b/c", "d", "-1"}, "after --"},
		"group without command":  {clitest.ExitUsage, []string{"state", "git"}, "want state get, state set, state delete, state forget, state revert, state export or state import"},
	} {
		t.Log(name)
		out, stderr := clitest.Run(t, tt.code, append(tt.args, "--output", "json"))
		clitest.Has(t, stderr, tt.want)
		found := clitest.Document(t, out)
		if detail, _ := found["detail"].(string); !strings.Contains(detail, tt.want) || found["title"] == "" || found["exitCode"] != float64(tt.code) {
			t.Errorf("as JSON: %v", found)
		}
		if out, _ := clitest.Run(t, tt.code, tt.args); out != "" {
			t.Errorf("without --output json standard output has %q", out)
		}
	}
}

func TestCertificatesOfBothSidesAreChecked(t *testing.T) {
	virtual.Test(t, testCertificatesOfBothSidesAreChecked)
}

func testCertificatesOfBothSidesAreChecked(t *testing.T) {
	authority := certs.NewAuthority(t)
	pair := authority.Issue(t, certs.Request{Name: "worker-0"})
	serves := access.Config{ClientCA: authority.File, TLSCert: pair.CertFile, TLSKey: pair.KeyFile}
	server, err := admin.New(admin.Config{Addr: "127.0.0.1:0", Worker: controltest.New(1).Join("worker-0", 0), Access: serves, Listen: memnet.Listen})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	ctx, stop := context.WithCancel(t.Context())
	go func() { ended <- server.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	ann := authority.Issue(t, certs.Request{Name: "ann", Organization: "view"})
	workers := []string{"workers", "--admin", "https://" + server.Addr()}
	_, stderr := clitest.Run(t, clitest.ExitUnavailable, workers)
	clitest.Has(t, stderr, "certificate")
	_, stderr = clitest.Run(t, clitest.ExitForbidden, append(workers, "--ca-cert", authority.File))
	clitest.Has(t, stderr, "give it with --client-cert")
	clitest.Run(t, clitest.ExitOK, append(workers, "--ca-cert", authority.File, "--client-cert", ann.CertFile, "--client-key", ann.KeyFile))
	_, stderr = clitest.Run(t, clitest.ExitUsage, append(workers, "--client-cert", ann.CertFile))
	clitest.Has(t, stderr, "give both")
}
