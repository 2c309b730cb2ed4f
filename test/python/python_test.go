// Package python runs the quick tests of this project's Python SDK with python3. Package sdks
// runs all of them with the oldest and the newest Python.
package python

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/tiers"
)

func TestOwnPythonSDK(t *testing.T) {
	interpreter, err := sdks.PythonTools(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	table, err := tiers.Read("../..")
	if err != nil {
		t.Fatal(err)
	}
	quick := append(table.PythonArguments("--deselect"), "--ignore", "tests/official")
	if err := sdks.Pytest(t.Context(), interpreter, "../../python", t.TempDir(), quick...); err != nil {
		t.Error(err)
	}
}
