package transfer_test

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// kept is a file in memory.
type kept struct {
	bytes.Buffer
	closed bool
}

// Close is io.Closer's.
func (k *kept) Close() error {
	k.closed = true
	return nil
}

// addPartitions gives a topic more partitions, as kafka-topics.sh --alter does.
func (f *flock) addPartitions(topic string, n int) {
	f.t.Helper()
	answers, err := kadm.NewClient(f.client).UpdatePartitions(f.t.Context(), n, topic)
	if err == nil {
		err = answers.Error()
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

// Somebody gives the application's own topics more partitions. No worker starts until a rescale has put everything in its place, and then
// all goes on: counts, waiting inputs, delayed messages and read positions.
func TestAnApplicationWhosePartitionsWereAddedByHandIsRepaired(t *testing.T) {
	t.Parallel()
	ids := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
	for name, c := range map[string]struct {
		topics []string
		to     int32
	}{
		"both topics":            {[]string{"app-mailbox", "app-changelog"}, 4},
		"both, to another count": {[]string{"app-mailbox", "app-changelog"}, 3},
		"only the mailbox":       {[]string{"app-mailbox"}, 2},
		"only the changelog":     {[]string{"app-changelog"}, 4},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			f := newFlock(t)
			visit := func() {
				f.together(func() {
					for i, id := range ids {
						f.send(id, "send "+ids[(i+1)%len(ids)])
					}
				})
			}
			stop := f.start(2)
			visit()
			f.await(func(string) bool { return true })
			f.blocked.Store(true) // t/g, so that its inputs wait
			visit()
			f.await(func(address string) bool { return strings.HasPrefix(address, "f/") })
			stop()
			for _, topic := range c.topics {
				f.addPartitions(topic, 4)
			}
			for _, n := range []int{2, 4} {
				if err := f.startError(n); err == nil || !strings.Contains(err.Error(), "statefun-kafka rescale --partitions") {
					t.Errorf("with %d partitions the worker ended with: %v", n, err)
				}
			}
			var report *rescale.Report
			var err error
			wait.Until(t, "the group has let go of the workers that refused", func() bool {
				report, err = rescale.Run(t.Context(), f.config(c.to))
				return err == nil || !strings.Contains(err.Error(), "its group has the members")
			})
			if err != nil || report.State != rescale.StateComplete || report.Misplaced == 0 || report.Duplicates != nil {
				t.Fatalf("%+v, %v", report, err)
			}
			f.blocked.Store(false)
			stop = f.start(int(c.to))
			visit()
			f.await(func(string) bool { return true })
			stop()
			f.check()
		})
	}
}

// The repair may be interrupted anywhere, undone, and run again.
func TestAnInterruptedRepairOfAddedPartitionsLosesNothing(t *testing.T) {
	t.Parallel()
	for _, topics := range [][]string{{"app-mailbox", "app-changelog"}, {"app-mailbox"}} {
		virtual.Subtest(t, strings.Join(topics, " and "), func(t *testing.T) {
			f := newFlock(t)
			ids := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
			visit := func(command string) { f.sendAll(ids, command) }
			stop := f.start(2)
			visit("timer x")
			visit("send i")
			f.await(func(string) bool { return true })
			f.blocked.Store(true)
			visit("send j")
			f.await(func(address string) bool { return strings.HasPrefix(address, "f/") })
			stop()
			for _, topic := range topics {
				f.addPartitions(topic, 4)
			}
			crash := errors.New("crash")
			config := f.config(4)
			config.At = func(point string) error {
				if point == "verify" {
					return crash
				}
				return nil
			}
			if _, err := rescale.Run(t.Context(), config); !errors.Is(err, crash) {
				t.Fatal(err)
			}
			if report, err := rescale.Abort(t.Context(), f.config(4)); err != nil || report.State != rescale.StateAborted {
				t.Fatalf("%+v, %v", report, err)
			}
			if report := f.rescaleThroughCrashes(4); report.State != rescale.StateComplete {
				t.Fatalf("%+v", report)
			}
			if report, err := rescale.Verify(t.Context(), f.config(4)); err != nil || report.State != rescale.StateVerified {
				t.Errorf("%+v, %v", report, err)
			}
			f.blocked.Store(false)
			stop = f.start(4)
			visit("cancel x")
			visit("send i")
			f.await(func(string) bool { return true })
			stop()
			f.check()
		})
	}
}

// A worker of an earlier version has run on such topics: a function has begun again. Neither of its states is lost.
func TestStatesThatBeganAgainAreKeptInAFile(t *testing.T) {
	virtual.Serial(t, testStatesThatBeganAgainAreKeptInAFile)
}

