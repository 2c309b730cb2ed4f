package httpin

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
)

// listening is a service that listens, without a loop.
func listening(t *testing.T, in module.HTTPIngress) (*Service, error) {
	t.Helper()
	w := &fake{}
	s, err := New(Config{Ingresses: []module.HTTPIngress{in}, Worker: w, Registerer: prometheus.NewRegistry(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	if err := s.Start(ctx, stop); err != nil {
		stop()
		return nil, err
	}
	t.Cleanup(func() {
		stop()
		s.End()
		if err := s.Wait(); err != nil {
			t.Error(err)
		}
	})
	return s, nil
}

func TestListening(t *testing.T) {
	s, err := listening(t, ingress())
	if err != nil {
		t.Fatal(err)
	}
	in := ingress()
	in.Listen = s.Addresses()[0]
	if _, err := listening(t, in); err == nil || !strings.Contains(err.Error(), "used by another program") || !strings.Contains(err.Error(), "shop.yaml:7") {
		t.Errorf("the address is taken: %v", err)
	}
	answer, err := http.Get("http://" + s.Addresses()[0] + "/healthz")
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Errorf("%v, %v", answer, err)
	}
}

func TestTLS(t *testing.T) {
	ca := certs.NewAuthority(t)
	pair := ca.Issue(t, certs.Request{Name: "worker"})
	in := ingress()
	in.TLSCert, in.TLSKey = pair.CertFile, pair.KeyFile
	s, err := listening(t, in)
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool()}, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	answer, err := (&http.Client{Transport: transport}).Get("https://" + s.Addresses()[0] + "/healthz")
	if err != nil || answer.StatusCode != http.StatusOK || answer.ProtoMajor != 2 {
		t.Errorf("%+v, %v", answer, err)
	}
}
