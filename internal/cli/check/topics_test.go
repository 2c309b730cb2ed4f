package check_test

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestTopicsAreShownThenCreated(t *testing.T) {
	virtual.Test(t, testTopicsAreShownThenCreated)
}

func testTopicsAreShownThenCreated(t *testing.T) {
	addr := clitest.StartBroker(t)
	path := clitest.WriteModule(t, clitest.Greeter, addr)
	out, stderr := clitest.Run(t, clitest.ExitFailure, []string{"topics", "-m", path})
	clitest.Has(t, out, "TOPIC", "greeter-mailbox", "missing", "cleanup.policy=compact")
	clitest.Has(t, stderr, "topic names, the ingress topic of greeter/names, does not exist", "statefun-kafka topics --module "+path+" --create --create-ingress")
	create := []string{"topics", "-m", path, "--create", "--create-ingress", "--ingress-partitions", "3", "--topic", "greetings:2"}
	out, _ = clitest.Run(t, clitest.ExitOK, create)
	clitest.Has(t, out, "application greeter, 3 partitions, transaction version 2", "created")
	if strings.Contains(out, "missing") {
		t.Errorf("something is missing after the creation:\n%s", out)
	}
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"topics", "-m", path, "--output", "json"})
	clitest.Has(t, out, `"application": "greeter"`, `"name": "greeter-changelog"`, `"partitions": 3`, `"exists": true`, `"cleanup.policy": "compact"`)
}

func TestTopicsSaysWhatIsWrongBesideTheTable(t *testing.T) {
	virtual.Test(t, testTopicsSaysWhatIsWrongBesideTheTable)
}

func testTopicsSaysWhatIsWrongBesideTheTable(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 2}, broker.Topic{Name: "greeter-changelog", Partitions: 2})
	out, stderr := clitest.Run(t, clitest.ExitFailure, []string{"topics", "-m", clitest.WriteModule(t, clitest.Greeter, addr), "--create"})
	clitest.Has(t, out, "greeter-changelog", "exists", "missing")
	clitest.Has(t, stderr, "cleanup.policy is delete, want compact", "kafka-configs.sh --bootstrap-server "+addr)
}
