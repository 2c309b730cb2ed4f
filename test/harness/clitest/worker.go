package clitest

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// StartBroker runs a broker in memory until the test ends, and returns its address.
func StartBroker(t *testing.T, topics ...broker.Topic) string {
	t.Helper()
	b, err := broker.Start(broker.Config{Topics: topics, Listen: memnet.Listen})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return b.Addr()
}

// WriteModule writes a module for the broker and returns its path.
func WriteModule(t *testing.T, text, brokerAddr string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "module.yaml")
	if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, "BROKER", brokerAddr)), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// WriteText writes a temporary file and returns its path.
func WriteText(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// DevArgs returns the command line of dev for a module, with free ports and a temporary state folder.
func DevArgs(t *testing.T, path string, more ...string) []string {
	t.Helper()
	return append([]string{"dev", "-m", path, "--broker-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0",
		"--state-dir", filepath.Join(t.TempDir(), "state"), "--log-format", "text"}, more...)
}

// AdminPattern finds the admin address in a worker's log.
const AdminPattern = `admin=(127\.0\.0\.1:\d+)`

// AwaitReady waits until the admin server answers ready.
func AwaitReady(t *testing.T, c *Command, adminAddr string) {
	t.Helper()
	var answer string
	_, ready := wait.Poll(t.Context(), func() (code int, _ bool) {
		code, answer = Get(t, "http://"+adminAddr+"/readyz?verbose")
		return code, code == http.StatusOK
	})
	if !ready {
		t.Fatalf("not ready: %s\n%s", answer, c.Err)
	}
}
