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
	list := exec.Command("go", "list", "-export", "-f", "{{.Export}}", modulePath+"/changelog")
	list.Stderr = os.Stderr
	name, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	archive, err := os.ReadFile(strings.TrimSpace(string(name)))
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(archive, []byte("pebble/v2/internal/manifest.")) {
		t.Error("the compiled package changelog holds Pebble's generic code: a field or method of state.Store leads to pebble.DB; see dbOf in internal/state")
	}
}
