package admin_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/admin"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// serve runs a server until the test ends and fails the test when its end is not clean. Without an address it is on the network in memory.
func serve(t *testing.T, c admin.Config) *admin.Server {
	t.Helper()
	if c.Addr == "" {
		c.Addr, c.Listen = "127.0.0.1:0", memnet.Listen
	}
	s, err := admin.New(c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("run: %v", err)
		}
	})
	return s
}

func get(t *testing.T, s *admin.Server, path string) (int, string) {
	t.Helper()
	resp, err := memnet.HTTPClient().Get("http://" + s.Addr() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

func TestAnswers(t *testing.T) {
	tests := []struct {
		name, path string
		reason     error
		status     int
		body       string
	}{
		{"alive when ready", "/healthz", nil, 200, "ok\n"},
		{"alive when not ready", "/healthz", errors.New("no broker"), 200, "ok\n"},
		{"ping is alive", "/ping", errors.New("no broker"), 200, "ok\n"},
		{"ready", "/readyz", nil, 200, "ok\n"},
		{"ready alias", "/ready", nil, 200, "ok\n"},
		{"ready in words", "/readyz?verbose", nil, 200, "[+] worker ok\n[+] disk ok\nready\n"},
		{"not ready says why", "/readyz", errors.New("no broker"), 503, "worker: no broker\n"},
		{"not ready alias", "/ready", errors.New("no broker"), 503, "worker: no broker\n"},
		{"not ready in words", "/readyz?verbose", errors.Join(errors.New("no broker"), errors.New("no group")), 503,
			"[-] worker: no broker; no group\n[+] disk ok\nnot ready\n"},
		{"unknown path", "/nowhere", nil, 404, "404 page not found\n"},
	}
	for _, tt := range tests {
		virtual.Subtest(t, tt.name, func(t *testing.T) {
			s := serve(t, admin.Config{Checks: []admin.Check{
				{Name: "worker", Ready: func() error { return tt.reason }}, {Name: "disk", Ready: func() error { return nil }},
			}})
			if status, body := get(t, s, tt.path); status != tt.status || body != tt.body {
				t.Fatalf("GET %s: %d %q, want %d %q", tt.path, status, body, tt.status, tt.body)
			}
		})
	}

	virtual.Subtest(t, "not alive", func(t *testing.T) {
		s := serve(t, admin.Config{Alive: func() error { return errors.New("stuck") }})
		if status, body := get(t, s, "/healthz"); status != 503 || body != "stuck\n" {
			t.Fatalf("GET /healthz: %d %q", status, body)
		}
	})

	virtual.Subtest(t, "metrics", func(t *testing.T) {
		reg := prometheus.NewRegistry()
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "statefun_test_answer_total", Help: "An answer."}, func() float64 { return 42 }))
		s := serve(t, admin.Config{Gatherer: reg})
		if status, body := get(t, s, "/metrics"); status != 200 || !strings.Contains(body, "statefun_test_answer_total 42") {
			t.Fatalf("GET /metrics: %d %q", status, body)
		}
	})
}

