package realregistry

import (
	"os"
	"path/filepath"
	"testing"
)

func TestNewestJava(t *testing.T) {
	homes := []string{t.TempDir()} // no Java
	for _, version := range []string{"1.8.0_452", "17.0.15", "25.0.3", "21"} {
		home := t.TempDir()
		if err := os.WriteFile(filepath.Join(home, "release"), []byte("IMPLEMENTOR=\"x\"\nJAVA_VERSION=\""+version+"\"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		homes = append(homes, home)
	}
	if got, want := newestJava(homes), filepath.Join(homes[3], "bin", "java"); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got := newestJava(homes[:3]); got != "" {
		t.Errorf("%s is too old", got)
	}
}