func testStatesThatBeganAgainAreKeptInAFile(t *testing.T) {
	f := newFlock(t)
	id := ""
	for _, id = range []string{"a", "b", "c", "d", "e", "f", "g", "h"} {
		if router.Partition(id, 2) != router.Partition(id, 4) {
			break
		}
	}
	stop := f.start(2)
	f.send(id, "send x")
	f.send(id, "send x")
	f.await(func(string) bool { return true })
	stop()
	f.addPartitions("app-mailbox", 4)
	f.addPartitions("app-changelog", 4)
	address := protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: "f"}, ID: id}
	again := state.AppendValue(nil, state.Value{Type: "io.statefun.types/int", Bytes: []byte{13, 1, 0, 0, 0}})
	client, err := virtual.NewClient(kgo.SeedBrokers(f.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	letters := control.LetterAddress(0) // of a partition of the dead-letter topic whose marks are elsewhere now
	for p := int32(1); router.Partition(letters.ID, 2) == router.Partition(letters.ID, 4); p++ {
		letters = control.LetterAddress(p)
	}
	put := func(of protocol.Address, partitions int32, name string, value []byte) {
		r := &kgo.Record{Topic: "app-changelog", Partition: router.Partition(of.ID, partitions), Key: state.ValueKey(of, name), Value: value}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	put(address, 4, "n", again)
	for name, partitions := range map[string][]int32{"7": {2}, "8": {2, 4}, "9": {4}} {
		for _, n := range partitions {
			put(letters, n, name, state.AppendValue(nil, state.Value{Type: "mark", Bytes: []byte{byte(n)}}))
		}
	}
	for command, file := range map[string]string{"import": writeStates(t, 1, "ada"), "export": filepath.Join(t.TempDir(), "states.jsonl")} {
		_, said := clitest.Run(t, clitest.ExitFailure, []string{"state", command, "--module", f.module(4), file})
		clitest.Has(t, said, "app-changelog was given partitions by hand", "--partitions 4")
	}
	path, _ := f.backup(4)
	f.checkRestoredTwice(path, id)
	config := f.config(4)
	if _, err := rescale.Run(t.Context(), config); err == nil || !strings.Contains(err.Error(), "in two partitions, and there is no file") {
		t.Fatalf("without a file: %v", err)
	}
	file := &kept{}
	config.OpenDuplicates = func() (io.WriteCloser, string, error) { return file, "second", nil }
	report, err := rescale.Run(t.Context(), config)
	if err != nil || report.Duplicates == nil || *report.Duplicates != (rescale.Duplicates{Addresses: 1, States: 1, File: "second"}) {
		t.Fatalf("%+v, %v", report, err)
	}
	if marks, want := f.marks(letters), map[string]byte{"7": 2, "8": 4, "9": 4}; !maps.Equal(marks, want) {
		t.Errorf("the marks of dead letters are %v, want %v", marks, want)
	}
	line := `{"function":"t/f","id":"` + id + `","state":"n","type":"io.statefun.types/int","bytes":"DQEAAAA="}`
	if got := strings.Split(strings.TrimSpace(file.String()), "\n"); !file.closed || !slices.Equal(got, []string{line}) {
		t.Errorf("the file has %q, want %q; closed: %v", got, line, file.closed)
	}
	stop = f.start(4)
	f.send(id, "send x") // counts on from what it had first
	f.await(func(string) bool { return true })
	stop()
	f.check()
}

// marks are the last bytes of the marks of dead letters after a rescale.
func (f *flock) marks(letters protocol.Address) map[string]byte {
	marks := map[string]byte{}
	for _, r := range committed(f.t, f.addr, "app-changelog-g2") {
		if a, name, err := state.ParseValueKey(r.Key); err == nil && a == letters {
			marks[name] = r.Value[len(r.Value)-1]
		}
	}
	return marks
}

// checkRestoredTwice brings a backup of such an application into another one on the same cluster.
func (f *flock) checkRestoredTwice(path, id string) {
	f.t.Helper()
	f.t.Chdir(f.t.TempDir())
	command := []string{"restore", "--module", f.module(4), "--application-id", "copy", path}
	for _, dry := range []bool{true, false} {
		args := command
		if dry {
			args = append(slices.Clone(command), "--dry-run")
		}
		said, _ := clitest.Run(f.t, clitest.ExitOK, args)
		clitest.Has(f.t, said, "1 addresses have states twice")
		files, err := filepath.Glob("copy-second-states-*.jsonl")
		if err != nil || len(files) == 0 != dry {
			f.t.Fatalf("dry run %v: the files are %v, %v", dry, files, err)
		}
		if !dry {
			text, err := os.ReadFile(files[0])
			if err != nil || !strings.Contains(string(text), `"id":"`+id+`"`) {
				f.t.Errorf("the file has %s, %v", text, err)
			}
		}
	}
}

// Somebody has given both topics of an application more partitions. They go together, and have the right settings, but no worker starts.
func TestTopicsTellsOfPartitionsThatWereAddedByHand(t *testing.T) {
	virtual.Test(t, testTopicsTellsOfPartitionsThatWereAddedByHand)
}

func testTopicsTellsOfPartitionsThatWereAddedByHand(t *testing.T) {
	f := newFlock(t)
	stop := f.start(2)
	for _, id := range []string{"a", "b", "c", "d", "e", "f", "g", "h"} {
		f.send(id, "send x")
	}
	f.await(func(string) bool { return true })
	stop()
	command := []string{"topics", "--application-id", "app", "--brokers", f.addr}
	clitest.Run(t, clitest.ExitOK, command)
	for _, topic := range []string{"app-mailbox", "app-changelog"} {
		f.addPartitions(topic, 4)
	}
	if out, said := clitest.Run(t, clitest.ExitFailure, command); !strings.Contains(out, "app-changelog") || !strings.Contains(said, "rescale") ||
		!strings.Contains(said, "--partitions 4") {
		t.Errorf("it prints %s and says %s", out, said)
	}
}