func TestAddressIsLoggedAndWarnedAboutBeyondLoopback(t *testing.T) {
	for addr, warned := range map[string]bool{"127.0.0.1:0": false, "localhost:0": false, "0.0.0.0:0": true} {
		var log bytes.Buffer
		s := serve(t, admin.Config{Addr: addr, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if !strings.Contains(log.String(), "admin="+s.Addr()) && !strings.Contains(log.String(), `admin="`+s.Addr()) {
			t.Errorf("%s: the chosen address %s is not logged: %s", addr, s.Addr(), log.String())
		}
		if got := strings.Contains(log.String(), "level=WARN"); got != warned {
			t.Errorf("%s: warned %v, want %v: %s", addr, got, warned, log.String())
		}
	}
}

func TestTheAPIIsServedBesideHealthAndMetrics(t *testing.T) {
	virtual.Test(t, testTheAPIIsServedBesideHealthAndMetrics)
}

func testTheAPIIsServedBesideHealthAndMetrics(t *testing.T) {
	app := controltest.New(1)
	s := serve(t, admin.Config{Worker: app.Join("a", 0), Gatherer: prometheus.NewRegistry()})
	for path, want := range map[string]int{"/healthz": 200, "/metrics": 200, "/api/v1/functions": 200,
		"/api/v1/addresses/example/greeter/": 200, "/api/v1/addresses/example/greeter//state": 200, "/api": 404} {
		if status, body := get(t, s, path); status != want {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
	if s.URL() != "http://"+s.Addr() {
		t.Errorf("advertised as %s", s.URL())
	}
}

func TestTheAdvertisedAddress(t *testing.T) {
	if s := serve(t, admin.Config{Advertise: "worker-0:9090"}); s.URL() != "http://worker-0:9090" {
		t.Errorf("advertised as %s", s.URL())
	}
	for _, wrong := range []string{"worker 0:9090", "worker-0"} {
		if _, err := admin.New(admin.Config{Addr: "127.0.0.1:0", Advertise: wrong}); err == nil || !strings.Contains(err.Error(), wrong) {
			t.Errorf("%q is advertised: %v", wrong, err)
		}
	}
	if s := serve(t, admin.Config{Addr: "0.0.0.0:0"}); strings.Contains(s.URL(), "0.0.0.0") || !strings.HasSuffix(s.URL(), s.Addr()[strings.LastIndex(s.Addr(), ":"):]) {
		t.Errorf("%s is advertised as %s", s.Addr(), s.URL())
	}
}

func TestFunctionsThatFailAreShownWithoutTheirAnswers(t *testing.T) {
	virtual.Test(t, testFunctionsThatFailAreShownWithoutTheirAnswers)
}

func testFunctionsThatFailAreShownWithoutTheirAnswers(t *testing.T) {
	app := controltest.New(1)
	s := serve(t, admin.Config{Worker: app.Join("a", 0)})
	app.Fail(protocol.Address{Type: protocol.TypeName{Namespace: "example", Name: "greeter"}, ID: "ada"}, "status 500: no greeting for Ada")
	status, body := get(t, s, "/readyz?verbose")
	if status != 200 || !strings.Contains(body, `[!] "example/greeter" fails since 20`) ||
		!strings.Contains(body, ": status 500 (addresses: 1)\nready\n") || strings.Contains(body, "Ada") {
		t.Fatalf("%d %s", status, body)
	}
	if status, body := get(t, s, "/readyz"); status != 200 || body != "ok\n" {
		t.Fatalf("%d %s", status, body)
	}
}

func TestRefusedModuleFilesDoNotMakeAWorkerUnready(t *testing.T) {
	virtual.Test(t, testRefusedModuleFilesDoNotMakeAWorkerUnready)
}

func testRefusedModuleFilesDoNotMakeAWorkerUnready(t *testing.T) {
	w := controltest.New(1).Join("a", 0)
	w.Refused = &control.ModuleRefusal{Problem: "module.yaml:3: unknown kind", Since: time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)}
	s := serve(t, admin.Config{Worker: w})
	status, body := get(t, s, "/readyz?verbose")
	if status != 200 || !strings.Contains(body, "[!] the worker refuses its module files since 2026-01-31T12:00:00Z") || strings.Contains(body, "unknown kind") {
		t.Errorf("%d %s", status, body)
	}
}

func TestPortInUseIsSaidWithAWayOut(t *testing.T) {
	first := serve(t, admin.Config{Addr: "127.0.0.1:0"})
	_, err := admin.New(admin.Config{Addr: first.Addr()})
	if err == nil || !strings.Contains(err.Error(), first.Addr()) || !strings.Contains(err.Error(), "port 0") {
		t.Fatalf("error %v", err)
	}
}

func TestMalformedAddressIsNamed(t *testing.T) {
	if _, err := admin.New(admin.Config{Addr: "nine"}); err == nil || !strings.Contains(err.Error(), `"nine" (want host:port)`) {
		t.Fatalf("error %v", err)
	}
}

// Who watches events is told that they end, and the stop of a worker does not wait for him.
func TestTheEndDoesNotWaitForThoseWhoWatch(t *testing.T) {
	virtual.Test(t, testTheEndDoesNotWaitForThoseWhoWatch)
}

func testTheEndDoesNotWaitForThoseWhoWatch(t *testing.T) {
	s, err := admin.New(admin.Config{Addr: "127.0.0.1:0", Listen: memnet.Listen, Worker: controltest.New(1).Join("a", 0)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	resp, err := memnet.HTTPClient().Get(s.URL() + "/api/v1/events")
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp, err)
	}
	defer resp.Body.Close()
	cancel()
	if _, err := io.ReadAll(resp.Body); err != nil { // it would be cut off after a while
		t.Error(err)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
