package invoker

import (
	"crypto/tls"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/keystore"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
)

// serveTLS starts an echo server with a certificate of one authority that takes clients of the other.
func serveTLS(t *testing.T, server, client *certs.Authority, clients tls.ClientAuthType) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	s.TLS = &tls.Config{Certificates: server.Issue(t, certs.Request{Name: "server"}).TLS(), ClientCAs: client.Pool(), ClientAuth: clients}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

func TestTLS(t *testing.T) {
	server, client, stranger := certs.NewAuthority(t), certs.NewAuthority(t), certs.NewAuthority(t)
	dir := t.TempDir()
	// All key files in testdata hold this key, each in another format.
	request := certs.Request{Name: "client", Key: certs.ReadKey(t, "testdata/key.pem")}
	serverCA, strangerCA := server.File, stranger.File
	own, foreign := client.Issue(t, request).CertFile, stranger.Issue(t, request).CertFile
	absolute, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	password, withLineFeed := certs.WriteFile(t, []byte("secret")), certs.WriteFile(t, []byte("secret\n"))
	if err := errors.Join(os.Link(serverCA, filepath.Join(dir, "ca.pem")), os.Link(own, filepath.Join(dir, "own.pem"))); err != nil {
		t.Fatal(err)
	}
	mutual, serverOnly := serveTLS(t, server, client, tls.RequireAndVerifyClientCert), serveTLS(t, server, client, tls.NoClientCert)
	tests := []struct {
		name                      string
		server                    *httptest.Server
		trust, cert, key, passwod string
		works                     bool
	}{
		{"E19 mutual, paths", mutual, serverCA, own, "testdata/key.pem", "", true},
		{"E19 mutual, file: locations", mutual, "file:" + serverCA, "file://" + own, "file:" + absolute + "/key.pem", "", true},
		{"E19 mutual, classpath: beside the module", mutual, "classpath:ca.pem", "classpath:own.pem", "testdata/key.pem", "", true},
		{"E19 mutual, key with password", mutual, serverCA, own, "testdata/aes256-sha256.pem", password, true},
		{"E19 mutual, password file that ends its line", mutual, serverCA, own, "testdata/aes256-sha256.pem", withLineFeed, true},
		{"E20 server alone", serverOnly, serverCA, "", "", "", true},
		{"E21 client certificate of another authority", mutual, serverCA, foreign, "testdata/key.pem", "", false},
		{"E21 server not trusted", serverOnly, strangerCA, "", "", "", false},
		{"E21 server not trusted by the system", serverOnly, "", "", "", "", false},
		{"E21 no client certificate", mutual, serverCA, "", "", "", false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tr := async()
			tr.TrustCACerts, tr.ClientCert, tr.ClientKey, tr.ClientKeyPassword = tt.trust, tt.cert, tt.key, tt.passwod
			e := endpointAt(tt.server.URL, tr)
			e.File = filepath.Join(dir, "module.yaml")
			e.MaxAttempts = 1
			c, err := New(e, Shared{})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if tt.works {
				call(t, c, "request")
				call(t, c, "request")
				if p := (*c.targets.Load())[greeter].pool; p.open != 1 {
					t.Errorf("%d connections open, want 1 used twice", p.open)
				}
				return
			}
			// With TLS 1.3 the server's refusal of a client comes after the client's part of the handshake.
			fails(t, c, KindTLS, KindClosed)
		})
	}
	t.Run("a large request over TLS", func(t *testing.T) {
		tr := async()
		tr.TrustCACerts = serverCA
		c := newCaller(t, serverOnly.URL, tr)
		want := strings.Repeat("0123456789", 100_000)
		if got, err := c.Call(t.Context(), anybody, []byte(want), nil); err != nil || string(got) != want {
			t.Fatalf("%d bytes come back as %d, %v", len(want), len(got), err)
		}
	})
}

// The files were written by openssl pkcs8 -topk8 with the password "secret".
func TestEncryptedKeysAreOpened(t *testing.T) {
	plain, err := os.ReadFile("testdata/key.pem")
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct{ file, password, want string }{
		{"key", "", ""},
		{"aes256-sha256", "secret", ""},
		{"aes256-sha256", "secret\r\n", ""},
		{"aes128-sha1", "secret", ""},
		{"aes192-sha512", "secret", ""},
		{"des3", "secret", ""},
		{"aes256-sha256", "wrong", "wrong password"},
		{"aes256-sha256", "", "no password is given"},
		{"pbes1", "secret", "convert it with openssl"},
		{"scrypt", "secret", "convert it with openssl"},
		{"legacy", "secret", "convert it with openssl"},
	}
	for _, tt := range tests {
		t.Run(tt.file+" "+tt.want, func(t *testing.T) {
			text, err := os.ReadFile("testdata/" + tt.file + ".pem")
			if err != nil {
				t.Fatal(err)
			}
			var password []byte
			if tt.password != "" {
				password = []byte(tt.password)
			}
			got, err := keystore.PlainKey(text, password)
			if tt.want == "" && (err != nil || string(got) != string(plain)) {
				t.Fatalf("%s, %v", got, err)
			}
			if tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
				t.Fatalf("error %v, want one with %q", err, tt.want)
			}
		})
	}
}

func FuzzEncryptedKey(f *testing.F) {
	for _, name := range []string{"aes256-sha256", "des3", "scrypt", "pbes1"} {
		text, err := os.ReadFile("testdata/" + name + ".pem")
		if err != nil {
			f.Fatal(err)
		}
		block, _ := pem.Decode(text)
		f.Add(block.Bytes)
	}
	f.Fuzz(func(t *testing.T, der []byte) {
		if strings.Contains(string(der), "\x02\x03") || strings.Contains(string(der), "\x02\x04") {
			return // it may hold a number of rounds that takes seconds
		}
		_, _ = keystore.DecryptPKCS8(der, []byte("secret"))
	})
}

func TestLocationsAreRefusedByName(t *testing.T) {
	e := &module.Endpoint{Position: module.Position{File: "/etc/statefun/module.yaml"}}
	e.Transport.ClientCert = "classpath:certs/own.pem"
	_, err := ClientTLS(e)
	if err == nil || !strings.Contains(err.Error(), "read client_cert: open /etc/statefun/certs/own.pem") {
		t.Errorf("%v", err)
	}
}
