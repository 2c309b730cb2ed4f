package transfer_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// round lets a worker process a command of each of 24 ids, and stops it.
func (f *flock) round(n int) {
	f.t.Helper()
	stop := f.start(n)
	f.together(func() {
		for i := range 24 {
			f.send(fmt.Sprint("id-", i), fmt.Sprint("send x", i%5))
		}
	})
	f.await(func(string) bool { return true })
	stop()
}

// lose does what the words say: it deletes a topic, the group or the changelog's records, and creates a topic with the broker's settings.
func (f *flock) lose(words string) {
	f.t.Helper()
	admin, ctx := kadm.NewClient(f.client), f.t.Context()
	for word := range strings.FieldsSeq(words) {
		var err error
		switch {
		case word == "group":
			_, err = admin.DeleteGroup(ctx, "app")
		case word == "records":
			ends, _ := admin.ListEndOffsets(ctx, "app-changelog")
			_, err = admin.DeleteRecords(ctx, ends.Offsets())
		case word[0] == '+':
			_, err = admin.CreateTopic(ctx, 4, 1, nil, "app-"+word[1:])
		default:
			_, err = admin.DeleteTopic(ctx, "app-"+word)
		}
		if err != nil {
			f.t.Fatal(word, err)
		}
	}
}

// copyDisk copies the state folder, without some partitions.
func (f *flock) copyDisk(without ...int32) string {
	f.t.Helper()
	dir := f.t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(f.disks)); err != nil {
		f.t.Fatal(err)
	}
	store, err := state.Open(state.Options{Dir: dir, ApplicationID: "app"})
	if err != nil {
		f.t.Fatal(err)
	}
	for _, p := range without {
		err = errors.Join(err, store.Wipe(p))
	}
	if err := errors.Join(err, store.Close()); err != nil {
		f.t.Fatal(err)
	}
	return dir
}

// prints runs a command for 4 partitions, and returns all that it has printed.
func (f *flock) prints(code int, args ...string) string {
	f.t.Helper()
	out, said := clitest.Run(f.t, code, append(args, "--module", f.module(4)))
	return out + said
}

func TestAnApplicationGoesOnFromItsFolders(t *testing.T) {
	t.Parallel()
	for lost, want := range map[string]string{
		"changelog": "current", "changelog +changelog": "current", "records": "current",
		"changelog mailbox": "the mailbox was deleted", "changelog mailbox group": "unknown: ",
	} {
		virtual.Subtest(t, lost, func(t *testing.T) {
			f := newFlock(t)
			f.round(4)
			stale := f.copyDisk()
			f.round(4)
			if !strings.Contains(lost, "mailbox") {
				f.mail("app-mailbox", 4, "id-1", "note")
			}
			f.lose(lost)
			args := []string{"recover", "--state-dir", stale, "--state-dir", f.copyDisk(0, 1), "--state-dir", f.copyDisk(2, 3)}
			clitest.Has(t, f.prints(clitest.ExitOK, append(args, "--dry-run")...), "dry run", want)
			clitest.Has(t, f.prints(clitest.ExitOK, args...), "application app: recovered", "app-changelog-g2", want)
			f.round(4)
			f.check()
			clitest.Has(t, f.logged.String(), "is set aside", "kept-1")
			clitest.Has(t, f.prints(clitest.ExitFailure, args...), "app-changelog-g2 has a later state than the folders")
			clitest.Has(t, f.prints(clitest.ExitFailure, "recover", "--state-dir", f.disks), "nothing shows that application app has lost data")
		})
	}
}

func TestAnApplicationGoesOnWithANewMailbox(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{"mailbox", "mailbox +mailbox"} {
		virtual.Subtest(t, lost, func(t *testing.T) {
			f := newFlock(t)
			f.round(4)
			f.lose(lost)
			out, _ := clitest.Run(t, clitest.ExitOK, []string{"recover", "--application-id", "app", "--brokers", f.addr})
			clitest.Has(t, out, "recovered", "the mailbox was deleted")
			f.round(4)
			f.check()
		})
	}
}

func TestRecoverLosesNothingUnasked(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFlock(t)
		f.round(4)
		stale := f.copyDisk(3)
		f.round(4)
		stop := f.start(4)
		clitest.Has(t, f.prints(clitest.ExitFailure, "recover", "--state-dir", stale), "application app runs")
		stop()
		f.lose("changelog")
		clitest.Has(t, f.prints(clitest.ExitFailure, "recover"), "--state-dir")
		clitest.Has(t, f.prints(clitest.ExitFailure, "recover", "--state-dir", t.TempDir()), "is no state folder")
		clitest.Has(t, f.prints(clitest.ExitFailure, "recover", "--state-dir", f.disks, "--partitions", "2"), "has 4 partitions")
		for _, flag := range []string{"--dry-run", "--dry-run=false"} {
			clitest.Has(t, f.prints(clitest.ExitFailure, "recover", "--state-dir", stale, flag), "partition 0 in "+stale+" is behind", "no folder has partition 3", "--accept-loss")
		}
		clitest.Has(t, f.prints(clitest.ExitOK, "recover", "--state-dir", stale, "--accept-loss"), "recovered", "loss: no folder has partition 3")
		f.start(4)()
		clitest.Has(t, f.prints(clitest.ExitOK, "recover", "--state-dir", filepath.Join(f.disks, "kept-1"), "--accept-loss"), "app-changelog-g3")
	})
}

