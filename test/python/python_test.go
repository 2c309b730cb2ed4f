// Package python runs the tests of this project's Python SDK with python3. Package sdks runs them with the oldest and the newest Python.
package python

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

func TestOwnPythonSDK(t *testing.T) {
	interpreter, err := sdks.PythonTools(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := sdks.Pytest(t.Context(), interpreter, "../../python", t.TempDir(), "--ignore", "tests/official"); err != nil {
		t.Error(err)
	}
}
