package transfer_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// loseCluster gives the application a new and empty cluster. What was heard on the old one is kept.
func (f *flock) loseCluster() {
	f.t.Helper()
	f.earlier, f.disks = f.heard(), f.t.TempDir()
	f.addr = clitest.StartBroker(f.t, broker.Topic{Name: "in", Partitions: 6}, broker.Topic{Name: "out", Partitions: 3})
	client, err := virtual.NewClient(kgo.SeedBrokers(f.addr))
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(client.Close)
	f.client, f.mailer = client, nil
}

// backup makes a backup by the command line.
func (f *flock) backup(n int) (path, said string) {
	f.t.Helper()
	path = filepath.Join(f.t.TempDir(), "app.backup.gz")
	said, _ = clitest.Run(f.t, clitest.ExitOK, []string{"backup", "--module", f.module(n), path})
	return path, said
}

// restoreThroughCrashes is cut short at every point in turn and run again, as rescaleThroughCrashes is.
func (f *flock) restoreThroughCrashes(path string, n int) *rescale.Report {
	f.t.Helper()
	crash := errors.New("crash")
	for point := 0; ; point++ {
		c := f.config(int32(n))
		c.Module = f.inProcess(n)
		passed, at := 0, ""
		c.At = func(name string) error {
			if passed++; passed <= point {
				return nil
			}
			at = name
			return crash
		}
		file, err := openBackup(path)
		if err != nil {
			f.t.Fatal(err)
		}
		report, err := rescale.Restore(context.Background(), c, file, false)
		_ = file.Close()
		if err == nil {
			f.t.Logf("%d points of interruption", point)
			return report
		}
		if !errors.Is(err, crash) {
			f.t.Fatalf("at point %d, %s: %v", point, at, err)
		}
		if at == "write/1" || at == "done" {
			_, said := clitest.Run(f.t, clitest.ExitFailure, []string{"topics", "--module", f.module(n)})
			clitest.Has(f.t, said, "topic app-rescale-journal: rescale is incomplete", "an interrupted restore is finished by running it again")
		}
	}
}

func TestAnApplicationGoesOnFromItsBackupOnAnotherCluster(t *testing.T) {
	virtual.Test(t, testAnApplicationGoesOnFromItsBackupOnAnotherCluster)
}

func testAnApplicationGoesOnFromItsBackupOnAnotherCluster(t *testing.T) {
	f := newFlock(t)
	f.blocked.Store(true)
	ids := make([]string, 30)
	stop := f.start(4)
	f.together(func() {
		for i := range ids {
			ids[i] = fmt.Sprintf("id-%d", i)
			f.send(ids[i], fmt.Sprintf("send x%d", i%7))
			f.send(ids[i], "timer a")
			f.send(ids[i], "later")
		}
	})
	f.await(func(address string) bool { return strings.HasPrefix(address, "f/id-") })
	stop()
	f.together(func() {
		for i, id := range ids {
			f.mail("app-mailbox", 4, id, fmt.Sprintf("send x%d", i%7))
		}
	})
	if err := f.client.ProduceSync(t.Context(), &kgo.Record{Topic: "app-mailbox", Key: []byte("no message"), Value: []byte{1, 255}}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	path, said := f.backup(4)
	clitest.Has(t, said, "application app: backed up", "30 of these rows were unread messages", "invalid")

	f.loseCluster()
	report := f.restoreThroughCrashes(path, 7)
	if report.State != rescale.StateRestored || report.FromPartitions != 4 || report.ToPartitions != 7 || report.Unread != 30 || len(report.Begun["in"]) != 6 {
		t.Fatalf("%+v", report)
	}
	f.blocked.Store(false)
	stop = f.start(7)
	f.together(func() {
		for _, id := range ids {
			f.send(id, "cancel a")
			f.send(id, "note")
		}
	})
	f.await(func(string) bool { return true })
	stop()
	f.check()
	for _, r := range committed(t, f.addr, "app-changelog") {
		if r.Value != nil && r.Key[0] == state.KindTimer {
			f.checkGone(r)
		}
	}
}

// checkGone wants a later tombstone for the row of a delayed message.
func (f *flock) checkGone(timer *kgo.Record) {
	f.t.Helper()
	for _, r := range committed(f.t, f.addr, "app-changelog") {
		if r.Partition == timer.Partition && r.Offset > timer.Offset && string(r.Key) == string(timer.Key) && r.Value == nil {
			return
		}
	}
	f.t.Errorf("the delayed message %x is left", timer.Key)
}

// TestACopyReadsOnFromThePositions restores a backup beside the application, under another id: the ingress topic is the same one.
func TestACopyReadsOnFromThePositions(t *testing.T) {
	virtual.Test(t, testACopyReadsOnFromThePositions)
}

func testACopyReadsOnFromThePositions(t *testing.T) {
	f := newFlock(t)
	stop := f.start(4)
	f.together(func() {
		for i := range 20 {
			f.send(fmt.Sprintf("id-%d", i), "send neighbour")
		}
	})
	f.await(func(string) bool { return true })
	path, _ := f.backup(4) // while it runs
	module := f.module(4)
	_, said := clitest.Run(t, clitest.ExitFailure, []string{"restore", "--module", module, path})
	clitest.Has(t, said, "application app runs on this cluster", "--application-id")
	stop()
	_, said = clitest.Run(t, clitest.ExitFailure, []string{"restore", "--module", module, path})
	clitest.Has(t, said, "application app has run on this cluster", "app-changelog", "--application-id")

	f.text = strings.NewReplacer("id: app", "id: other", "consumerGroupId: app", "consumerGroupId: other").Replace(f.text)
	f.disks = t.TempDir()
	other := f.module(3)
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"restore", "--module", other, "--dry-run", path})
	clitest.Has(t, out, "application other: dry run, 4 partitions to 3", "topic in resumes at its offsets in the backup")
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"restore", "--module", other, path})
	clitest.Has(t, out, "application other: restored, 4 partitions to 3", "topic in resumes at its offsets in the backup")
	f.together(func() {
		for i := range 20 {
			f.send(fmt.Sprintf("id-%d", i), "send neighbour")
		}
	})
	stop = f.start(3)
	f.await(func(string) bool { return true })
	stop()
	f.check()
}

