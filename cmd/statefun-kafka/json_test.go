package main

import (
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestOlderCommandsPrintJSONWhenTheFlagAsksForIt(t *testing.T) {
	t.Parallel()
	inEnvironment := clitest.WithEnv("STATEFUN_OUTPUT", "json") // which was there before these flags
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"version", "--output", "json"})
	if found := clitest.Document(t, out); found["os"] != runtime.GOOS || found["version"] == "" {
		t.Errorf("the version as JSON: %v", found)
	}
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"version"}, inEnvironment)
	clitest.Has(t, out, "statefun-kafka ")

	path := clitest.WriteModule(t, strings.Replace(clitest.Greeter, "topics:", "topicz:", 1), "127.0.0.1:1")
	out, stderr := clitest.Run(t, clitest.ExitUsage, []string{"validate", "--output", "json", path})
	found := clitest.Document(t, out)
	unknown := found["problems"].([]any)[1].(map[string]any)
	if found["valid"] != false || unknown["file"] != path || unknown["line"] != 13. || unknown["hint"] != `did you mean "topics"?` || stderr != "" {
		t.Errorf("an invalid module as JSON: %v, and on standard error %q", found, stderr)
	}
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"validate", "--output", "json", clitest.WriteModule(t, clitest.Greeter, "127.0.0.1:1")})
	if found := clitest.Document(t, out); found["valid"] != true || len(found["problems"].([]any)) != 0 {
		t.Errorf("a valid module as JSON: %v", found)
	}
	missing := filepath.Join(t.TempDir(), "missing.yaml")
	out, _ = clitest.Run(t, clitest.ExitUsage, []string{"validate", "--output", "json", missing})
	clitest.Has(t, out, "missing.yaml")
	clitest.Document(t, out)
}

func TestTopicsPrintsOneDocumentAlsoWhenSomethingIsWrong(t *testing.T) {
	virtual.Test(t, testTopicsPrintsOneDocumentAlsoWhenSomethingIsWrong)
}

func testTopicsPrintsOneDocumentAlsoWhenSomethingIsWrong(t *testing.T) {
	args := []string{"topics", "--output", "json", "-m", clitest.WriteModule(t, clitest.Greeter, clitest.StartBroker(t))}
	out, stderr := clitest.Run(t, clitest.ExitFailure, args)
	failure, _ := clitest.Document(t, out)["error"].(map[string]any)
	if detail, _ := failure["detail"].(string); !strings.Contains(detail, "topic names, the ingress topic of greeter/names, does not exist") ||
		failure["exitCode"] != 1. {
		t.Errorf("the error as JSON: %v", failure)
	}
	clitest.Has(t, stderr, "does not exist")
	out, _ = clitest.Run(t, clitest.ExitUsage, []string{"topics", "--output", "json"})
	if found := clitest.Document(t, out); found["title"] != "Wrong usage" {
		t.Errorf("wrong usage as JSON: %v", found)
	}
}

func TestAFailedImportOrRestoreIsADocumentToo(t *testing.T) {
	virtual.Test(t, testAFailedImportOrRestoreIsADocumentToo)
}

func testAFailedImportOrRestoreIsADocumentToo(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing.file")
	flags := []string{missing, "--output", "json", "--module", clitest.WriteModule(t, clitest.Greeter, clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1}))}
	for _, command := range [][]string{{"state", "import"}, {"restore"}} {
		out, stderr := clitest.Run(t, clitest.ExitUsage, append(command, flags...))
		found := clitest.Document(t, out)
		if detail, _ := found["detail"].(string); !strings.Contains(detail, "missing.file") || found["exitCode"] != 2. {
			t.Errorf("%v: the error as JSON: %v", command, found)
		}
		clitest.Has(t, stderr, "missing.file")
	}
}
