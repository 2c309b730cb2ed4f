package check_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
)

func TestValidatePrintsTheModuleAsItWasUnderstood(t *testing.T) {
	t.Parallel()
	path := clitest.WriteModule(t, clitest.Greeter+"  properties: [{ssl.key.password: hunter2}]\n", "kafka:9092")
	out, stderr := clitest.Run(t, clitest.ExitOK, []string{"validate", "--print", path})
	clitest.Has(t, stderr, "warning: ", "valid: application ")
	clitest.Has(t, out, "kind: statefun-kafka.v1/application\n", "  stateCache: 64mb\n", `ssl.key.password: "[hidden]"`)
	if strings.Contains(out, "hunter2") || strings.Contains(out, "valid: ") {
		t.Errorf("the output is not the module alone, without secrets:\n%s", out)
	}

	printed := filepath.Join(t.TempDir(), "printed.yaml")
	if err := os.WriteFile(printed, []byte(out), 0o600); err != nil {
		t.Fatal(err)
	}
	if again, _ := clitest.Run(t, clitest.ExitOK, []string{"validate", "--print", printed}); again != out {
		t.Errorf("printed again it is\n%s\nand was\n%s", again, out)
	}

	out, _ = clitest.Run(t, clitest.ExitOK, []string{"validate", "--print", "--output", "json", path})
	var documents []struct {
		Kind string
		Spec map[string]any
	}
	if err := json.Unmarshal([]byte(out), &documents); err != nil {
		t.Fatal(err)
	}
	if len(documents) < 3 || documents[0].Kind != "statefun-kafka.v1/application" || documents[0].Spec["brokers"] != "kafka:9092" {
		t.Errorf("as JSON it is %s", out)
	}
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"validate", path}, clitest.WithEnv("STATEFUN_OUTPUT", "json"))
	clitest.Has(t, out, "valid: application ")
}

func TestValidatePrintsNothingOfAModuleWithProblems(t *testing.T) {
	t.Parallel()
	path := clitest.WriteModule(t, clitest.Greeter+"---\nkind: nothing\nspec: {}\n", "kafka:9092")
	out, stderr := clitest.Run(t, clitest.ExitUsage, []string{"validate", "--print", path})
	clitest.Has(t, stderr, `"nothing" is not a kind`, "1 problem")
	if out != "" {
		t.Errorf("printed %q", out)
	}
}