// TestTheTopicsOfAnApplicationAreLost restores them on the same cluster, where the group has read on since the backup: what came after it is
// processed again.
func TestTheTopicsOfAnApplicationAreLost(t *testing.T) {
	virtual.Test(t, testTheTopicsOfAnApplicationAreLost)
}

func testTheTopicsOfAnApplicationAreLost(t *testing.T) {
	f := newFlock(t)
	stop := f.start(4)
	f.send("id-1", "note")
	f.await(func(string) bool { return true })
	path, _ := f.backup(4)
	f.send("id-1", "note")
	f.await(func(string) bool { return true })
	stop()
	if _, err := kadm.NewClient(f.client).DeleteTopics(t.Context(), "app-changelog", "app-mailbox"); err != nil {
		t.Fatal(err)
	}
	f.disks = t.TempDir()
	clitest.Run(t, clitest.ExitOK, []string{"restore", "--module", f.module(4), path})
	stop = f.start(4)
	wait.Until(t, "the second note is processed again", func() bool { return len(f.heard()["f/id-1"]) == 3 })
	stop()
	if got := fmt.Sprint(f.heard()["f/id-1"]); got != "[1 1 note 2 2 note 2 2 note]" {
		t.Error(got)
	}
}

func TestADamagedBackupIsRefusedBeforeAnythingIsWritten(t *testing.T) {
	virtual.Test(t, testADamagedBackupIsRefusedBeforeAnythingIsWritten)
}

