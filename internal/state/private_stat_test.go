package state

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestAManifestIsFoundOnlyWithItsFolder(t *testing.T) {
	const name = "MANIFEST-000001"
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.WriteFile(name, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := private(dir).Stat(name); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a manifest in the working directory gives %v, want that it does not exist", err)
	}
	if _, err := private(dir).Stat(filepath.Join(dir, name)); err != nil {
		t.Errorf("a manifest with its folder is not found: %v", err)
	}
}
