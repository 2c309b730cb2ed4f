package cli

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// programWithEnv returns a program with pairs of names and values as its environment. Its network is in memory, and refuses the default
// admin address, because a server there would belong to another test.
func programWithEnv(pairs ...string) *Program {
	env := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		env[pair[0]] = pair[1]
	}
	return &Program{
		Log: slog.New(slog.DiscardHandler),
		LookupEnv: func(name string) (string, bool) {
			value, ok := env[name]
			return value, ok
		},
		Network: Network{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == DefaultAdminAddr {
				return nil, syscall.ECONNREFUSED
			}
			return memnet.Dial(ctx, network, address)
		}},
	}
}

// serveDev answers like the admin address of a "dev" that runs an application.
func serveDev(t *testing.T, running control.Application) *httptest.Server {
	dev := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(running)
	}))
	t.Cleanup(dev.Close)
	return dev
}

func TestTheWorkerOfThisMachineIsFound(t *testing.T) {
	t.Parallel()
	for listens, want := range map[string]string{
		"":                "http://127.0.0.1:9090",
		"0.0.0.0:9999":    "http://127.0.0.1:9999",
		":9999":           "http://127.0.0.1:9999",
		"[::]:9999":       "http://[::1]:9999",
		"10.1.2.3:9999":   "http://10.1.2.3:9999",
		"localhost:12345": "http://localhost:12345",
	} {
		flags := AdminFlags{}
		got, err := flags.BaseURL(programWithEnv("STATEFUN_ADMIN_ADDR", listens))
		if err != nil || got != want {
			t.Errorf("a worker that listens on %q is asked at %q (%v), want %q", listens, got, err, want)
		}
	}
	flags := AdminFlags{}
	if got, err := flags.BaseURL(programWithEnv("STATEFUN_ADMIN_TLS_CERT", "/cert.pem")); err != nil || got != "https://127.0.0.1:9090" {
		t.Errorf("a worker with TLS is asked at %q, %v", got, err)
	}
	flags = AdminFlags{URL: "worker-0:9090/behind/"}
	if got, err := flags.BaseURL(programWithEnv()); err != nil || got != "http://worker-0:9090/behind" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestOfSeveralDevsOneHasToBeChosen(t *testing.T) {
	virtual.Test(t, testOfSeveralDevsOneHasToBeChosen)
}

func testOfSeveralDevsOneHasToBeChosen(t *testing.T) {
	p := programWithEnv("XDG_CACHE_HOME", t.TempDir())
	folder := notesFolder(p.LookupEnv)
	if err := os.MkdirAll(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	note := func(name, url string) {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(url), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	one, two := serveDev(t, control.Application{}), serveDev(t, control.Application{})
	note("1", one.URL)
	note("2", two.URL)
	if _, err := localAdmin(p); err == nil || !strings.Contains(err.Error(), "--admin "+one.URL+" or --admin "+two.URL) {
		t.Errorf("of two: %v", err)
	}
	two.Close() // it was killed
	if found, err := localAdmin(p); err != nil || found != one.URL {
		t.Errorf("found %q, %v, and one runs", found, err)
	}
}

// A supervisor asks for the health of the worker on this machine. If that is gone, something else that runs here is no answer.
func TestHealthIsNotThatOfADev(t *testing.T) {
	virtual.Test(t, testHealthIsNotThatOfADev)
}

func testHealthIsNotThatOfADev(t *testing.T) {
	p := programWithEnv("XDG_CACHE_HOME", t.TempDir())
	dev := serveDev(t, control.Application{})
	defer WriteDevNote(p, "greeter", dev.URL)()
	if found, err := (&AdminFlags{NoDev: true}).BaseURL(p); err != nil || found != "http://"+DefaultAdminAddr {
		t.Errorf("health asks %s, %v", found, err)
	}
}

// Two developments of one application may run: then records go where they always went.
func TestSendPrefersTheDevThatTheEnvironmentNames(t *testing.T) {
	virtual.Test(t, testSendPrefersTheDevThatTheEnvironmentNames)
}

func testSendPrefersTheDevThatTheEnvironmentNames(t *testing.T) {
	cache := t.TempDir()
	one, two := serveDev(t, control.Application{ID: "greeter", DevelopmentBroker: "one:1"}), serveDev(t, control.Application{ID: "greeter", DevelopmentBroker: "two:1"})
	for want, pair := range map[string][2]*httptest.Server{"one:1": {one, two}, "two:1": {two, one}} {
		p := programWithEnv("XDG_CACHE_HOME", cache, "STATEFUN_ADMIN_ADDR", strings.TrimPrefix(pair[0].URL, "http://"))
		forget := WriteDevNote(p, "greeter", pair[1].URL)
		m, err := redirectToDev(t.Context(), p, &module.Module{Application: module.Application{ID: "greeter"}})
		forget()
		if err != nil || !slices.Equal(m.Brokers, []string{want}) {
			t.Errorf("records go to %v, want %s: %v", m.Brokers, want, err)
		}
	}
}

// Other commands must not make a killed dev forgotten, but its next start does.
func TestAKilledDevIsRememberedUntilItStartsAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		p := programWithEnv("XDG_CACHE_HOME", t.TempDir(), "STATEFUN_ADMIN_ADDR", "127.0.0.1:1")
		m := &module.Module{Application: module.Application{ID: "greeter"}}
		killed := serveDev(t, control.Application{})
		WriteDevNote(p, "greeter", killed.URL)
		killed.Close()
		for range 2 {
			if _, err := redirectToDev(t.Context(), p, m); err == nil || !strings.Contains(err.Error(), "was killed") {
				t.Errorf("after the kill: %v", err)
			}
		}
		file := readDevNotes(p)[0].file
		if err := os.Rename(file, filepath.Join(filepath.Dir(file), "0.greeter")); err != nil { // it was another process
			t.Fatal(err)
		}
		WriteDevNote(p, "greeter", "http://127.0.0.1:2")()
		if _, err := redirectToDev(t.Context(), p, m); err != nil {
			t.Errorf("after a start and a clean stop: %v", err)
		}
	})
}
