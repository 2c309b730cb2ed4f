//go:build unix

package embedded_test

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/embedded"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestWhatAKilledDevelopmentRunLeavesIsSweptAndWhatALivingOneHasIsNot(t *testing.T) {
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	folders := func() []string {
		found, err := filepath.Glob(filepath.Join(temporary, "statefun-dev-*", "counter-*"))
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	living, _ := devChild(t)
	_, kill := devChild(t)
	if n := len(folders()); n != 2 {
		t.Fatalf("two processes have %d folders: %v", n, folders())
	}
	kill()
	if n := len(folders()); n != 2 {
		t.Fatalf("a killed process cannot remove its folder, and there are %d", n)
	}
	app, _ := counterApp(embedded.Options{DevBroker: true, Logger: testLog()})
	stop := start(t, app)
	awaitReady(t, app)
	if n := len(folders()); n != 2 {
		t.Errorf("the living one and this one have %d folders: %v", n, folders())
	}
	stop()
	left := folders()
	if len(left) != 1 {
		t.Fatalf("the living one has %d folders: %v", len(left), left)
	}
	if _, err := os.Stat(filepath.Join(left[0], "state", "identity.json")); err != nil {
		t.Errorf("the state of the living one: %v", err)
	}
	select {
	case <-living:
		t.Error("the living one has ended")
	default:
	}
}

// devChild starts a process with an application on a development broker, and waits until that is ready.
func devChild(t *testing.T) (says <-chan string, kill func()) {
	t.Helper()
	says, kill = spawn(t, "dev", "", "")
	if line := wait.Receive(t, "the child", says); line != "ready" {
		t.Fatalf("the child says %q", line)
	}
	return says, kill
}

func TestManyDevelopmentRunsAtOnceHaveFoldersOfTheirOwnAndLeaveNothing(t *testing.T) {
	virtual.Serial(t, testManyDevelopmentRunsAtOnceHaveFoldersOfTheirOwnAndLeaveNothing)
}

func testManyDevelopmentRunsAtOnceHaveFoldersOfTheirOwnAndLeaveNothing(t *testing.T) {
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	var running []func()
	for range 6 {
		app, _ := counterApp(embedded.Options{DevBroker: true, Logger: testLog()})
		running = append(running, start(t, app))
	}
	var ending sync.WaitGroup
	for _, stop := range running {
		ending.Go(stop)
	}
	ending.Wait()
	if left, err := os.ReadDir(temporary); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestAFolderThatAnotherUserHasMadeIsLeftAlone(t *testing.T) {
	virtual.Serial(t, testAFolderThatAnotherUserHasMadeIsLeftAlone)
}

func testAFolderThatAnotherUserHasMadeIsLeftAlone(t *testing.T) {
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	theirs := filepath.Join(temporary, fmt.Sprintf("statefun-dev-%d", os.Getuid()))
	if err := os.MkdirAll(filepath.Join(theirs, "trap"), 0o700); err != nil {
		t.Fatal(err)
	}
	// Only root can give a folder away. For other users the test has one that is open to all, which is not theirs alone either.
	if os.Chown(theirs, os.Getuid()+1, -1) != nil {
		if err := os.Chmod(theirs, 0o777); err != nil {
			t.Fatal(err)
		}
	}
	app, _ := counterApp(embedded.Options{DevBroker: true, Logger: testLog()})
	stop := start(t, app)
	awaitReady(t, app)
	if found, err := os.ReadDir(theirs); err != nil || len(found) != 1 || found[0].Name() != "trap" {
		t.Errorf("the folder of another user has %v, %v", found, err)
	}
	stop()
	if left, err := os.ReadDir(temporary); err != nil || len(left) != 1 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
