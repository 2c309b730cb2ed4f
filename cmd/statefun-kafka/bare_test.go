package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// hasRun is a cluster on which the application greeter has run and stopped.
func hasRun(t *testing.T) (addr string) {
	t.Helper()
	addr = clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 3}, broker.Topic{Name: "greetings", Partitions: 1})
	server := clitest.ServeGreeter(t)
	c := clitest.Start(t, []string{"run", "-m", clitest.WriteModule(t, clitest.GreeterAt(server.URL), addr), "--admin-addr", "127.0.0.1:0", "--state-dir", t.TempDir(), "--log-format", "text"})
	clitest.AwaitReady(t, c, c.Err.Await(t, clitest.AdminPattern))
	clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "--topic", "names", "--type", values.String, "ada=x"})
	clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", addr, "--topic", "greetings", "--from-start", "--max", "1", "--timeout", "20s"})
	c.Stop()
	if code := c.Wait(t); code != clitest.ExitOK {
		t.Fatalf("the worker ended with %d:\n%s", code, c.Err)
	}
	return addr
}

func TestAnApplicationWithoutAModuleIsLookedAtByItsIDAlone(t *testing.T) {
	virtual.Test(t, testAnApplicationWithoutAModuleIsLookedAtByItsIDAlone)
}

func testAnApplicationWithoutAModuleIsLookedAtByItsIDAlone(t *testing.T) {
	addr := hasRun(t)
	alone := []string{"--application-id", "greeter", "--brokers", addr}

	out, _ := clitest.Run(t, clitest.ExitOK, append([]string{"topics"}, alone...))
	clitest.Has(t, out, "application greeter, 3 partitions", "greeter-changelog", "greeter-mailbox", "greeter-dead-letter", "names ", "ingress",
		"without a module, the ingress topics are those that group greeter has offsets of. Not checked:")
	out, _ = clitest.Run(t, clitest.ExitOK, append([]string{"topics", "--output", "json"}, alone...))
	clitest.Has(t, out, `"notChecked": "without a module`, `"name": "names"`)

	out, _ = clitest.Run(t, clitest.ExitOK, append([]string{"doctor"}, alone...))
	clitest.Has(t, out, "unknown  module.known", "those that group greeter has offsets of (names)", "ok       topics.settings",
		"ok  ingress.topics      1 topic exists", "unknown  endpoints.reachable")

	out, _ = clitest.Run(t, clitest.ExitOK, append([]string{"rescale", "--partitions", "5", "--dry-run"}, alone...))
	clitest.Has(t, out, "application greeter", "3 partitions to 5")
	_, stderr := clitest.Run(t, clitest.ExitOK, append([]string{"rescale", "--partitions", "5"}, alone...))
	clitest.Has(t, stderr, "if the program sets Options.Partitions")
	out, _ = clitest.Run(t, clitest.ExitOK, append([]string{"topics"}, alone...))
	clitest.Has(t, out, "application greeter, 5 partitions", "greeter-changelog-g2", "names has 3 partitions, the application 5")
	_, stderr = clitest.Run(t, clitest.ExitFailure, append([]string{"topics", "--partitions", "4"}, alone...))
	clitest.Has(t, stderr, "partitions is 5, want 4", "set partitions in the application document of the module / Options.Partitions to 5",
		"statefun-kafka rescale "+strings.Join(alone, " ")+" --partitions 4")
}

func TestAnApplicationThatIsNotThereIsSaidWithAWayOut(t *testing.T) {
	virtual.Test(t, testAnApplicationThatIsNotThereIsSaidWithAWayOut)
}

