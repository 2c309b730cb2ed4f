package process

import (
	"os"
	"path/filepath"
	"testing"
)

// Packages share a file, which the next build must not change under those that run it.
func TestASharedProgramIsTheCallers(t *testing.T) {
	folder := t.TempDir()
	shared, path := filepath.Join(folder, "shared"), filepath.Join(folder, "program")
	for _, version := range []string{"one", "two"} {
		if err := os.WriteFile(shared+".new", []byte(version), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(shared+".new", shared); err != nil {
			t.Fatal(err)
		}
		if text, err := os.ReadFile(path); version == "two" && (err != nil || string(text) != "one") {
			t.Errorf("the next build made %q of the program (%v)", text, err)
		}
		if err := place(t.Context(), shared, path); err != nil {
			t.Fatal(err)
		}
		if text, err := os.ReadFile(path); err != nil || string(text) != version {
			t.Errorf("the program is %q, %v, not %q", text, err, version)
		}
	}
}
