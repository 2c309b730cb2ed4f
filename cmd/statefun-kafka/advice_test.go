package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// runAdvised runs the command of this program that a text advises, as it stands there.
func runAdvised(t *testing.T, text, pattern string) (out string) {
	t.Helper()
	advised := regexp.MustCompile(`statefun-kafka (` + pattern + `)`).FindStringSubmatch(text)
	if advised == nil {
		t.Fatalf("no command like %q is advised:\n%s", pattern, text)
	}
	out, _ = run(t, exitOK, strings.Fields(advised[1]))
	return out
}

func TestAdvisedCommandsWorkAsTheyArePrinted(t *testing.T) {
	virtual.Test(t, testAdvisedCommandsWorkAsTheyArePrinted)
}

func testAdvisedCommandsWorkAsTheyArePrinted(t *testing.T) {
	addr := startBroker(t)
	path := writeModule(t, greeter, "nowhere:1")
	flags := []string{"--module", path, "--brokers", addr}

	_, stderr := run(t, exitFailure, append([]string{"run", "--admin-addr", "127.0.0.1:0", "--state-dir", filepath.Join(t.TempDir(), "state")}, flags...))
	has(t, runAdvised(t, stderr, `topics .* --create-ingress`), "created")

	out, _ := run(t, exitOK, append([]string{"doctor", "--endpoints=false", "--topic", "greetings"}, flags...))
	runAdvised(t, out, `topics .* --create --topic greetings`)
	out, _ = run(t, exitOK, append([]string{"doctor", "--endpoints=false", "--topic", "greetings"}, flags...))
	has(t, out, "ok  egress.topics  1 topic exists")

	_, stderr = run(t, exitFailure, append([]string{"send", "--topic", "audit", "ada=1"}, flags...))
	runAdvised(t, stderr, `topics .* --create --topic audit`)
	run(t, exitOK, append([]string{"send", "--topic", "audit", "ada=1"}, flags...))
}
