package docs

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

func TestSlowTheGuideToFastAPIRunsAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, "docs/write/fastapi.md")
	interpreter, err := sdks.WebLibraries(t.Context())
	r.must(err)
	r.useInterpreter(interpreter)
	r.withAnyio()
	// The package is not installed, so pytest does not find the plugin by itself.
	r.environment = append(r.environment, "PYTEST_PLUGINS=statefun_kafka.pytest_plugin")
	r.follow(p, p.blocks, preparations...)
}
