package debian

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestAProxyReachesEachServer(t *testing.T) {
	var servers []string
	for i := range 2 {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			fmt.Fprint(w, i)
		}))
		defer server.Close()
		servers = append(servers, server.Listener.Addr().String())
	}
	for _, config := range []ProxyConfig{Nginx{Servers: servers}, HAProxy{Servers: servers}} {
		proxy, seen := RunProxy(t, config), map[string]bool{}
		wait.Until(t, "both servers to answer through "+proxy.Name, func() bool {
			response, err := http.Post(proxy.URL, "text/plain", strings.NewReader(strings.Repeat("x", 100_000)))
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body)
			seen[string(body)] = true
			return seen["0"] && seen["1"]
		})
	}
}

func TestPostgresComesBackOnItsPort(t *testing.T) {
	p := RunPostgres(t)
	address := fmt.Sprintf("127.0.0.1:%d", p.Port)
	if err := p.Restart(t.Context()); err != nil || !listens(address) {
		t.Fatalf("the restarted server does not listen: %v", err)
	}
	if err := p.Stop(); err != nil || listens(address) {
		t.Fatalf("the server has not stopped: %v", err)
	}
}

func TestAMissingProgramSaysHowToGetIt(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if err := commandIn("", "nginx", "nginx").Run(); err == nil || !strings.Contains(err.Error(), "scripts/get-debian nginx") {
		t.Fatalf("got %v", err)
	}
}
