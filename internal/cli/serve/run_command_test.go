package serve_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// The console answers 503 if the broker takes more than a second to describe the group, so this test needs the virtual clock.
func TestDevGreetsWithAFunctionOfTheOfficialSDK(t *testing.T) {
	virtual.Test(t, testDevGreetsWithAFunctionOfTheOfficialSDK)
}

func testDevGreetsWithAFunctionOfTheOfficialSDK(t *testing.T) {
	path := clitest.WriteModule(t, clitest.GreeterAt(clitest.ServeGreeter(t).URL), "nowhere:1")
	c := clitest.Start(t, clitest.DevArgs(t, path, "--topic", "greetings:1"))
	brokerAddr := c.Err.Await(t, `broker=(127\.0\.0\.1:\d+)`)
	adminAddr := c.Err.Await(t, clitest.AdminPattern)
	clitest.Run(t, clitest.ExitOK, []string{"send", "-b", brokerAddr, "-m", path, "ada=hello", "bob=hi", "ada=again"})
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", brokerAddr, "-t", "greetings", "--from-start", "--max", "3", "--timeout", "20s"})
	clitest.Has(t, out, "ada=hello no. 1\n", "bob=hi no. 1\n", "ada=again no. 2\n")
	clitest.AwaitReady(t, c, adminAddr)
	if console := c.Out.Await(t, `browser: (http://\S+)\n`); console != "http://"+adminAddr {
		t.Errorf("the console is at http://%s, not at %s", adminAddr, console)
	} else if code, page := clitest.Get(t, console); code != http.StatusOK || !strings.Contains(page, "All is well") {
		t.Errorf("the console answers %d:\n%s", code, page)
	}
	if code, body := clitest.Get(t, "http://"+adminAddr+"/metrics"); code != http.StatusOK || !strings.Contains(body, "\nstatefun_") || !strings.Contains(body, "go_goroutines") {
		t.Errorf("metrics answer %d:\n%.2000s", code, body)
	}
	c.Stop()
	if code := c.Wait(t); code != clitest.ExitOK {
		t.Fatalf("ended with %d:\n%s", code, c.Err)
	}
}

func TestDevKeepsItsStateApartFromThatOfRun(t *testing.T) {
	virtual.Serial(t, testDevKeepsItsStateApartFromThatOfRun)
}

func testDevKeepsItsStateApartFromThatOfRun(t *testing.T) {
	path := clitest.WriteModule(t, clitest.Greeter, "nowhere:1")
	t.Chdir(t.TempDir())
	c := clitest.Start(t, []string{"dev", "-m", path, "--broker-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0", "--log-format", "text"})
	clitest.AwaitReady(t, c, c.Err.Await(t, clitest.AdminPattern))
	c.Stop()
	if code := c.Wait(t); code != clitest.ExitOK {
		t.Fatalf("ended with %d:\n%s", code, c.Err)
	}
	if _, err := os.Stat(filepath.Join("statefun-data-dev", "greeter")); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat("statefun-data"); err == nil {
		t.Error("dev wrote to the default folder of run")
	}
}

// The Python command asks for this, so that no worker outlives it. All other tests of dev have an input that has ended.
func TestDevStopsWithItsInputIfItIsAskedTo(t *testing.T) {
	virtual.Test(t, testDevStopsWithItsInputIfItIsAskedTo)
}

func testDevStopsWithItsInputIfItIsAskedTo(t *testing.T) {
	input, parent := io.Pipe()
	defer parent.Close()
	c := clitest.Start(t, clitest.DevArgs(t, clitest.WriteModule(t, clitest.Greeter, "nowhere:1")), clitest.WithEnv("_STATEFUN_KAFKA_STOP_WITH_INPUT", "1"), func(p *cli.Program) { p.In = input })
	clitest.AwaitReady(t, c, c.Err.Await(t, clitest.AdminPattern))
	parent.Close()
	if code := c.Wait(t); code != clitest.ExitOK {
		t.Fatalf("ended with %d:\n%s", code, c.Err)
	}
}

func TestDevStartsAfreshOnAnOldStateFolder(t *testing.T) {
	virtual.Test(t, testDevStartsAfreshOnAnOldStateFolder)
}

func testDevStartsAfreshOnAnOldStateFolder(t *testing.T) {
	path := clitest.WriteModule(t, clitest.GreeterAt(clitest.ServeGreeter(t).URL), "nowhere:1")
	args := clitest.DevArgs(t, path, "--topic", "greetings:1", "--ingress-partitions", "2")
	for range 2 {
		c := clitest.Start(t, args)
		brokerAddr := c.Err.Await(t, `broker=(127\.0\.0\.1:\d+)`)
		c.Err.Await(t, clitest.AdminPattern)
		clitest.Run(t, clitest.ExitOK, []string{"send", "-b", brokerAddr, "-m", path, "ada=hello"})
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", brokerAddr, "-t", "greetings", "--from-start", "--max", "1", "--timeout", "20s"})
		clitest.Has(t, out, "ada=hello no. 1\n")
		out, _ = clitest.Run(t, clitest.ExitOK, []string{"topics", "-b", brokerAddr, "-m", path})
		clitest.Has(t, out, "application greeter, 2 partitions")
		c.Stop()
		if code := c.Wait(t); code != clitest.ExitOK {
			t.Fatalf("ended with %d:\n%s", code, c.Err)
		}
	}
}

func TestRunGoesOnWhereItWasStopped(t *testing.T) {
	virtual.Test(t, testRunGoesOnWhereItWasStopped)
}

