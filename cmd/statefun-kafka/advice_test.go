package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// runAdvised runs the command of this program that a text advises, as it stands there.
func runAdvised(t *testing.T, text, pattern string) (out string) {
	t.Helper()
	advised := regexp.MustCompile(`statefun-kafka (` + pattern + `)`).FindStringSubmatch(text)
	if advised == nil {
		t.Fatalf("no command like %q is advised:\n%s", pattern, text)
	}
	out, _ = clitest.Run(t, clitest.ExitOK, strings.Fields(advised[1]))
	return out
}

func TestAdvisedCommandsWorkAsTheyArePrinted(t *testing.T) {
	virtual.Test(t, testAdvisedCommandsWorkAsTheyArePrinted)
}

func testAdvisedCommandsWorkAsTheyArePrinted(t *testing.T) {
	addr := clitest.StartBroker(t)
	path := clitest.WriteModule(t, clitest.Greeter, "nowhere:1")
	flags := []string{"--module", path, "--brokers", addr}

	_, stderr := clitest.Run(t, clitest.ExitFailure, append([]string{"run", "--admin-addr", "127.0.0.1:0", "--state-dir", filepath.Join(t.TempDir(), "state")}, flags...))
	clitest.Has(t, runAdvised(t, stderr, `topics .* --create-ingress`), "created")

	out, _ := clitest.Run(t, clitest.ExitOK, append([]string{"doctor", "--endpoints=false", "--topic", "greetings"}, flags...))
	runAdvised(t, out, `topics .* --create --topic greetings`)
	out, _ = clitest.Run(t, clitest.ExitOK, append([]string{"doctor", "--endpoints=false", "--topic", "greetings"}, flags...))
	clitest.Has(t, out, "ok  egress.topics  1 topic exists")

	_, stderr = clitest.Run(t, clitest.ExitFailure, append([]string{"send", "--topic", "audit", "ada=1"}, flags...))
	runAdvised(t, stderr, `topics .* --create --topic audit`)
	clitest.Run(t, clitest.ExitOK, append([]string{"send", "--topic", "audit", "ada=1"}, flags...))
}
