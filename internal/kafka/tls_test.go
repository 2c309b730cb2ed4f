package kafka

import (
	"crypto/tls"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
)

// A certificate has ended and its file was replaced, as clusters do each few days: the settings that are in use go on with the new one.
func TestANewCertificateIsReadFromItsFile(t *testing.T) {
	ca, other := certs.NewAuthority(t), certs.NewAuthority(t)
	pair := func(issuer *certs.Authority) []byte {
		client := issuer.Issue(t, certs.Request{Name: "client"})
		return append(certs.CertPEM(client.Cert), certs.KeyPEM(t, client.Key)...)
	}
	broker := ca.Issue(t, certs.Request{Name: "broker"})
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.TLS(&tls.Config{Certificates: broker.TLS(), ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ca.Pool()}))
	defer cluster.Close()
	path := write(t, string(pair(other)))
	s, err := NewSettings(cluster.ListenAddrs(), props("security.protocol", "SSL", "ssl.truststore.certificates", string(certs.CertPEM(ca.Cert)), "ssl.keystore.location", path))
	if err != nil {
		t.Fatal(err)
	}
	if pingBy(t, s) == nil {
		t.Error("the certificate of somebody else is taken")
	}
	for i, content := range []struct {
		text  []byte
		taken bool
	}{{pair(ca), true}, {[]byte("half wri"), true}, {pair(other), false}} {
		if err := os.WriteFile(path, content.text, 0o600); err != nil {
			t.Fatal(err)
		}
		later := time.Now().Add(time.Duration(i+1) * time.Minute) // file systems may know seconds only
		if err := os.Chtimes(path, later, later); err != nil {
			t.Fatal(err)
		}
		if err := pingBy(t, s); (err == nil) != content.taken {
			t.Errorf("after change %d: %v", i+1, err)
		}
	}
}
