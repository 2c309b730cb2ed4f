package invoker

import (
	"crypto/tls"
	"path/filepath"

	"github.com/statefun-kafka/statefun-kafka/internal/keystore"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// ClientTLS reads the certificates that an endpoint names: whom it trusts, and who it is itself.
func ClientTLS(e *module.Endpoint) (*tls.Config, error) {
	t := e.Transport
	return keystore.ClientFiles{
		TrustCACerts: t.TrustCACerts, ClientCert: t.ClientCert, ClientKey: t.ClientKey, ClientKeyPassword: t.ClientKeyPassword, Folder: filepath.Dir(e.File),
	}.Load()
}
