package httpout

import (
	"context"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

// repeatsURL answers with a status, and with the URL that it was asked for.
func repeatsURL(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, r.RequestURI)
	}
}

// expectAt makes one attempt at an endpoint, and compares its status and body.
func expectAt(t *testing.T, endpoint module.Endpoint, dial dialer, want string) {
	t.Helper()
	e := egress("")
	e.Functions, e.Endpoint = module.Pattern{Namespace: "shop", Name: "*"}, &endpoint
	s := &Service{Config: Config{Egress: e, Dial: dial}}
	if err := s.firstRoute(); err != nil {
		t.Fatal(err)
	}
	defer s.route.Load().close()
	o := s.send(t.Context(), &Request{Method: "POST", Key: "k"}, sending{own: s.client.own.Load()})
	if got := fmt.Sprintf("%d %s", o.status, o.body); got != want {
		t.Errorf("got %q (%s), want %q", got, o.why, want)
	}
}

func TestARequestHasTheCertificatesAndTheQueryOfItsEndpoint(t *testing.T) {
	server := memnet.NewTLSServer(repeatsURL(200))
	defer server.Close()
	e := module.Endpoint{URLPathTemplate: server.URL + "/f/{function.name}?code=a"}
	expectAt(t, e, memnet.Dial, "0 ")
	e.Transport.TrustCACerts = filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(e.Transport.TrustCACerts, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	expectAt(t, e, memnet.Dial, "200 /f/bank?code=a")
}

func TestARequestReachesAnEndpointAtAUnixSocket(t *testing.T) {
	server := memnet.NewServer(repeatsURL(200))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "f.sock")
	expectAt(t, module.Endpoint{URLPathTemplate: "http+unix://" + file + "/statefun"}, func(ctx context.Context, network, address string) (net.Conn, error) {
		if network != "unix" || address != file {
			return nil, fmt.Errorf("nobody is at %s %s", network, address)
		}
		return memnet.Dial(ctx, "tcp", server.Listener.Addr().String())
	}, "200 /statefun")
}

func TestOnlyAMisdirectedRequestGoesToTheCanary(t *testing.T) {
	paths := http.NewServeMux()
	for _, status := range []int{200, 421, 500} {
		paths.Handle(fmt.Sprint("/", status), repeatsURL(status))
	}
	server, down := memnet.NewServer(paths), memnet.NewServer(paths)
	defer server.Close()
	down.Close()
	for _, c := range [][3]string{
		{"/421", server.URL, "200 /200"}, {"/421", down.URL, "421 /421"}, {"/500?code=open-sesame-1234567", server.URL, "500 /500?code=…"},
	} {
		expectAt(t, module.Endpoint{URLPathTemplate: server.URL + c[0], Canary: &module.Canary{URLPathTemplate: c[1] + "/200"}}, memnet.Dial, c[2])
	}
}
