package access

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
)

// identity is a certificate with its key, as the worker shows it to clients and to other workers.
type identity struct {
	pair tls.Certificate
	pem  []byte // of the certificate and its chain
}

func parseIdentity(content ...[]byte) (identity, error) {
	pair, err := tls.X509KeyPair(content[0], content[1])
	return identity{pair, content[0]}, err
}

// authorities are certificates that others are checked against.
type authorities struct {
	pool *x509.CertPool
	pem  []byte
}

func parseAuthorities(content ...[]byte) (authorities, error) {
	a := authorities{x509.NewCertPool(), content[0]}
	if !a.pool.AppendCertsFromPEM(content[0]) {
		return a, errors.New("it has no certificate in PEM")
	}
	return a, nil
}

// ServerTLS is for the admin server; nil means that it speaks no TLS. A client needs no certificate if it has a token.
func (g *Guard) ServerTLS() *tls.Config {
	if g.identity == nil {
		return nil
	}
	current := func(*tls.ClientHelloInfo) (*tls.Config, error) {
		c := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{g.identity.Get().pair}, NextProtos: []string{"h2", "http/1.1"}}
		if g.clients != nil {
			c.ClientAuth, c.ClientCAs = tls.VerifyClientCertIfGiven, g.clients.Get().pool
			c.SessionTicketsDisabled = true // a client that comes back is checked against today's authorities
		}
		return c, nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: current}
}

// ClientTLS is for one connection to another worker. It is believed if an authority of the system or of the clients has signed
// its certificate, or if it has the same certificate as this worker.
func (g *Guard) ClientTLS() *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if g.identity == nil {
		return c
	}
	own := g.identity.Get()
	c.Certificates = []tls.Certificate{own.pair}
	var err error
	c.RootCAs, err = x509.SystemCertPool()
	if err != nil {
		c.RootCAs = x509.NewCertPool() // a container without authorities
	}
	c.RootCAs.AppendCertsFromPEM(own.pem)
	if g.clients != nil {
		c.RootCAs.AppendCertsFromPEM(g.clients.Get().pem)
	}
	return c
}

// certified is the caller that a certificate names, which others may follow that lead to an authority: its common name, with the role that
// one of its organizations is, as in Kubernetes. So there is no second list of users. The certificate was checked when the connection began,
// which may be long ago.
func (a authorities) certified(chain []*x509.Certificate) (Caller, error) {
	cert, between := chain[0], x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	if _, err := cert.Verify(x509.VerifyOptions{Roots: a.pool, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}); err != nil {
		return Caller{}, fmt.Errorf("%w: the %s is not valid any more: %w", ErrUnknown, ClientCertificate, err)
	}
	c := Caller{Name: cert.Subject.CommonName}
	for _, name := range cert.Subject.Organization {
		if role, err := ParseRole(name); err == nil {
			c.Role = max(c.Role, role)
		}
	}
	if c.Role == 0 {
		return c, fmt.Errorf("%w: the certificate of %q names no role; its organization must be view, read-payloads, operate or admin", ErrForbidden, c.Name)
	}
	return c, nil
}
