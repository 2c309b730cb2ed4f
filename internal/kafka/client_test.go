package kafka

import (
	"crypto/tls"
	"encoding/pem"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// ping opens a client by the properties and asks the broker something.
func ping(t *testing.T, brokers []string, list []module.Property) error {
	t.Helper()
	s, err := NewSettings(brokers, list)
	if err != nil {
		return err
	}
	return pingBy(t, s)
}

// oneAttempt lets a client ask once, and wait for the answer as long as a test does.
var oneAttempt = []kgo.Opt{kgo.RequestRetries(0), kgo.DialTimeout(wait.Patience), kgo.RequestTimeoutOverhead(wait.Patience)}

func TestLogins(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "alice", "hush"),
		kfake.Superuser("SCRAM-SHA-256", "alice", "hush"), kfake.Superuser("SCRAM-SHA-512", "alice", "hush"))
	defer cluster.Close()
	const scramLogin = `org.apache.kafka.common.security.scram.ScramLoginModule required username="alice" password="hush";`
	for mechanism, login := range map[string]string{"PLAIN": plainLogin, "SCRAM-SHA-256": scramLogin, "SCRAM-SHA-512": scramLogin} {
		t.Run(mechanism, func(t *testing.T) {
			with := func(login string) []module.Property {
				return props("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", mechanism, "sasl.jaas.config", login)
			}
			if err := ping(t, cluster.ListenAddrs(), with(login)); err != nil {
				t.Errorf("refused: %v", err)
			}
			err := ping(t, cluster.ListenAddrs(), with(strings.Replace(login, "hush", "wrong-password", 1)))
			if err == nil || strings.Contains(err.Error(), "wrong-password") {
				t.Errorf("a wrong password: %v", err)
			}
		})
	}
}

func TestCertificates(t *testing.T) {
	ca, other := certs.NewAuthority(t), certs.NewAuthority(t)
	client := func(issuer *certs.Authority) (chain, key []byte) {
		pair := issuer.Issue(t, certs.Request{Name: "client"})
		return certs.CertPEM(pair.Cert), certs.KeyPEM(t, pair.Key)
	}
	cluster := func(host string, clients bool) *kfake.Cluster {
		config := &tls.Config{Certificates: ca.Issue(t, certs.Request{Name: "broker", Hosts: []string{host}}).TLS()}
		if clients {
			config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, ca.Pool()
		}
		c := kfake.MustCluster(kfake.NumBrokers(1), kfake.TLS(config))
		t.Cleanup(c.Close)
		return c
	}
	plain, named, mutual := cluster("127.0.0.1", false), cluster("elsewhere", false), cluster("127.0.0.1", true)
	chain, key := client(ca)
	foreignChain, foreignKey := client(other)
	file := func(parts ...[]byte) string { return certs.WriteFile(t, slices.Concat(parts...)) }
	trust := []string{"security.protocol", "ssl", "ssl.truststore.type", "PEM", "ssl.truststore.location", ca.File}
	for name, c := range map[string]struct {
		cluster *kfake.Cluster
		more    []string
		ok      bool
	}{
		"a trusted broker":                        {plain, nil, true},
		"a broker of another name":                {named, nil, false},
		"another name, names are not compared":    {named, []string{"ssl.endpoint.identification.algorithm", ""}, true},
		"an untrusted broker":                     {plain, []string{"ssl.truststore.location", other.File}, false},
		"untrusted, names are not compared":       {plain, []string{"ssl.truststore.location", other.File, "ssl.endpoint.identification.algorithm", ""}, false},
		"no client certificate where one must be": {mutual, nil, false},
		"a client certificate in one file":        {mutual, []string{"ssl.keystore.location", file(key, chain)}, true},
		"a client certificate as text":            {mutual, []string{"ssl.keystore.type", "PEM", "ssl.keystore.certificate.chain", string(chain), "ssl.keystore.key", string(key)}, true},
		"a client certificate of somebody else":   {mutual, []string{"ssl.keystore.location", file(foreignKey, foreignChain)}, false},
		"TLS 1.2 alone":                           {plain, []string{"ssl.enabled.protocols", "TLSv1.2"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			err := ping(t, c.cluster.ListenAddrs(), props(append(trust[:len(trust):len(trust)], c.more...)...))
			if (err == nil) != c.ok {
				t.Errorf("error %v", err)
			}
		})
	}
}

func TestAnEncryptedKeyIsRefusedWithoutItsPassword(t *testing.T) {
	encrypted := string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("x")}))
	_, err := NewSettings([]string{"b:1"}, props("security.protocol", "SSL", "ssl.keystore.certificate.chain", "x", "ssl.keystore.key", encrypted))
	want := "m.yaml:3: property ssl.keystore.key: it does not open without a password: give ssl.key.password"
	if got := problemLines(err); got != want {
		t.Errorf("got %q", got)
	}
}
