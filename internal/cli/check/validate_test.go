package check_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
)

func TestValidatePrintsEveryProblemOfAllFilesWithItsPlace(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a, b := filepath.Join(dir, "a.yaml"), filepath.Join(dir, "b.yaml")
	wrong := strings.Replace(clitest.Greeter, "topics:", "topicz:", 1)
	for path, text := range map[string]string{a: wrong, b: "kind: io.statefun.kafka.v1/egres\nspec: {}\n"} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	out, _ := clitest.Run(t, clitest.ExitUsage, []string{"validate", a, "--module", b})
	clitest.Has(t, out, a+":13:3: ", `did you mean "topics"?`, b+":1:", `did you mean "io.statefun.kafka.v1/egress"?`, " problems, ")
}

func TestValidateLooksAtTheClientProperties(t *testing.T) {
	t.Parallel()
	text := strings.Replace(clitest.Greeter, "  consumerGroupId: greeter\n", "  consumerGroupId: greeter\n  properties:\n    - max.poll.records: 3\n    - fetch.min.byte: 3\n", 1)
	path := clitest.WriteModule(t, text, "127.0.0.1:1")
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"validate", path})
	clitest.Has(t, out, path+":13:7: warning: ", `did you mean "fetch.min.bytes"?`, "3 warnings")
	path = clitest.WriteModule(t, strings.Replace(text, "    - fetch.min.byte: 3\n", "", 1), "127.0.0.1:1")
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"validate", path})
	clitest.Has(t, out, path+":12:7: warning: ", "max.poll.records has no effect",
		"valid: application greeter on 127.0.0.1:1, 1 endpoint, 1 ingress reading names, 1 egress, 2 warnings")
}

func TestModuleMayTakeItsAddressFromTheEnvironment(t *testing.T) {
	t.Parallel()
	path := clitest.WriteModule(t, clitest.Greeter, "${KAFKA}")
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"validate", path}, clitest.WithEnv("KAFKA", "kafka:9092"))
	clitest.Has(t, out, "application greeter on kafka:9092")
}