func testRunGoesOnWhereItWasStopped(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 2}, broker.Topic{Name: "greetings", Partitions: 1})
	path := clitest.WriteModule(t, clitest.GreeterAt(clitest.ServeGreeter(t).URL), addr)
	args := []string{"run", "-m", path, "--state-dir", filepath.Join(t.TempDir(), "state"), "--log-format", "text"}
	for i := 1; i <= 2; i++ {
		// The address comes from the environment, as in a container.
		c := clitest.Start(t, args, clitest.WithEnv("STATEFUN_ADMIN_ADDR", "127.0.0.1:0"))
		clitest.AwaitReady(t, c, c.Err.Await(t, clitest.AdminPattern))
		clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "ada=hello"})
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-m", path, "-t", "greetings", "--from-start", "--max", fmt.Sprint(i), "--timeout", "20s"})
		clitest.Has(t, out, fmt.Sprintf("ada=hello no. %d\n", i))
		c.Stop()
		if code := c.Wait(t); code != clitest.ExitOK {
			t.Fatalf("ended with %d:\n%s", code, c.Err)
		}
	}
}

func TestRunStopsWithinTenSecondsWhileAFunctionHangs(t *testing.T) {
	virtual.Test(t, testRunStopsWithinTenSecondsWhileAFunctionHangs)
}

func testRunStopsWithinTenSecondsWhileAFunctionHangs(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 2})
	server, called := clitest.ServeHanging(t)
	path := clitest.WriteModule(t, clitest.GreeterAt(server.URL), addr)
	c := clitest.Start(t, []string{"run", "-m", path, "--state-dir", filepath.Join(t.TempDir(), "state"), "--admin-addr", "127.0.0.1:0", "--log-format", "text"})
	clitest.AwaitReady(t, c, c.Err.Await(t, clitest.AdminPattern))
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "ada=hello"})
	wait.Receive(t, "a call of the function", called)
	began := time.Now()
	c.Stop()
	if code := c.Wait(t); code != clitest.ExitOK {
		t.Fatalf("ended with %d:\n%s", code, c.Err)
	}
	if took := time.Since(began); took > 10*time.Second {
		t.Fatalf("the stop took %s", took)
	}
}

func TestRunRefusesWhatItCannotRunWith(t *testing.T) {
	virtual.Test(t, testRunRefusesWhatItCannotRunWith)
}

func testRunRefusesWhatItCannotRunWith(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 2}, broker.Topic{Name: "greeter-changelog", Partitions: 2})
	path := clitest.WriteModule(t, clitest.Greeter, addr)
	base := []string{"run", "-m", path, "--state-dir", filepath.Join(t.TempDir(), "state")}
	_, stderr := clitest.Run(t, clitest.ExitFailure, append(base, "--admin-addr", "127.0.0.1:0"))
	clitest.Has(t, stderr, "topic greeter-changelog: cleanup.policy is delete, want compact")
	_, stderr = clitest.Run(t, clitest.ExitFailure, append(base, "--admin-addr", addr))
	clitest.Has(t, stderr, "is used by another program", "--admin-addr")
	_, stderr = clitest.Run(t, clitest.ExitUsage, []string{"run"})
	clitest.Has(t, stderr, "give --module FILE")
}

func TestAStateFolderIsRefusedBeforeTopicsAreCreated(t *testing.T) {
	virtual.Test(t, testAStateFolderIsRefusedBeforeTopicsAreCreated)
}

func testAStateFolderIsRefusedBeforeTopicsAreCreated(t *testing.T) {
	first, second := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 2}), clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 2})
	worker := []string{"run", "--module", clitest.WriteModule(t, clitest.Greeter, first), "--admin-addr", "127.0.0.1:0", "--state-dir",
		filepath.Join(t.TempDir(), "state"), "--log-format", "text"}
	c := clitest.Start(t, worker)
	clitest.AwaitReady(t, c, c.Err.Await(t, clitest.AdminPattern))
	c.Stop()
	if code := c.Wait(t); code != clitest.ExitOK {
		t.Fatalf("ended with %d:\n%s", code, c.Err)
	}
	for _, test := range []struct{ flag, value, refusal, cluster, application string }{
		{"--application-id", "other", `belongs to application "greeter", not to "other"`, first, "other"},
		{"--brokers", second, "was filled from Kafka cluster", second, "greeter"},
	} {
		_, stderr := clitest.Run(t, clitest.ExitFailure, append(worker, test.flag, test.value))
		clitest.Has(t, stderr, test.refusal)
		_, stderr = clitest.Run(t, clitest.ExitFailure, []string{"topics", "--application-id", test.application, "--brokers", test.cluster})
		clitest.Has(t, stderr, "application "+test.application+" is not on this cluster")
	}
}

func TestDevCreatesTheEgressTopicThatAFunctionWritesTo(t *testing.T) {
	virtual.Test(t, testDevCreatesTheEgressTopicThatAFunctionWritesTo)
}

func testDevCreatesTheEgressTopicThatAFunctionWritesTo(t *testing.T) {
	path := clitest.WriteModule(t, clitest.GreeterAt(clitest.ServeGreeter(t).URL), "nowhere:1")
	c := clitest.Start(t, clitest.DevArgs(t, path))
	brokerAddr := c.Err.Await(t, `broker=(127\.0\.0\.1:\d+)`)
	c.Err.Await(t, clitest.AdminPattern)
	clitest.Run(t, clitest.ExitOK, []string{"send", "-b", brokerAddr, "-m", path, "ada=hello"})
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", brokerAddr, "-t", "greetings", "--from-start", "--max", "1", "--timeout", "20s"})
	clitest.Has(t, out, "ada=hello no. 1\n")
}
