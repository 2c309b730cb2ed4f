package serve_test

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestSendFindsTheRunningDevWhereTheEnvironmentSaysThatItIs(t *testing.T) {
	virtual.Test(t, testSendFindsTheRunningDevWhereTheEnvironmentSaysThatItIs)
}

func testSendFindsTheRunningDevWhereTheEnvironmentSaysThatItIs(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	dev := clitest.ServeHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(control.Application{ID: "greeter", DevelopmentBroker: addr}) // the command fails without it
	}))
	path := clitest.WriteModule(t, clitest.Greeter, "127.0.0.1:1")
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "ada=hello"}, clitest.WithEnv("STATEFUN_ADMIN", dev.URL))
	clitest.Has(t, out, "sent 1 record to topic names", addr)
}

func TestCommandsFindADevOnAnotherPort(t *testing.T) {
	virtual.Test(t, testCommandsFindADevOnAnotherPort)
}

func testCommandsFindADevOnAnotherPort(t *testing.T) {
	home := clitest.WithEnv("XDG_CACHE_HOME", t.TempDir())
	p := clitest.NewProgram(home)
	path := clitest.WriteModule(t, clitest.Greeter, "127.0.0.1:1")
	c := clitest.Start(t, clitest.DevArgs(t, path), home)
	console := c.Out.Await(t, `browser: (http://\S+)\n`)
	clitest.AwaitReady(t, c, strings.TrimPrefix(console, "http://"))
	if found, err := new(cli.AdminFlags).BaseURL(p); err != nil || found != console {
		t.Errorf("found %q, %v, and it is at %s", found, err, console)
	}
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "ada=hello"}, home)
	clitest.Has(t, out, "sent 1 record to topic names")
	c.Stop()
	c.Wait(t)
	if found, err := new(cli.AdminFlags).BaseURL(p); err != nil || found != "http://"+cli.DefaultAdminAddr {
		t.Errorf("found %q, %v, and none runs", found, err)
	}
}

// Records that are meant for a dev do not go elsewhere because that dev is busy, or suspended.
func TestSendDoesNotPassOverADevThatIsSlow(t *testing.T) {
	virtual.Test(t, testSendDoesNotPassOverADevThatIsSlow)
}

func testSendDoesNotPassOverADevThatIsSlow(t *testing.T) {
	topic := broker.Topic{Name: "names", Partitions: 1}
	own, cluster := clitest.StartBroker(t, topic), clitest.StartBroker(t, topic)
	path := clitest.WriteModule(t, clitest.Greeter, cluster)
	quick := developmentOf(t, control.Application{ID: "greeter", DevelopmentBroker: own})
	busy := clitest.ServeHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(2 * time.Second) // longer than an address without a note is waited for
		quick.Config.Handler.ServeHTTP(w, r)
	}))
	stranger := clitest.ServeHTTP(t, http.NotFoundHandler())
	killed := clitest.ServeHTTP(t, http.NotFoundHandler())
	killed.Close()
	never := memnet.NewUnstartedServer(nil) // the network takes its connections
	t.Cleanup(never.Close)
	suspended := "http://" + never.Listener.Addr().String()
	silent := "the dev at " + suspended + " does not answer within 5s"

	for name, c := range map[string]struct {
		notes map[string]string // by application
		admin string
		usual string
		flags []string
		code  int
		says  string
	}{
		"busy":                           {notes: map[string]string{"greeter": busy.URL}, flags: []string{"-m", path}, says: own},
		"suspended":                      {notes: map[string]string{"greeter": suspended}, flags: []string{"-m", path}, code: clitest.ExitFailure, says: silent},
		"one of two":                     {notes: map[string]string{"greeter": quick.URL, "shop": suspended}, code: clitest.ExitFailure, says: silent},
		"of another application":         {notes: map[string]string{"shop": suspended}, flags: []string{"-m", path}, says: cluster},
		"with a cluster chosen":          {notes: map[string]string{"greeter": suspended}, flags: []string{"-m", path, "--brokers", cluster}, says: cluster},
		"whose port has a new use":       {notes: map[string]string{"greeter": stranger.URL}, flags: []string{"-m", path}, code: clitest.ExitFailure, says: "cannot be asked"},
		"killed":                         {notes: map[string]string{"greeter": killed.URL}, flags: []string{"-m", path}, code: clitest.ExitFailure, says: "was killed"},
		"killed, of another application": {notes: map[string]string{"shop": killed.URL}, flags: []string{"-m", path}, says: cluster},
		"killed, with a cluster chosen":  {notes: map[string]string{"greeter": killed.URL}, flags: []string{"-m", path, "--brokers", cluster}, says: cluster},
		"by the name localhost": {notes: map[string]string{"greeter": busy.URL}, admin: strings.Replace(busy.URL, "127.0.0.1", "localhost", 1),
			flags: []string{"-m", path}, says: own},
	} {
		t.Log(name)
		home := clitest.WithEnv("XDG_CACHE_HOME", t.TempDir(), "STATEFUN_ADMIN_ADDR", cmp.Or(strings.TrimPrefix(c.usual, "http://"), "127.0.0.1:1"), "STATEFUN_ADMIN", c.admin)
		for application, admin := range c.notes {
			cli.WriteDevNote(clitest.NewProgram(home), application, admin)
		}
		out, said := clitest.Run(t, c.code, append([]string{"send", "ada=hello"}, c.flags...), home)
		clitest.Has(t, out+said, c.says)
	}
}

