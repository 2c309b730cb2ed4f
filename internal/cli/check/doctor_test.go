package check_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestDoctorEndsWithOneWhenAPromiseWouldNotHoldOrAFunctionIsAway(t *testing.T) {
	virtual.Test(t, testDoctorEndsWithOneWhenAPromiseWouldNotHoldOrAFunctionIsAway)
}

func testDoctorEndsWithOneWhenAPromiseWouldNotHoldOrAFunctionIsAway(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 2})
	path := clitest.WriteModule(t, strings.Replace(clitest.GreeterAt("http://"+clitest.ClosedPort(t)), "types/string\n", "types/string\n      valueFormat: protobuf\n", 1), addr)
	clitest.Run(t, clitest.ExitOK, []string{"topics", "-m", path, "--create", "--replication", "1"})
	out, _ := clitest.Run(t, clitest.ExitFailure, []string{"doctor", "-m", path})
	// Nothing listens at the endpoint, and one broker holds one copy.
	clitest.Has(t, out, "warning  endpoints.reachable", "warning  replication.factor", "ok       topics.settings",
		" 0 broken: workers can run on this Kafka, see the warnings; 1 function endpoint cannot be reached\n")
	clitest.Run(t, clitest.ExitFailure, []string{"doctor", "-m", path, "--endpoints=false", "--strict"})
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"doctor", "-m", path, "--endpoints=false", "--topic", "greetings"})
	clitest.Has(t, out, "unknown  endpoints.reachable", "egress.topics", "greetings: does not exist")
	out, stderr := clitest.Run(t, clitest.ExitFailure, []string{"doctor", "-m", path, "--transaction-timeout", "20m"})
	clitest.Has(t, out, "broken ", "limits.transaction-timeout", "workers need 1200000")
	if stderr != "" {
		t.Errorf("the report is all there is to say, and this was said too: %q", stderr)
	}
}

func TestDoctorPrintsForPrograms(t *testing.T) {
	virtual.Test(t, testDoctorPrintsForPrograms)
}

func testDoctorPrintsForPrograms(t *testing.T) {
	addr := clitest.StartBroker(t)
	out, _ := clitest.Run(t, clitest.ExitFailure, []string{"doctor", "-m", clitest.WriteModule(t, clitest.GreeterAt("http://"+clitest.ClosedPort(t)), addr), "--output", "json"})
	var report struct {
		Application string
		Findings    []struct{ ID, Status, Subject, Advice string }
	}
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatal(err)
	}
	for _, f := range report.Findings {
		if f.ID == "ingress.topics" && f.Status == "broken" && f.Subject == "names" && strings.Contains(f.Advice, "--create") && report.Application == "greeter" {
			return
		}
	}
	t.Fatalf("the missing ingress topic is not told:\n%s", out)
}

func TestDoctorSaysThatNobodyAnswers(t *testing.T) {
	virtual.Test(t, testDoctorSaysThatNobodyAnswers)
}

func testDoctorSaysThatNobodyAnswers(t *testing.T) {
	out, _ := clitest.Run(t, clitest.ExitFailure, []string{"doctor", "-m", clitest.WriteModule(t, clitest.GreeterAt("http://"+clitest.ClosedPort(t)), "127.0.0.1:1")})
	clitest.Has(t, out, "broken   brokers.reachable", "no broker answers at 127.0.0.1:1", "connection refused")
}

func TestDoctorWithoutAValidModuleEndsWithTwo(t *testing.T) {
	t.Parallel()
	_, stderr := clitest.Run(t, clitest.ExitUsage, []string{"doctor"})
	clitest.Has(t, stderr, "give --module FILE")
	_, stderr = clitest.Run(t, clitest.ExitUsage, []string{"doctor", "-m", clitest.WriteModule(t, strings.Replace(clitest.Greeter, "topics:", "topicz:", 1), "127.0.0.1:1")})
	clitest.Has(t, stderr, `did you mean "topics"?`)
	_, stderr = clitest.Run(t, clitest.ExitUsage, []string{"doctor", "-m", clitest.WriteModule(t, clitest.Greeter, "127.0.0.1:1"), "--output", "xml"})
	clitest.Has(t, stderr, "want text or json")
}
