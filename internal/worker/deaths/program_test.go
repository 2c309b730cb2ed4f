package deaths

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestAProgramIsNotTakenForTheOneThatHasReplacedItsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "program")
	deploy := func(code string) func() string {
		if err := errors.Join(os.WriteFile(path+".new", []byte(code), 0o600), os.Rename(path+".new", path)); err != nil {
			t.Fatal(err)
		}
		return digestOfFile(path)
	}
	broken, fixed, again := deploy("broken"), deploy("fixed"), deploy("broken")
	if broken() == fixed() || broken() != again() {
		t.Errorf("the broken program is %s and %s, and the fixed one %s", broken(), again(), fixed())
	}
}
