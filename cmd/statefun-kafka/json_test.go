package main

import (
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestOlderCommandsPrintJSONWhenTheFlagAsksForIt(t *testing.T) {
	t.Parallel()
	inEnvironment := withEnv("STATEFUN_OUTPUT", "json") // which was there before these flags
	out, _ := run(t, exitOK, []string{"version", "--output", "json"})
	if found := document(t, out); found["os"] != runtime.GOOS || found["version"] == "" {
		t.Errorf("the version as JSON: %v", found)
	}
	out, _ = run(t, exitOK, []string{"version"}, inEnvironment)
	has(t, out, "statefun-kafka ")

	path := writeModule(t, strings.Replace(greeter, "topics:", "topicz:", 1), "127.0.0.1:1")
	out, stderr := run(t, exitUsage, []string{"validate", "--output", "json", path})
	found := document(t, out)
	unknown := found["problems"].([]any)[1].(map[string]any)
	if found["valid"] != false || unknown["file"] != path || unknown["line"] != 13. || unknown["hint"] != `did you mean "topics"?` || stderr != "" {
		t.Errorf("an invalid module as JSON: %v, and on standard error %q", found, stderr)
	}
	out, _ = run(t, exitOK, []string{"validate", "--output", "json", writeModule(t, greeter, "127.0.0.1:1")})
	if found := document(t, out); found["valid"] != true || len(found["problems"].([]any)) != 0 {
		t.Errorf("a valid module as JSON: %v", found)
	}
	missing := filepath.Join(t.TempDir(), "missing.yaml")
	out, _ = run(t, exitUsage, []string{"validate", "--output", "json", missing})
	has(t, out, "missing.yaml")
	document(t, out)
}

func TestTopicsPrintsOneDocumentAlsoWhenSomethingIsWrong(t *testing.T) {
	virtual.Test(t, testTopicsPrintsOneDocumentAlsoWhenSomethingIsWrong)
}

func testTopicsPrintsOneDocumentAlsoWhenSomethingIsWrong(t *testing.T) {
	args := []string{"topics", "--output", "json", "-m", writeModule(t, greeter, startBroker(t))}
	out, stderr := run(t, exitFailure, args)
	failure, _ := document(t, out)["error"].(map[string]any)
	if detail, _ := failure["detail"].(string); !strings.Contains(detail, "topic names, the ingress topic of greeter/names, does not exist") ||
		failure["exitCode"] != 1. {
		t.Errorf("the error as JSON: %v", failure)
	}
	has(t, stderr, "does not exist")
	out, _ = run(t, exitUsage, []string{"topics", "--output", "json"})
	if found := document(t, out); found["title"] != "Wrong usage" {
		t.Errorf("wrong usage as JSON: %v", found)
	}
}

func TestAFailedImportOrRestoreIsADocumentToo(t *testing.T) {
	virtual.Test(t, testAFailedImportOrRestoreIsADocumentToo)
}

func testAFailedImportOrRestoreIsADocumentToo(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing.file")
	flags := []string{missing, "--output", "json", "--module", writeModule(t, greeter, startBroker(t, broker.Topic{Name: "names", Partitions: 1}))}
	for _, command := range [][]string{{"state", "import"}, {"restore"}} {
		out, stderr := run(t, exitUsage, append(command, flags...))
		found := document(t, out)
		if detail, _ := found["detail"].(string); !strings.Contains(detail, "missing.file") || found["exitCode"] != 2. {
			t.Errorf("%v: the error as JSON: %v", command, found)
		}
		has(t, stderr, "missing.file")
	}
}
