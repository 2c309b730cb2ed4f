package serve_test

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestBrokerServesItsTopicsUntilStopped(t *testing.T) {
	virtual.Test(t, testBrokerServesItsTopicsUntilStopped)
}

func testBrokerServesItsTopicsUntilStopped(t *testing.T) {
	c := clitest.Start(t, []string{"broker", "--addr", "127.0.0.1:0", "--topic", "names:2", "--topic", "plain", "--log-format", "text"})
	addr := c.Err.Await(t, `broker=(127\.0\.0\.1:\d+)`)
	for _, topic := range []string{"names", "plain"} {
		clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", topic, "a=1"})
	}
	c.Stop()
	if code := c.Wait(t); code != clitest.ExitOK {
		t.Fatalf("ended with %d", code)
	}
	_, stderr := clitest.Run(t, clitest.ExitFailure, []string{"send", "-b", addr, "-t", "names", "a=1", "--timeout", "1s"})
	clitest.Has(t, stderr, "no broker answers at "+addr, "connection refused", "check --brokers", "in the file of --command-config")
	_, stderr = clitest.Run(t, clitest.ExitFailure, []string{"send", "-m", clitest.WriteModule(t, clitest.Greeter, addr), "a=1", "--timeout", "1s"})
	clitest.Has(t, stderr, "no broker answers at "+addr, "the security properties of the module")
}

func TestABrokerWhosePortIsTakenNamesTheFlagForAnother(t *testing.T) {
	virtual.Test(t, testABrokerWhosePortIsTakenNamesTheFlagForAnother)
}

func testABrokerWhosePortIsTakenNamesTheFlagForAnother(t *testing.T) {
	addr := clitest.StartBroker(t)
	_, stderr := clitest.Run(t, clitest.ExitFailure, []string{"broker", "--addr", addr})
	clitest.Has(t, stderr, addr, "another program listens there", "with --addr\n")
	_, stderr = clitest.Run(t, clitest.ExitFailure, []string{"dev", "-m", clitest.WriteModule(t, clitest.Greeter, addr), "--broker-addr", addr, "--state-dir", t.TempDir()})
	clitest.Has(t, stderr, addr, "another program listens there", "with --broker-addr\n")
}

func TestBrokerKeepsItsFolder(t *testing.T) {
	virtual.Test(t, testBrokerKeepsItsFolder)
}

func testBrokerKeepsItsFolder(t *testing.T) {
	dir := t.TempDir()
	for i, want := range []string{"a=1\n", "a=1\na=1\n"} {
		c := clitest.Start(t, []string{"broker", "--addr", "127.0.0.1:0", "--data-dir", dir, "--topic", "names:1", "--log-format", "text"})
		addr := c.Err.Await(t, `broker=(127\.0\.0\.1:\d+)`)
		clitest.Has(t, c.Err.String(), "not durable")
		clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", "names", "a=1"})
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", addr, "-t", "names", "--from-start", "--max", string(rune('1' + i))})
		if out != want {
			t.Fatalf("round %d read %q, want %q", i, out, want)
		}
		c.Stop()
		c.Wait(t)
	}
}
