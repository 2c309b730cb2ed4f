package transfer_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// slowly is a network on which each answer with records takes longer than a command might be tempted to wait for one.
var slowly = clitest.FetchesTake(3200 * time.Millisecond)

// filledFlock is an application of two partitions that has stopped, with a state for each of its ids.
func filledFlock(t *testing.T) (f *flock, ids []string) {
	t.Helper()
	f = newFlock(t)
	stop := f.start(2)
	for i := range 20 {
		ids = append(ids, fmt.Sprint("id-", i))
	}
	f.sendAll(ids, "note")
	f.await(func(string) bool { return true })
	stop()
	return f, ids
}

// goesOn runs the application and wants it to have all its states.
func (f *flock) goesOn(n int, ids []string) {
	f.t.Helper()
	stop := f.start(n)
	f.sendAll(ids, "note")
	f.await(func(string) bool { return true })
	stop()
	f.check()
}

// states are the lines of an export, without the first, which says when it was made.
func states(t *testing.T, module string, settings ...clitest.Setting) []string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "states.jsonl")
	clitest.Run(t, clitest.ExitOK, []string{"state", "export", "--module", module, file}, settings...)
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")[1:]
	slices.Sort(lines)
	return lines
}

func TestAnExportOverASlowNetworkHasAllStates(t *testing.T) {
	virtual.Test(t, testAnExportOverASlowNetworkHasAllStates)
}

func testAnExportOverASlowNetworkHasAllStates(t *testing.T) {
	f, ids := filledFlock(t)
	want := states(t, f.module(2))
	if got := states(t, f.module(2), slowly); len(want) != len(ids) || !slices.Equal(got, want) {
		t.Errorf("%d of %d states were exported", len(got), len(want))
	}
}

func TestABackupOverASlowNetworkHasEverything(t *testing.T) {
	virtual.Test(t, testABackupOverASlowNetworkHasEverything)
}

func testABackupOverASlowNetworkHasEverything(t *testing.T) {
	f, ids := filledFlock(t)
	path := filepath.Join(t.TempDir(), "app.backup.gz")
	clitest.Run(t, clitest.ExitOK, []string{"backup", "--module", f.module(2), path}, slowly)
	f.loseCluster()
	clitest.Run(t, clitest.ExitOK, []string{"restore", "--module", f.module(3), path}, slowly)
	f.goesOn(3, ids)
}

func TestATopicIsImportedOverASlowNetwork(t *testing.T) {
	virtual.Test(t, testATopicIsImportedOverASlowNetwork)
}

func testATopicIsImportedOverASlowNetwork(t *testing.T) {
	f := newFlock(t)
	for i := range 10 {
		if err := f.client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Key: fmt.Append(nil, "id-", i), Value: []byte("7")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	f.text = strings.Replace(f.text, "earliest", "latest", 1)
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"state", "import", "--module", f.module(2), "--topic", "in", "--function", "t/f", "--state", "n", "--type",
		"io.statefun.types/int", "--value-format", "text"}, slowly)
	clitest.Has(t, out, "application app: 10 states imported")
}

// Nothing is said of a topic from which nothing came.
func TestSilenceIsNotTheEndOfATopic(t *testing.T) {
	virtual.Test(t, testSilenceIsNotTheEndOfATopic)
}

func testSilenceIsNotTheEndOfATopic(t *testing.T) {
	f := newFlock(t)
	f.send("id-1", "note")
	tail := []string{"tail", "--brokers", f.addr, "--topic", "in", "--from-start", "--timeout", "2s"}
	const warning = "the time is over before all records were read"
	out, said := clitest.Run(t, clitest.ExitOK, tail)
	if clitest.Has(t, out, "id-1"); strings.Contains(said, warning) {
		t.Error(said)
	}
	_, said = clitest.Run(t, clitest.ExitOK, tail, clitest.FetchesTake(time.Hour))
	clitest.Has(t, said, warning)
}

var errKilled = errors.New("killed")

// killedAt is for a rescale or restore to n partitions that is killed at a point.
func (f *flock) killedAt(n int32, at string) rescale.Config {
	c := f.config(n)
	c.RowsAtOnce = 10
	c.At = func(point string) error {
		if point == at {
			return errKilled
		}
		return nil
	}
	return c
}

// A rescale was killed while it wrote. Its journal tells what has to be thrown away, however slowly it is read.
func TestAKilledRescaleIsCompletedOrUndoneOverASlowNetwork(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		args       []string
		partitions int
		said       string
	}{
		"completed":                {[]string{"--partitions", "3"}, 3, "complete, 2 partitions to 3"},
		"asked for what there was": {[]string{"--partitions", "2"}, 2, "nothing to do"},
		"undone":                   {[]string{"--abort"}, 2, "aborted"},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			f, ids := filledFlock(t)
			if _, err := rescale.Run(t.Context(), f.killedAt(3, "write/1")); !errors.Is(err, errKilled) {
				t.Fatal(err)
			}
			out, _ := clitest.Run(t, clitest.ExitOK, append([]string{"rescale", "--module", f.module(test.partitions)}, test.args...), slowly)
			clitest.Has(t, out, test.said)
			f.goesOn(test.partitions, ids)
		})
	}
}

func TestAKilledRestoreIsCompletedOverASlowNetwork(t *testing.T) {
	virtual.Test(t, testAKilledRestoreIsCompletedOverASlowNetwork)
}