// A worker that is killed soon after a recovery leaves such a folder. Without the group, only the mailbox that is left shows how old it is.
func TestRecoverTakesNoEarlierGenerationUnasked(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFlock(t)
		f.round(4)
		earlier := f.copyDisk()
		f.lose("mailbox")
		f.prints(clitest.ExitOK, "recover")
		f.round(4)
		f.lose("changelog-g2 group")
		clitest.Has(t, f.prints(clitest.ExitFailure, "recover", "--state-dir", earlier), "has moved to app-changelog-g2", "--accept-loss")
		f.prints(clitest.ExitOK, "recover", "--state-dir", earlier, "--state-dir", f.disks)
		f.round(4)
		f.check()
	})
}

// The changelog has the later rows, and an old folder the earlier ones.
func TestRecoverJoinsAFolderWithTheRestOfTheChangelog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFlock(t)
		f.send("early", "note")
		f.round(4)
		admin := kadm.NewClient(f.client)
		ends, _ := admin.ListEndOffsets(t.Context(), "app-changelog")
		f.round(4)
		old := f.copyDisk()
		f.mail("app-mailbox", 4, "by-mail", "note")
		f.round(4)
		if _, err := admin.DeleteRecords(t.Context(), ends.Offsets()); err != nil {
			t.Fatal(err)
		}
		rest := t.TempDir() // this folder gets further than the old one, and lacks the first rows
		clitest.Has(t, fmt.Sprint(f.newWorker(4, rest, "w2", slog.New(slog.DiscardHandler)).Run(t.Context())), "lacks the application's first rows")
		wait.Until(t, "the refused worker has left the group", func() bool {
			groups, err := admin.DescribeGroups(t.Context(), "app")
			return err == nil && len(groups["app"].Members) == 0
		})
		clitest.Has(t, f.prints(clitest.ExitFailure, "recover", "--state-dir", rest), "may lack what the changelog had")
		f.prints(clitest.ExitOK, "recover", "--state-dir", old, "--state-dir", rest)
		f.send("early", "note")
		f.round(4)
		f.check()
	})
}

func TestAnInterruptedRecoveryIsRunAgain(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{"changelog", "changelog mailbox", "mailbox"} {
		virtual.Subtest(t, lost, func(t *testing.T) {
			f := newFlock(t)
			f.round(4)
			f.lose(lost)
			crash := errors.New("crash")
			for point, err := 0, crash; err != nil; point++ {
				c, passed := f.config(4), 0
				c.Module, c.RowsAtOnce = f.inProcess(4), 30
				c.At = func(string) error {
					if passed++; passed <= point {
						return nil
					}
					return crash
				}
				if _, err = rescale.Recover(context.Background(), c, rescale.RecoverOptions{Folders: []string{f.disks}}); err == nil {
					break
				}
				if !errors.Is(err, crash) {
					t.Fatalf("at point %d: %v", point, err)
				}
				clitest.Has(t, fmt.Sprint(f.newWorker(4, f.disks, "w1", slog.New(slog.DiscardHandler)).Run(t.Context())), "recover")
			}
			f.round(4)
			f.check()
		})
	}
}

func TestNoCommandTakesALostChangelogForTheState(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFlock(t)
		f.round(4)
		path, _ := f.backup(4)
		states := filepath.Join(t.TempDir(), "states.jsonl")
		f.prints(clitest.ExitOK, "state", "export", states)
		f.lose("changelog")
		for _, args := range [][]string{{"topics"}, {"topics", "--create"}, {"state", "import", states}, {"state", "export", states}} {
			clitest.Has(t, f.prints(clitest.ExitFailure, args...), "topic app-changelog was deleted", "statefun-kafka recover --module")
		}
		f.lose("+changelog")
		for _, args := range [][]string{{"backup", path}, {"state", "export", states}, {"rescale", "--partitions", "2"}} {
			clitest.Has(t, f.prints(clitest.ExitFailure, args...), "lacks the application's first rows")
		}
		f.prints(clitest.ExitOK, "recover", "--state-dir", f.disks)
		f.round(4)
		f.check()
		f.lose("changelog-g2 +changelog-g2")
		clitest.Has(t, f.prints(clitest.ExitFailure, "rescale", "--delete-old"), "the old topics are kept")
	})
}

func TestARestoreOrAnImportExplainsANewChangelog(t *testing.T) {
	t.Parallel()
	for save, load := range map[string]string{"backup": "restore", "state export": "state import"} {
		virtual.Subtest(t, load, func(t *testing.T) {
			f := newFlock(t)
			f.round(4)
			path := filepath.Join(t.TempDir(), "saved")
			f.prints(clitest.ExitOK, append(strings.Fields(save), path)...)
			f.lose("changelog mailbox")
			f.prints(clitest.ExitOK, append(strings.Fields(load), path)...)
			f.start(4)()
			clitest.Has(t, f.logged.String(), "is set aside", "kept-1")
		})
	}
}
