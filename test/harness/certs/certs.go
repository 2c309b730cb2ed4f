// Package certs makes certificate authorities and TLS certificates for tests.
package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Authority is a certificate authority. All authorities have the same name, so a client also presents its certificate to a server that
// trusts another authority, and the server has to refuse the certificate by its signature.
type Authority struct {
	// Cert is the authority's self-signed certificate.
	Cert *x509.Certificate
	// File is the path of Cert in PEM.
	File string

	key *ecdsa.PrivateKey
}

// Request describes a certificate. All fields are optional.
type Request struct {
	// Name and Organization form the subject. The admin API takes the organization as the caller's role.
	Name, Organization string
	// Hosts are the DNS names and IP addresses for which the certificate is valid. The default is 127.0.0.1.
	Hosts []string
	// Key is the key to certify. The default is a new key.
	Key *ecdsa.PrivateKey
}

// Pair is a certificate with its private key. Both servers and clients may present the certificate.
type Pair struct {
	Cert *x509.Certificate
	Key  *ecdsa.PrivateKey
	// CertFile and KeyFile are the paths of Cert and Key in PEM.
	CertFile, KeyFile string
}

// NewAuthority makes an authority whose files are removed when the test ends.
func NewAuthority(t testing.TB) *Authority {
	t.Helper()
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "authority"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	key := newKey(t)
	cert := sign(t, template, key, template, key)
	return &Authority{Cert: cert, File: WriteFile(t, CertPEM(cert)), key: key}
}

// Issue makes a certificate that the authority has signed.
func (a *Authority) Issue(t testing.TB, r Request) Pair {
	t.Helper()
	template := &x509.Certificate{Subject: pkix.Name{CommonName: r.Name}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	if r.Organization != "" {
		template.Subject.Organization = []string{r.Organization}
	}
	if r.Hosts == nil {
		r.Hosts = []string{"127.0.0.1"}
	}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	if r.Key == nil {
		r.Key = newKey(t)
	}
	cert := sign(t, template, r.Key, a.Cert, a.key)
	return Pair{Cert: cert, Key: r.Key, CertFile: WriteFile(t, CertPEM(cert)), KeyFile: WriteFile(t, KeyPEM(t, r.Key))}
}

// Pool returns a pool that trusts only this authority.
func (a *Authority) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.Cert)
	return pool
}

// TLS returns the pair as a value for tls.Config.Certificates.
func (p Pair) TLS() []tls.Certificate {
	return []tls.Certificate{{Certificate: [][]byte{p.Cert.Raw}, PrivateKey: p.Key}}
}

// CertPEM encodes a certificate as PEM.
func CertPEM(cert *x509.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})
}

// KeyPEM encodes a private key as PKCS #8 in PEM, without a password.
func KeyPEM(t testing.TB, key crypto.PrivateKey) []byte {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

// ReadKey reads an ECDSA key from a file in the format of KeyPEM.
func ReadKey(t testing.TB, path string) *ecdsa.PrivateKey {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(text)
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return key.(*ecdsa.PrivateKey)
}

// WriteFile writes text, such as PEM, to a new file that is removed when the test ends, and returns the path.
func WriteFile(t testing.TB, text []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.pem")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func sign(t testing.TB, template *x509.Certificate, key *ecdsa.PrivateKey, issuer *x509.Certificate, issuerKey *ecdsa.PrivateKey) *x509.Certificate {
	t.Helper()
	// The validity begins before the year 2000, in which the virtual clock starts.
	template.NotBefore, template.NotAfter = time.Unix(0, 0), time.Now().Add(24*time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, template, issuer, key.Public(), issuerKey)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}