func testAKilledRestoreIsCompletedOverASlowNetwork(t *testing.T) {
	f, ids := filledFlock(t)
	path, _ := f.backup(2)
	f.loseCluster()
	f.killRestore(path, "write/1")
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"restore", "--module", f.module(2), path}, slowly)
	clitest.Has(t, out, "application app: restored")
	f.goesOn(2, ids)
}

// killRestore restores a backup up to a point.
func (f *flock) killRestore(path, at string) {
	f.t.Helper()
	file, err := openBackup(path)
	if err != nil {
		f.t.Fatal(err)
	}
	defer file.Close()
	c := f.killedAt(2, at)
	c.Module = f.inProcess(2)
	if _, err := rescale.Restore(f.t.Context(), c, file, false); !errors.Is(err, errKilled) {
		f.t.Fatal(err)
	}
}

// emptyJournal leaves a journal without an entry, whether there was one or not.
func (f *flock) emptyJournal() {
	f.t.Helper()
	admin := kadm.NewClient(f.client)
	if _, err := admin.DeleteTopic(f.t.Context(), "app-rescale-journal"); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		f.t.Fatal(err)
	}
	if _, err := admin.CreateTopic(f.t.Context(), 1, 1, nil, "app-rescale-journal"); err != nil {
		f.t.Fatal(err)
	}
}

// Topics that are written in part stand beside a journal that does not say so. No command lets workers start with them.
func TestAnEmptyJournalBesideNewTopicsIsRefused(t *testing.T) {
	virtual.Test(t, testAnEmptyJournalBesideNewTopicsIsRefused)
}

func testAnEmptyJournalBesideNewTopicsIsRefused(t *testing.T) {
	f, ids := filledFlock(t)
	if _, err := rescale.Run(t.Context(), f.killedAt(3, "write/1")); !errors.Is(err, errKilled) {
		t.Fatal(err)
	}
	f.emptyJournal()
	for _, args := range [][]string{{"--abort"}, {"--partitions", "3"}, {"--partitions", "4"}, {"--partitions", "4", "--dry-run"}} {
		_, said := f.command(clitest.ExitFailure, args...)
		clitest.Has(t, said, "topic app-rescale-journal has no entry", "delete these two and run it again. The application then continues with app-changelog and app-mailbox")
	}
	if _, err := kadm.NewClient(f.client).DeleteTopics(t.Context(), "app-changelog-g2", "app-mailbox-g2"); err != nil {
		t.Fatal(err)
	}
	f.command(clitest.ExitOK, "--partitions", "3")
	f.goesOn(3, ids)

	// An application that has gone over to its topics goes on with them.
	f.emptyJournal()
	f.command(clitest.ExitOK, "--abort")
	f.goesOn(3, ids)
}

func TestAnEmptyJournalBesideARestoreIsRefused(t *testing.T) {
	virtual.Test(t, testAnEmptyJournalBesideARestoreIsRefused)
}

func testAnEmptyJournalBesideARestoreIsRefused(t *testing.T) {
	f, ids := filledFlock(t)
	path, _ := f.backup(2)
	f.loseCluster()
	f.killRestore(path, "write/1")
	f.emptyJournal()
	module := f.module(2)
	_, said := clitest.Run(t, clitest.ExitFailure, []string{"restore", "--module", module, path})
	clitest.Has(t, said, "topic app-rescale-journal without an entry", "module.yaml --abort, which finds out whether they are complete")
	_, said = f.command(clitest.ExitFailure, "--abort")
	clitest.Has(t, said, "a restore may have written only a part of them: delete these three topics and run the restore again")
	if _, err := kadm.NewClient(f.client).DeleteTopics(t.Context(), "app-changelog", "app-mailbox", "app-rescale-journal"); err != nil {
		t.Fatal(err)
	}
	clitest.Run(t, clitest.ExitOK, []string{"restore", "--module", module, path})
	f.goesOn(2, ids)
}

// An import of a savepoint was killed when some of its states were there. Its journal tells of which savepoint they are.
func TestAKilledSavepointImportIsKnownOverASlowNetwork(t *testing.T) {
	virtual.Test(t, testAKilledSavepointImportIsKnownOverASlowNetwork)
}

func testAKilledSavepointImportIsKnownOverASlowNetwork(t *testing.T) {
	folder, other := unpacked(t, "statefun-3.3.tgz"), unpacked(t, "statefun-3.3.tgz")
	f := newFlock(t)
	f.text, f.invoke = savepointModule, counting(t)
	f.createTopic("orders")
	f.fillOrders(folder)
	c := f.config(3)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := statefile.ImportSavepoint(ctx, statefile.Config{
		Module: f.inProcess(3), Reading: c.Reading, Producing: c.Producing, Progress: func(offline.Progress) { cancel() },
	}, folder, false, false)
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("the import ended with %v", err)
	}
	again := []string{"state", "import", "--module", f.module(3), "--savepoint"}
	_, said := clitest.Run(t, clitest.ExitFailure, append(again, other), slowly)
	clitest.Has(t, said, "the import of savepoint "+filepath.Base(folder)+" into application shop is incomplete")
	admin := kadm.NewClient(f.client)
	if _, err := admin.DeleteTopic(t.Context(), "shop-rescale-journal"); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.CreateTopic(t.Context(), 2, 1, nil, "shop-rescale-journal"); err != nil {
		t.Fatal(err)
	}
	_, said = clitest.Run(t, clitest.ExitFailure, append(again, other), slowly)
	clitest.Has(t, said, "topic shop-rescale-journal does not show which savepoint the states in shop-changelog are from: delete both topics and run it again")
}