func testAnApplicationThatIsNotThereIsSaidWithAWayOut(t *testing.T) {
	addr := clitest.StartBroker(t)
	alone := []string{"--application-id", "shop", "--brokers", addr}
	none, stderr := clitest.Run(t, clitest.ExitFailure, append([]string{"topics"}, alone...))
	if none != "" {
		t.Errorf("it shows topics that nobody has: %s", none)
	}
	clitest.Has(t, stderr, "application shop is not on this cluster", "shop-changelog", "statefun-kafka topics "+strings.Join(alone, " ")+" --create --partitions N")
	out, _ := clitest.Run(t, clitest.ExitFailure, append([]string{"doctor"}, alone...))
	clitest.Has(t, out, "module.known", "the ingress topics are not known", "not on this cluster")
	_, stderr = clitest.Run(t, clitest.ExitFailure, append([]string{"rescale", "--partitions", "3"}, alone...))
	clitest.Has(t, stderr, "there is no application shop on this cluster")

	out, _ = clitest.Run(t, clitest.ExitOK, append([]string{"topics", "--create", "--partitions", "6"}, alone...))
	clitest.Has(t, out, "application shop, 6 partitions")
	out, _ = clitest.Run(t, clitest.ExitOK, append([]string{"topics", "--output", "json"}, alone...))
	var plan struct {
		Topics []struct {
			Role       string
			Exists     bool
			Partitions int
		}
	}
	if err := json.Unmarshal([]byte(out), &plan); err != nil || len(plan.Topics) != 4 || plan.Topics[1].Partitions != 6 || !plan.Topics[1].Exists {
		t.Errorf("created before the first start: %v\n%s", err, out)
	}
}

func TestWhatRunsNeedsAModule(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"run"}, {"dev"}} {
		args = append(args, "--application-id", "shop")
		if args[0] == "run" {
			args = append(args, "--brokers", "127.0.0.1:1")
		}
		_, stderr := clitest.Run(t, clitest.ExitUsage, args)
		clitest.Has(t, stderr, "no module: give --module FILE")
	}
	for _, name := range []string{"doctor", "topics", "rescale"} {
		args := []string{name, "--application-id", "shop"}
		if name == "rescale" {
			args = append(args, "--abort")
		}
		_, stderr := clitest.Run(t, clitest.ExitUsage, args)
		clitest.Has(t, stderr, "give --module FILE, or --application-id and --brokers")
		_, stderr = clitest.Run(t, clitest.ExitUsage, append(args, "--brokers", "127.0.0.1:1", "--application-id", "my shop"))
		clitest.Has(t, stderr, `"my shop" is not an application id`)
	}
}

func TestClientSettingsWithoutAModuleComeFromAFile(t *testing.T) {
	virtual.Test(t, testClientSettingsWithoutAModuleComeFromAFile)
}

func testClientSettingsWithoutAModuleComeFromAFile(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	file := filepath.Join(t.TempDir(), "client.properties")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	send := []string{"send", "-b", addr, "--topic", "names", "--command-config", file, "a=1"}
	write("# as Kafka's tools take it\nrequest.timeout.ms = 9000\n")
	out, _ := clitest.Run(t, clitest.ExitOK, send)
	clitest.Has(t, out, "sent 1 record")
	write("\nsecurity.protocol=TLS\n")
	_, stderr := clitest.Run(t, clitest.ExitUsage, send)
	clitest.Has(t, stderr, file+":2: ", `"TLS" is unknown`)
	_, stderr = clitest.Run(t, clitest.ExitUsage, []string{"topics", "-m", clitest.WriteModule(t, clitest.Greeter, addr), "--command-config", file})
	clitest.Has(t, stderr, "--command-config cannot be used with a module")
	_, stderr = clitest.Run(t, clitest.ExitUsage, []string{"tail", "-b", addr, "--topic", "names", "--command-config", strings.TrimSuffix(file, "s")})
	clitest.Has(t, stderr, "read the client properties", "no such file")
}

// The Kafka client has no TLS on the network in memory.
func TestTLSWithoutAModuleIsAskedForInAFile(t *testing.T) {
	t.Parallel()
	plain, err := broker.Start(broker.Config{Topics: []broker.Topic{{Name: "names", Partitions: 1}}})
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	file := clitest.WriteText(t, "client.properties", "security.protocol=SSL\n")
	_, stderr := clitest.Run(t, clitest.ExitFailure, []string{"send", "-b", plain.Addr(), "--topic", "names", "--command-config", file, "a=1", "--timeout", "1s"},
		func(p *cli.Program) { p.Network = cli.Network{} })
	clitest.Has(t, stderr, "no broker answers")
}
