package check_test

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
)

func TestSchemaPrintsOneJSONDocument(t *testing.T) {
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"schema"})
	if clitest.Document(t, out)["$schema"] == nil {
		t.Errorf("the output names no draft of JSON Schema: %.200s", out)
	}
	clitest.Has(t, out, "io.statefun.kafka.v1/ingress", "urlPathTemplate")
}
