package docs

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

func TestSlowTheGuideToDjangoRunsAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, "docs/write/django.md")
	interpreter, err := sdks.WebLibraries(t.Context())
	r.must(err)
	r.useInterpreter(interpreter)
	// The control socket of gunicorn would be in the user's home folder.
	r.environment = append(r.environment, "GUNICORN_CMD_ARGS=--no-control-socket", "no_proxy=*")
	r.follow(p, p.blocks, preparations...)
}
