package keystore

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// sessions is how many TLS sessions are kept for shorter handshakes.
const sessions = 64

// ClientFiles name the PEM files of an HTTP client, by the keys of a module: whom the client trusts, and who it is itself. Each may be empty.
type ClientFiles struct {
	TrustCACerts, ClientCert, ClientKey, ClientKeyPassword string
	// Folder is that of the module's file.
	Folder string
}

// Load reads the files.
func (f ClientFiles) Load() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, ClientSessionCache: tls.NewLRUClientSessionCache(sessions)}
	if f.TrustCACerts != "" {
		text, err := f.read("trust_cacerts", f.TrustCACerts)
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("trust_cacerts %s: no certificate in it; it has to be PEM", f.TrustCACerts)
		}
	}
	if f.ClientCert != "" { // and so is its key, see module.Transport.Check
		own, err := f.certificate()
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{own}
	}
	return config, nil
}

func (f ClientFiles) certificate() (tls.Certificate, error) {
	chain, err := f.read("client_cert", f.ClientCert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := f.read("client_key", f.ClientKey)
	if err != nil {
		return tls.Certificate{}, err
	}
	var password []byte
	if f.ClientKeyPassword != "" {
		if password, err = f.read("client_key_password", f.ClientKeyPassword); err != nil {
			return tls.Certificate{}, err
		}
	}
	key, err = PlainKey(key, password)
	if errors.Is(err, ErrEncrypted) {
		return tls.Certificate{}, fmt.Errorf("client_key %s: %w: name the file with its password in client_key_password", f.ClientKey, err)
	} else if err != nil {
		return tls.Certificate{}, fmt.Errorf("client_key %s: %w", f.ClientKey, err)
	}
	own, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("client_cert %s with client_key %s: %w", f.ClientCert, f.ClientKey, err)
	}
	return own, nil
}

// read reads a file that a key of the module names: as a path, as file:… or as classpath:…
// What StateFun finds on its class path lies beside module.yaml, so that is where we look for it.
func (f ClientFiles) read(key, location string) ([]byte, error) {
	path := location
	if rest, ok := strings.CutPrefix(location, "classpath:"); ok {
		path = filepath.Join(f.Folder, filepath.FromSlash(rest))
	} else if rest, ok := strings.CutPrefix(location, "file:"); ok {
		path = filepath.FromSlash(rest)
		if strings.HasPrefix(rest, "//") {
			path = filepath.FromSlash(strings.TrimPrefix(rest, "//"))
		}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	return text, nil
}
