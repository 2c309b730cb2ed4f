//go:build unix

package embedded

import (
	"os"
	"syscall"
	"testing"
)

func TestAFolderOfAnotherUserIsNotMine(t *testing.T) {
	t.Parallel()
	info, err := os.Lstat(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if !mine(info) {
		t.Error("a folder of this user is taken for another's")
	}
	if info.Sys().(*syscall.Stat_t).Uid++; mine(info) {
		t.Error("a folder of another user is taken for this one's")
	}
}
