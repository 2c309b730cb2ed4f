package state

import "testing"

func TestATmpfsIsToldFromOtherFileSystems(t *testing.T) {
	for dir, want := range map[string]bool{"/dev/shm": true, "/proc": false} {
		if onTmpfs(dir) != want {
			t.Errorf("%s is on a tmpfs: %v", dir, !want)
		}
	}
}
