package worker

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

func TestARebuildTakesThePackageOfTheFirstBuild(t *testing.T) {
	t.Chdir(t.TempDir())
	folder := t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "main.go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	ofFiles := &debug.BuildInfo{Path: "command-line-arguments"}
	if got := sourcesOf(ofFiles, filepath.Join(folder, "main.go")).mainPackage; got != folder {
		t.Errorf("after go run with a file, the package is %q, want %q", got, folder)
	}
	if got := sourcesOf(&debug.BuildInfo{Path: "shop/cmd/shop"}, "shop/cmd/shop/main.go").mainPackage; got != "shop/cmd/shop" {
		t.Errorf("after go run with a folder, the package is %q", got)
	}
	if _, err := sourcesOf(ofFiles, "./main.go").list(t.Context()); err == nil || !strings.Contains(err.Error(), "package is not known") {
		t.Errorf("with a trimmed path of another folder, the error is %v", err)
	}
}

func TestARebuildAsksGitOnlyIfTheFirstBuildDid(t *testing.T) {
	for key, want := range map[string]bool{"vcs": true, "GOOS": false} {
		s := sourcesOf(&debug.BuildInfo{Path: "shop", Settings: []debug.BuildSetting{{Key: key}}}, "")
		if asks := !slices.Contains(s.flags, "-buildvcs=false"); asks != want {
			t.Errorf("with the setting %s, the flags are %q", key, s.flags)
		}
	}
}

func TestLinkerFlagsAreUnknownAfterTrimpath(t *testing.T) {
	trimmed := sourcesOf(&debug.BuildInfo{Path: "shop", Settings: []debug.BuildSetting{{Key: "-trimpath", Value: "true"}}}, "")
	for _, flags := range []string{"", "-ldflags=-w"} {
		t.Setenv("GOFLAGS", flags)
		if !trimmed.mayLoseLinkerFlags() || sourcesOf(&debug.BuildInfo{Path: "shop"}, "").mayLoseLinkerFlags() {
			t.Errorf("with GOFLAGS=%s, a trimmed program may lose them, and no other", flags)
		}
	}
}