func testADamagedBackupIsRefusedBeforeAnythingIsWritten(t *testing.T) {
	f := newFlock(t)
	f.start(4)()
	path, _ := f.backup(4)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	f.loseCluster()
	module := f.module(4)
	if err := os.WriteFile(path, whole[:len(whole)-20], 0o644); err != nil {
		t.Fatal(err)
	}
	_, said := clitest.Run(t, clitest.ExitFailure, []string{"restore", "--module", module, path})
	clitest.Has(t, said, "the backup is damaged at byte", "use another copy")
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"topics", "--module", module})
	clitest.Has(t, out, "missing")
	states := filepath.Join(t.TempDir(), "states.jsonl")
	if err := os.WriteFile(states, []byte(`{"export":{"version":1}}`+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	_, said = clitest.Run(t, clitest.ExitFailure, []string{"restore", "--module", module, states})
	clitest.Has(t, said, "the file is no backup")
	clitest.Run(t, clitest.ExitUsage, []string{"restore", "--module", module})
	clitest.Run(t, clitest.ExitUsage, []string{"restore", "--module", module, "--partitions", "-1", path})
	clitest.Run(t, clitest.ExitUsage, []string{"backup", "--module", module})
}

// TestAnotherBackupDoesNotCompleteARestore interrupts a restore that lacks only its end, and goes on with another file.
func TestAnotherBackupDoesNotCompleteARestore(t *testing.T) {
	virtual.Test(t, testAnotherBackupDoesNotCompleteARestore)
}

func testAnotherBackupDoesNotCompleteARestore(t *testing.T) {
	f := newFlock(t)
	stop := f.start(4)
	f.send("id-1", "note")
	f.await(func(string) bool { return true })
	first, _ := f.backup(4)
	second, _ := f.backup(4)
	stop()
	f.loseCluster()
	c, crash := f.config(4), errors.New("crash")
	c.Module = f.inProcess(4)
	c.At = func(point string) error {
		if point == "done" {
			return crash
		}
		return nil
	}
	file, err := openBackup(first)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := rescale.Restore(t.Context(), c, file, false); !errors.Is(err, crash) {
		t.Fatal(err)
	}
	module := f.module(4)
	_, said := clitest.Run(t, clitest.ExitFailure, []string{"restore", "--module", module, second})
	clitest.Has(t, said, "another backup is restored already", "delete the topics app-changelog and app-mailbox")
	f.start(4)() // from the first one
}

// TestAnInterruptedRestoreIsUndone deletes what a restore has written, by the command that undoes a rescale.
func TestAnInterruptedRestoreIsUndone(t *testing.T) {
	virtual.Test(t, testAnInterruptedRestoreIsUndone)
}

func testAnInterruptedRestoreIsUndone(t *testing.T) {
	f := newFlock(t)
	stop := f.start(4)
	f.send("id-1", "note")
	f.await(func(string) bool { return true })
	stop()
	path, _ := f.backup(4)
	f.loseCluster()
	for _, at := range []string{"create", "switch"} { // without topics, and with all of them
		c, crash := f.config(4), errors.New("crash")
		c.Module = f.inProcess(4)
		c.At = func(point string) error {
			if point == at {
				return crash
			}
			return nil
		}
		file, err := openBackup(path)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if _, err := rescale.Restore(context.Background(), c, file, false); !errors.Is(err, crash) {
			t.Fatal(err)
		}
		_, said := f.command(clitest.ExitFailure, "--partitions", "3")
		clitest.Has(t, said, "a restore of application app is incomplete")
		out, _ := f.command(clitest.ExitOK, "--abort")
		clitest.Has(t, out, "aborted")
	}
	f.earlier, f.next, f.want = nil, map[string]int{}, map[string][]string{}
	stop = f.start(4) // it is new again
	f.send("id-1", "note")
	f.await(func(string) bool { return true })
	stop()
	f.check()
}

// TestPausedFunctionsStayPaused carries a pause of a function, which each partition has a row of, through a rescale and a backup.
func TestPausedFunctionsStayPaused(t *testing.T) {
	virtual.Test(t, testPausedFunctionsStayPaused)
}

func testPausedFunctionsStayPaused(t *testing.T) {
	f := newFlock(t)
	f.start(4)()
	fn := protocol.TypeName{Namespace: "t", Name: "f"}
	client, err := virtual.NewClient(kgo.SeedBrokers(f.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for p, id := range router.IDs(4) {
		if err := client.ProduceSync(t.Context(), changelog.Encode("app-changelog", int32(p), task.FunctionPause(id, fn, "ann"))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	f.command(clitest.ExitOK, "--partitions", "6")
	path, _ := f.backup(6)
	f.loseCluster()
	clitest.Run(t, clitest.ExitOK, []string{"restore", "--module", f.module(3), path})
	paused := map[int32]bool{}
	for _, r := range committed(t, f.addr, "app-changelog") {
		if a, name, err := state.ParseValueKey(r.Key); err == nil {
			if got, is := task.ParseFunctionPause(a, name); is && got == fn {
				paused[r.Partition] = true
			}
		}
	}
	if len(paused) != 3 {
		t.Errorf("the function is paused in partitions %v", paused)
	}
	stop := f.start(3)
	f.send("id-1", "note")
	time.Sleep(300 * time.Millisecond)
	stop()
	if heard := f.heard(); len(heard) > 0 {
		t.Errorf("a paused function was called: %v", heard)
	}
}

// openBackup opens a file that backup has written.
func openBackup(path string) (io.ReadCloser, error) {
	data, err := os.ReadFile(path)
	if strings.HasSuffix(path, ".gz") && err == nil {
		return gzip.NewReader(bytes.NewReader(data))
	}
	return io.NopCloser(bytes.NewReader(data)), err
}
