package kafka

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
)

func registryBy(t *testing.T, more ...string) *RegistryLogin {
	t.Helper()
	l, err := ForRegistry(&module.Registry{Properties: props(more...)})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// bothSources returns the token sources of a cluster and of a registry, whose endpoint is a function.
func bothSources(t *testing.T, endpoint http.HandlerFunc) []*tokenSource {
	l := registryBy(t, registryEndpoint, clouds.URL, registryClient, "alice", registrySecret, "hush")
	l.tokens.HTTP.Transport = inProcess(endpoint)
	return []*tokenSource{tokensFrom(t, endpoint, "sasl.jaas.config", tokenLogin), l.tokens}
}

func TestATokenServerThatWantsTheSecretInTheBodyGetsIt(t *testing.T) {
	for _, s := range bothSources(t, func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("client_secret") != "hush" {
			w.WriteHeader(http.StatusUnprocessableEntity)
		}
		fmt.Fprint(w, `{"access_token": "t"}`)
	}) {
		if _, err := s.auth(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

func TestNoLoginAsksATokenServerDuringItsPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		for _, s := range bothSources(t, func(w http.ResponseWriter, _ *http.Request) {
			asked++
			if asked == 1 {
				w.Header().Set("Retry-After", "60")
				w.WriteHeader(http.StatusTooManyRequests)
			}
			fmt.Fprint(w, `{"access_token": "t"}`)
		}) {
			asked = 0
			began := time.Now()
			for _, err := s.auth(t.Context()); err != nil; _, err = s.auth(t.Context()) {
				if !strings.Contains(err.Error(), "wants no request until") || time.Since(began) > time.Minute {
					t.Fatal(err)
				}
				<-time.After(time.Second)
			}
			if asked != 2 || time.Since(began) != time.Minute {
				t.Errorf("%d requests in %s", asked, time.Since(began))
			}
		}
	})
}

func TestARegistryKeepsATokenWithoutAnEndAndANewConnectionToABrokerDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		sources := bothSources(t, func(w http.ResponseWriter, _ *http.Request) {
			asked++
			fmt.Fprintf(w, `{"access_token": "%d"}`, asked)
		})
		for i, want := range []string{"123", "445"} {
			got := ""
			for _, refused := range []bool{false, false, true} {
				sources[i].refused.Store(refused)
				auth, _ := sources[i].auth(t.Context())
				got += auth.Token
				<-time.After(24 * time.Hour)
			}
			if got != want {
				t.Errorf("the tokens are %s, want %s", got, want)
			}
		}
	})
}

func TestATokenServerGetsParametersAndACertificateInPlaceOfASecret(t *testing.T) {
	authority := certs.NewAuthority(t)
	pair := authority.Issue(t, certs.Request{})
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		fmt.Fprintf(w, `{"access_token": %q}`, r.PostForm.Encode())
	}))
	server.TLS = &tls.Config{Certificates: pair.TLS(), ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: authority.Pool()}
	server.StartTLS()
	defer server.Close()
	own := certs.WriteFile(t, append(certs.KeyPEM(t, pair.Key), certs.CertPEM(pair.Cert)...))
	cluster, _ := tokensOf(t, tokenURL, server.URL, "sasl.jaas.config", fmt.Sprintf(`x.OAuthBearerLoginModule required clientId="alice" resource="r s" `+
		`audience="a" parameter_tenant="t" ssl.truststore.location=%q ssl.keystore.location=%q;`, authority.File, own))
	registry := registryBy(t, registryEndpoint, server.URL, registryClient, "alice", "bearer.auth.resource", "r s", "bearer.auth.audience", "a",
		"bearer.auth.parameter.tenant", "t", "bearer.auth.ssl.truststore.location", authority.File, "bearer.auth.ssl.keystore.location", own)
	for _, s := range []*tokenSource{cluster, registry.tokens} {
		if got, err := s.auth(t.Context()); got.Token != "audience=a&client_id=alice&grant_type=client_credentials&resource=r&resource=s&tenant=t" {
			t.Errorf("asked with %s: %v", got.Token, err)
		}
	}
	if registry.TLS != nil {
		t.Error("the registry gets the certificates that are for its token server")
	}
}
