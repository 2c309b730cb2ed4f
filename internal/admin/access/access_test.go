package access_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
)

func line(name, role, token string) string {
	return fmt.Sprintf("%s %s %x\n", name, role, sha256.Sum256([]byte(token)))
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// with is a request with a token.
func with(token string) *http.Request {
	r := httptest.NewRequest("GET", "http://localhost/api/v1/functions", nil)
	r.Header.Set("Authorization", "Bearer "+token)
	return r
}

func TestTokensAreReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := writeFile(t, filepath.Join(t.TempDir(), "tokens"), "# people\n\n"+line("ada", "operate", "one"))
		var log strings.Builder
		g, err := access.New(access.Config{Tokens: path}, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		check := func(token, name string) {
			t.Helper()
			time.Sleep(2 * time.Second)
			c, err := g.Caller(with(token))
			if c.Name != name || (err == nil) != (name != "") || err != nil && !errors.Is(err, access.ErrUnknown) {
				t.Fatalf("token %s: %+v, %v, want %q", token, c, err, name)
			}
		}
		check("one", "ada")
		check("two", "")
		writeFile(t, path, line("bob", "view", "two"))
		check("one", "")
		check("two", "bob")
		writeFile(t, path, line("ada", "boss", "one"))
		check("two", "bob")
		check("two", "bob")
		if n := strings.Count(log.String(), "broken"); n != 1 || !strings.Contains(log.String(), "line 1") || !strings.Contains(log.String(), "boss") {
			t.Errorf("logged %d times: %s", n, log.String())
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		check("two", "bob")
		writeFile(t, path, line("ada", "admin", "one"))
		check("one", "ada")
	})
}

func TestBrokenTokenFiles(t *testing.T) {
	secret := "this-is-the-token-itself"
	for text, says := range map[string]string{
		"ada view\n":                                    "line 1: it has 2 words",
		"\nada root " + secret + "\n":                   `line 2: role "root": want view, read-payloads, operate, admin`,
		"ada view " + secret + "\n":                     "not a SHA-256",
		line("a", "view", "x") + line("b", "view", "x"): "b has the token of a",
	} {
		_, err := access.New(access.Config{Tokens: writeFile(t, filepath.Join(t.TempDir(), "tokens"), text)}, slog.New(slog.DiscardHandler))
		if err == nil || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), secret) {
			t.Errorf("%q: error %v, want %q", text, err, says)
		}
	}
	if _, err := access.New(access.Config{Tokens: "missing"}, slog.New(slog.DiscardHandler)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
}

func TestWithoutCredentialsOnlyThisMachineMayAsk(t *testing.T) {
	g, err := access.New(access.Config{}, slog.New(slog.DiscardHandler))
	if err != nil || !g.OnlyLocal() {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		peer, host string
		allowed    bool
	}{
		{"127.0.0.1:1", "localhost:9090", true}, {"127.0.0.1:1", "127.0.0.1", true}, {"[::1]:1", "[::1]:9090", true}, {"[::1]:1", "[::1]", true},
		{"[::ffff:127.0.0.1]:1", "LOCALHOST", true},
		{"10.0.0.1:1", "localhost:9090", false}, {"127.0.0.1:1", "example.com", false}, {"127.0.0.1:1", "localhost.example.com", false},
		{"127.0.0.1:1", "127.0.0.1.example.com:9090", false}, {"127.0.0.1:1", "", false}, {"", "localhost", false},
	} {
		r := httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr, r.Host = tt.peer, tt.host
		c, err := g.Caller(r)
		if (err == nil) != tt.allowed || err != nil && !errors.Is(err, access.ErrForbidden) || tt.allowed && c.Role != access.Admin {
			t.Errorf("%s to %q: %+v, %v", tt.peer, tt.host, c, err)
		}
	}
}

func TestFilesThatNeedEachOther(t *testing.T) {
	for _, c := range []access.Config{{TLSCert: "cert"}, {TLSKey: "key"}, {ClientCA: "ca"}} {
		if _, err := access.New(c, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), "--admin-tls-cert") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
