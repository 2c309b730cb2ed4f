package lint

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Package changelog is the smallest user of state.Store, and stands for all of them.
func TestUsersOfTheStoreDoNotCompilePebbleAgain(t *testing.T) {
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{.Dir}}{{if not .DepOnly}}\n{{.Export}}{{end}}", modulePath+"/changelog")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	folders, name := lines[:len(lines)-1], lines[len(lines)-1]
	// Go's cache of test results knows only what this process opens, and not what go list has read.
	// An opened folder stands for its files, and the top one has go.mod with Pebble's version.
	for _, folder := range append(folders, "../..") {
		if _, err := os.ReadDir(folder); err != nil {
			t.Fatal(err)
		}
	}
	archive, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(archive, []byte("pebble/v2/internal/manifest.")) {
		t.Error("the compiled package changelog holds Pebble's generic code: a field or method of state.Store leads to pebble.DB; see dbOf in internal/state")
	}
}
