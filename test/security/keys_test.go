package security

import (
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
)

// keys are the files of one test run: an authority, the broker's key and a client's.
type keys struct {
	folder    string
	authority *certs.Authority
}

// The passwords of the stores; none of them may appear in what the worker says.
const (
	trustStoreSecret = "secret-of-the-trust-store"
	keyStoreSecret   = "secret-of-the-key-store"
	keySecret        = "secret-of-the-key-itself"
)

func (k *keys) write(t *testing.T, name string, data []byte) string {
	t.Helper()
	path := filepath.Join(k.folder, name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// store writes a PKCS #12 key store.
func (k *keys) store(t *testing.T, name string, pair certs.Pair, password string) string {
	t.Helper()
	data, err := pkcs12.Modern.Encode(pair.Key, pair.Cert, []*x509.Certificate{k.authority.Cert}, password)
	if err != nil {
		t.Fatal(err)
	}
	return k.write(t, name, data)
}

// trust writes a PKCS #12 trust store of the authority.
func (k *keys) trust(t *testing.T, name string) string {
	t.Helper()
	data, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{k.authority.Cert}, trustStoreSecret)
	if err != nil {
		t.Fatal(err)
	}
	return k.write(t, name, data)
}

// javaStore turns a PKCS #12 store into one of Java's own form, as keytool does it.
func (k *keys) javaStore(t *testing.T, from, password string, more ...string) string {
	t.Helper()
	path := from + ".jks"
	run(t, "keytool", append([]string{"-importkeystore", "-noprompt", "-srckeystore", from, "-srcstoretype", "PKCS12", "-srcstorepass", password,
		"-destkeystore", path, "-deststoretype", "JKS", "-deststorepass", password}, more...)...)
	return path
}

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

// aliasOf finds the name that Java gives to the key of a PKCS #12 store.
func aliasOf(t *testing.T, store string) string {
	t.Helper()
	out, err := exec.Command("keytool", "-list", "-keystore", store, "-storepass", keyStoreSecret).CombinedOutput()
	if err != nil {
		t.Fatalf("keytool: %v\n%s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		if strings.Contains(line, "PrivateKeyEntry") {
			alias, _, _ := strings.Cut(line, ",")
			return alias
		}
	}
	t.Fatalf("no key in %s:\n%s", store, out)
	return ""
}
