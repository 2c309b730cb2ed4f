package access_test

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
)

func guardOf(t *testing.T, c access.Config) *access.Guard {
	t.Helper()
	g, err := access.New(c, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// mutualTLS returns the settings of a worker or client that trusts the authority and presents a new certificate from it.
func mutualTLS(t *testing.T, ca *certs.Authority, name, organization string) access.Config {
	pair := ca.Issue(t, certs.Request{Name: name, Organization: organization})
	return access.Config{ClientCA: ca.File, TLSCert: pair.CertFile, TLSKey: pair.KeyFile}
}

// serveTLS answers with the caller's name and role.
func serveTLS(t *testing.T, g *access.Guard) string {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, err := g.Caller(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		_, _ = io.WriteString(w, c.Name+" "+c.Role.String())
	}))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
	server.Listener = tls.NewListener(server.Listener, g.ServerTLS())
	server.Start()
	t.Cleanup(server.Close)
	return "https://" + server.Listener.Addr().String()
}

func get(url string, c *tls.Config) (string, error) {
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: c, DisableKeepAlives: true}}
	resp, err := client.Get(url)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}

func TestACertificateTellsNameAndRole(t *testing.T) {
	ca, stranger := certs.NewAuthority(t), certs.NewAuthority(t)
	files := mutualTLS(t, ca, "worker-0", "admin")
	worker := guardOf(t, files)
	url := serveTLS(t, worker)
	for _, tt := range []struct{ name, organization, want string }{
		{"worker-1", "admin", "worker-1 admin"}, {"ada", "operate", "ada operate"}, {"bob", "Example Ltd", "names no role"},
	} {
		g := guardOf(t, mutualTLS(t, ca, tt.name, tt.organization))
		if got, err := get(url, g.ClientTLS()); err != nil || !strings.Contains(got, tt.want) {
			t.Errorf("%s of %s: %q, %v", tt.name, tt.organization, got, err)
		}
	}
	if got, err := get(url, &tls.Config{RootCAs: ca.Pool()}); err != nil || !strings.Contains(got, "client certificate") {
		t.Errorf("without a certificate: %q, %v", got, err)
	}
	g := guardOf(t, mutualTLS(t, stranger, "eve", "admin"))
	if got, err := get(url, g.ClientTLS()); err == nil {
		t.Errorf("a certificate of another authority: %q", got)
	}

	// A new certificate is in use without a restart, and an old one ends, also on a connection that stays open.
	staying := &http.Transport{TLSClientConfig: worker.ClientTLS()}
	defer staying.CloseIdleConnections()
	again := func() string {
		resp, err := (&http.Client{Transport: staying}).Get(url)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(body)
	}
	if got := again(); got != "worker-0 admin" {
		t.Error(got)
	}
	other := mutualTLS(t, stranger, "worker-0", "admin")
	for from, to := range map[string]string{other.TLSCert: files.TLSCert, other.TLSKey: files.TLSKey, other.ClientCA: files.ClientCA} {
		writeFile(t, to, string(read(t, from)))
	}
	time.Sleep(1100 * time.Millisecond) // files are looked at once a second
	if got, err := get(url, g.ClientTLS()); err != nil || got != "eve admin" {
		t.Errorf("after the files have changed: %q, %v", got, err)
	}
	if got := again(); !strings.Contains(got, "not valid any more") {
		t.Errorf("a certificate whose authority is gone: %q", got)
	}
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return text
}
