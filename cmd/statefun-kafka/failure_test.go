package main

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

	"golang.org/x/sys/unix"

	"github.com/statefun-kafka/statefun-kafka/internal/admin"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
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

// closedPort is an address that stays without a server until the test ends: the port is taken, and nobody listens.
func closedPort(t *testing.T) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	bound, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", bound.(*unix.SockaddrInet4).Port)
}

func TestATokenDecidesWhatIsShownAndDone(t *testing.T) {
	virtual.Test(t, testATokenDecidesWhatIsShownAndDone)
}

func testATokenDecidesWhatIsShownAndDone(t *testing.T) {
	app := serveApplication(t, access.Config{Tokens: tokenFile(t, "view", "operate")})
	app.SetState(cart("ada"), "name", values.String, encoded(t, values.String, "Ada"))
	_, stderr := app.run(exitForbidden, "status")
	has(t, stderr, "the worker wants a token: give it with --token-file FILE")
	_, stderr = app.run(exitForbidden, "status", "--token", "other")
	has(t, stderr, "not in the worker's token file")
	out, _ := app.run(exitOK, "state", "get", "shop/cart/ada", "--token", "view")
	has(t, out, "not shown")
	app.run(exitForbidden, "state", "get", "shop/cart/ada", "name", "--token", "view")
	if f := app.runJSON(exitForbidden, "state", "get", "shop/cart/ada", "name", "--token", "view"); f["exitCode"] != 4. {
		t.Errorf("a value that is not shown as JSON: %v", f)
	}
	_, stderr = app.run(exitForbidden, "pause", "shop/cart/ada", "--yes", "--token", "view")
	has(t, stderr, "needs the role operate")
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("operate\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	app.run(exitOK, "pause", "shop/cart/ada", "--yes", "--token-file", file)
	_, stderr = app.run(exitUsage, "status", "--token", "view", "--token-file", file)
	has(t, stderr, "give one of them")
	both := withEnv("STATEFUN_TOKEN", "operate", "STATEFUN_TOKEN_FILE", file)
	_, stderr = run(t, exitUsage, []string{"status", "--admin", app.url}, both)
	has(t, stderr, "give one of them")
	for _, flag := range [][]string{{"--token", "view"}, {"--token-file", file}} { // it beats both variables
		run(t, exitOK, append([]string{"status", "--admin", app.url}, flag...), both)
	}
}

func TestAFailureSaysWhatToDoAndIsOneDocument(t *testing.T) {
	virtual.Test(t, testAFailureSaysWhatToDoAndIsOneDocument)
}

func testAFailureSaysWhatToDoAndIsOneDocument(t *testing.T) {
	web := serveHTTP(t, http.NotFoundHandler())
	elsewhere := serveHTTP(t, http.RedirectHandler(web.URL+"/login", http.StatusFound))
	breaks := serveHTTP(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	secure := memnet.NewUnstartedServer(http.NotFoundHandler())
	secure.Config.ErrorLog = log.New(io.Discard, "", 0) // the test makes handshakes fail
	secure.StartTLS()
	t.Cleanup(secure.Close)
	app := serveApplication(t, access.Config{})
	for name, tt := range map[string]struct {
		code int
		args []string
		want string
	}{
		"no worker":              {exitUnavailable, []string{"status", "--admin", fmt.Sprint("http://127.0.0.1:", memnet.FreePort())}, "is a worker running?"},
		"another program":        {exitUnavailable, []string{"status", "--admin", web.URL}, "it is another program"},
		"a log-in page":          {exitUnavailable, []string{"status", "--admin", elsewhere.URL}, "it sends on to " + web.URL + "/login"},
		"TLS without https":      {exitUnavailable, []string{"status", "--admin", strings.TrimPrefix(secure.URL, "https://")}, "write https:// in --admin"},
		"unknown certificate":    {exitUnavailable, []string{"retry", "shop/cart/ada", "--yes", "--admin", secure.URL}, "certificate"},
		"a read without an end":  {exitUnavailable, []string{"status", "--admin", breaks.URL}, "EOF"},
		"a change of which ...":  {exitUnknown, []string{"skip", "shop/cart/ada", "--yes", "--admin", breaks.URL}, "look at the address before you repeat it"},
		"not a URL":              {exitUsage, []string{"status", "--admin", "ftp://x"}, "want a URL like http://127.0.0.1:9090"},
		"a password in the URL":  {exitUsage, []string{"status", "--admin", "http://a:b@x"}, "--token-file"},
		"no address":             {exitUsage, []string{"address", "ada", "--admin", app.url}, "ada is no address: want NAMESPACE/NAME/ID"},
		"no argument":            {exitUsage, []string{"address", "--admin", app.url}, "NAMESPACE/NAME/ID is missing"},
		"neither name nor all":   {exitUsage, []string{"retry", "--yes", "--admin", app.url}, "name an address, or select some"},
		"address and filter":     {exitUsage, []string{"retry", "a/b/c", "--prefix", "x", "--admin", app.url}, "not both"},
		"unknown status":         {exitUsage, []string{"addresses", "--status", "broken", "--admin", app.url}, "--status: "},
		"a whole function":       {exitUsage, []string{"pause", "shop/cart", "--admin", app.url}, "all of a function: --function shop/cart"},
		"https without TLS":      {exitUnavailable, []string{"status", "--admin", strings.Replace(web.URL, "http:", "https:", 1)}, "write http:// in --admin"},
		"unknown flag":           {exitUsage, []string{"addresses", "--statsu", "x"}, "did you mean --status?"},
		"value that is negative": {exitUsage, []string{"state", "set", "a/b/c", "d", "-1"}, "after --"},
		"group without command":  {exitUsage, []string{"state", "git"}, "want state get, state set, state delete, state revert, state export or state import"},
	} {
		t.Log(name)
		out, stderr := run(t, tt.code, append(tt.args, "--output", "json"))
		has(t, stderr, tt.want)
		found := document(t, out)
		if detail, _ := found["detail"].(string); !strings.Contains(detail, tt.want) || found["title"] == "" || found["exitCode"] != float64(tt.code) {
			t.Errorf("as JSON: %v", found)
		}
		if out, _ := run(t, tt.code, tt.args); out != "" {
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
	_, stderr := run(t, exitUnavailable, workers)
	has(t, stderr, "certificate")
	_, stderr = run(t, exitForbidden, append(workers, "--ca-cert", authority.File))
	has(t, stderr, "give it with --client-cert")
	run(t, exitOK, append(workers, "--ca-cert", authority.File, "--client-cert", ann.CertFile, "--client-key", ann.KeyFile))
	_, stderr = run(t, exitUsage, append(workers, "--client-cert", ann.CertFile))
	has(t, stderr, "give both")
}