// developmentOf answers as the admin address of a "dev" does.
func developmentOf(t *testing.T, running control.Application) *httptest.Server {
	dev := clitest.ServeHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(running) // the test fails without it
	}))
	return dev
}

// Who runs one application with dev needs no flags to send records to it and to read its topics.
func TestWithoutAModuleTheOnlyDevIsMeant(t *testing.T) {
	virtual.Test(t, testWithoutAModuleTheOnlyDevIsMeant)
}

func testWithoutAModuleTheOnlyDevIsMeant(t *testing.T) {
	text := `kind: io.statefun.kafka.v1/ingress
spec:
  id: example/topics
  address: one:1
  consumerGroupId: example
  topics: [{topic: names, valueType: io.statefun.types/long, targets: [example/greeter]}]
---
kind: io.statefun.endpoints.v2/http
spec: {functions: example/*, urlPathTemplate: "http://127.0.0.1:8000/"}
`
	topics := []broker.Topic{{Name: "names", Partitions: 1}, {Name: "greetings", Partitions: 1}}
	first, second := clitest.StartBroker(t, topics...), clitest.StartBroker(t, topics...)
	one := developmentOf(t, control.Application{ID: "example", DevelopmentBroker: first, Module: text})
	home := clitest.WithEnv("XDG_CACHE_HOME", t.TempDir(), "STATEFUN_ADMIN_ADDR", strings.TrimPrefix(one.URL, "http://"))

	out, _ := clitest.Run(t, clitest.ExitOK, []string{"send", "ada=-7"}, home)
	clitest.Has(t, out, "sent 1 record to topic names at "+first)
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"tail", "--brokers", first, "--topic", "names", "--type", values.Long, "--from-start", "--max", "1"})
	if out != "ada=-7\n" {
		t.Errorf("read as a long, the record is %q", out)
	}
	clitest.Run(t, clitest.ExitOK, []string{"send", "--brokers", first, "--topic", "greetings", "ada=hello"})
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"tail", "--topic", "greetings", "--from-start", "--max", "1"}, home)
	clitest.Has(t, out, "ada=hello\n")

	two := developmentOf(t, control.Application{ID: "other", DevelopmentBroker: second, Module: text})
	defer cli.WriteDevNote(clitest.NewProgram(home), "other", two.URL)()
	_, said := clitest.Run(t, clitest.ExitUsage, []string{"send", "ada=7"}, home)
	clitest.Has(t, said, first+" (example), "+second+" (other)")
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"send", "--application-id", "other", "ada=7"}, home)
	clitest.Has(t, out, "sent 1 record to topic names at "+second)
	_, said = clitest.Run(t, clitest.ExitUsage, []string{"send", "--application-id", "none", "ada=7"}, home)
	clitest.Has(t, said, "give --module")
}
