package transfer_test

import (
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func functionAt(id string) protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: "f"}, ID: id}
}

func entryLine(id, name, key, value string) string {
	return fmt.Sprintf(`{"function":"t/f","id":%q,"state":%q,"key":%q,"keyType":"text","entryType":"t/raw","value":%q}`, id, name, key, value)
}

func stateLine(id, name, value string) string {
	return fmt.Sprintf(`{"function":"t/f","id":%q,"state":%q,"type":"t/raw","value":%q}`, id, name, value)
}

func expiring(line string, at time.Time) string {
	return fmt.Sprintf(`%s,"expires":%d}`, strings.TrimSuffix(line, "}"), at.UnixMilli())
}

func writeLines(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "states.jsonl")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// valuesIn reads a file. Of two lines for one state or entry, the later one counts.
func valuesIn(t *testing.T, path string) map[string]string {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	all := map[string]string{}
	err = statefile.VisitFile(t.Context(), file, func(v *statefile.Value) {
		name := v.Address.String() + " " + v.State
		if v.Key != nil {
			name += "[" + v.ShownKey() + "]"
		}
		all[name] = fmt.Sprintf("%s %q %s", v.Type, v.Bytes, v.Expires)
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// state runs state export or state import, and returns all that it prints.
func (f *flock) state(code int, args ...string) string {
	f.t.Helper()
	out, said := clitest.Run(f.t, code, append([]string{"state", args[0], "--module", f.module(4)}, args[1:]...))
	return out + said
}

// exports checks that an export has the values of some lines, and no others.
func (f *flock) exports(lines []string, flags ...string) (said string) {
	f.t.Helper()
	path := filepath.Join(f.t.TempDir(), "states.jsonl")
	said = f.state(clitest.ExitOK, append([]string{"export", path}, flags...)...)
	if got, want := valuesIn(f.t, path), valuesIn(f.t, writeLines(f.t, lines...)); !maps.Equal(got, want) {
		f.t.Fatalf("the export %q has\n%v\nwant\n%v", flags, got, want)
	}
	return said
}

// stoppedAndRunning runs a test for each way of importing a file.
func stoppedAndRunning(t *testing.T, test func(f *flock, imports func(code int, args ...string) string)) {
	t.Parallel()
	for _, mode := range []string{"stopped", "running"} {
		virtual.Subtest(t, mode, importing(mode, test))
	}
}

// importing gives a test of imports into an application that is "stopped" or "running".
func importing(mode string, test func(f *flock, imports func(code int, args ...string) string)) func(*testing.T) {
	return func(t *testing.T) {
		f, command := newFlock(t), []string{"import"}
		if mode == "running" {
			defer f.start(4)()
			command = append(command, "--admin", clitest.ServeWorker(t, f.worker.Control(), access.Config{}))
		}
		test(f, func(code int, args ...string) string { return f.state(code, append(command, args...)...) })
	}
}

// randomEntry is the line of an entry in one of three maps of one of five addresses.
func randomEntry(r *rand.Rand) string {
	n, keyType := r.IntN(20), []string{"text", "int", "time,text"}[r.IntN(3)]
	key := map[string]string{
		"text": strings.Repeat("ü", n), "int": fmt.Sprint(n - 10), "time,text": fmt.Sprintf(`["2026-01-31T09:00:%02d.5Z","a b"]`, n),
	}[keyType]
	line := entryLine(fmt.Sprint("id/", r.IntN(5)), "by "+keyType, key, strings.Repeat("v", r.IntN(9)))
	line = strings.Replace(line, `"keyType":"text"`, `"keyType":"`+keyType+`"`, 1)
	if r.IntN(2) == 0 {
		return expiring(line, time.Now().Add(time.Duration(24+r.IntN(99))*time.Hour))
	}
	return line
}

func TestRandomEntriesAreMergedAndComeBack(t *testing.T) {
	stoppedAndRunning(t, func(f *flock, imports func(int, ...string) string) {
		random := rand.New(rand.NewPCG(1, 2))
		var all []string
		for round := range 3 {
			lines := []string{stateLine(fmt.Sprint("id/", round), "note", "x")}
			for range 100 {
				lines = append(lines, randomEntry(random))
			}
			file := writeLines(f.t, lines...)
			clitest.Has(f.t, imports(clitest.ExitOK, file, "--dry-run"), "1 state and 100 entries of maps checked")
			if round > 0 {
				f.exports(all)
			}
			clitest.Has(f.t, imports(clitest.ExitOK, file), "1 state and 100 entries of maps imported")
			all = append(all, lines...)
		}
		for _, format := range []string{"jsonl", "parquet"} {
			file := filepath.Join(f.t.TempDir(), "states."+format)
			f.state(clitest.ExitOK, "export", file)
			f.state(clitest.ExitOK, "import", file, "--application-id", format)
			f.exports(all, "--application-id", format)
		}
	})
}

func TestAnEntryThatDoesNotFitChangesNothing(t *testing.T) {
	stoppedAndRunning(t, func(f *flock, imports func(int, ...string) string) {
		otherType := func(line string) string { return strings.Replace(line, "t/raw", "t/other", 1) }
		earlier := []string{stateLine("ada", "plain", "x"), entryLine("ada", "books", "a", "1")}
		imports(clitest.ExitOK, writeLines(f.t, earlier...))
		good := []string{stateLine("bob", "before", "x"), entryLine("bob", "books", "a", "1"), stateLine("bob", "behind", "x")}
		said := imports(clitest.ExitFailure, writeLines(f.t, append(good,
			entryLine("ada", "plain", "secret", "2"), otherType(entryLine("ada", "books", "secret", "2")),
			entryLine("bob", "before", "secret", "2"), entryLine("bob", "behind", "secret", "2"), otherType(entryLine("bob", "books", "secret", "2")),
			entryLine("bob", "books", "secret", noise(1200<<10)), strings.Replace(stateLine("ada", "books", "2"), "{", `{"key":"secret",`, 1),
		)...))
		clitest.Has(f.t, said, "7 states were refused", "line 4: state plain of t/f/ada", "delete the state first", "max.message.bytes")
		if strings.Contains(said, "secret") {
			f.t.Errorf("a key may be masked, but the report has it:\n%s", said)
		}
		f.exports(append(earlier, good...))
	})
}

func TestAPlainStateDoesNotReplaceAMap(t *testing.T) {
	stoppedAndRunning(t, func(f *flock, imports func(int, ...string) string) {
		entry, plain, other := entryLine("ada", "books", "a", "1"), stateLine("ada", "books", "x"), stateLine("bob", "books", "x")
		for _, file := range []string{writeLines(f.t, entry, plain), writeLines(f.t, other, plain)} {
			for _, dryRun := range []string{"--dry-run", "--dry-run=false"} {
				clitest.Has(f.t, imports(clitest.ExitFailure, file, dryRun), "line 2: state books of t/f/ada", "the state is a map")
			}
		}
		f.exports([]string{entry, other})
	})
}

func TestNoOtherSourceOfStatesReplacesAMap(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		savepoint := unpacked(t, "statefun-3.3.tgz") // This skips years, so it comes before any client.
		f := newFlock(t)
		entries := []string{entryLine("ada", "books", "a", "1"), entryLine("bob", "books", "a", "1")}
		f.state(clitest.ExitOK, "import", writeLines(t, entries...))
		value, tombstone := &kgo.Record{Topic: "in", Key: []byte("ada"), Value: []byte("x")}, &kgo.Record{Topic: "in", Key: []byte("bob")}
		if err := f.producer().ProduceSync(t.Context(), value, tombstone).FirstErr(); err != nil {
			t.Fatal(err)
		}
		said := f.state(clitest.ExitFailure, "import", "--topic", "in", "--function", "t/f", "--state", "books", "--type", "t/raw")
		clitest.Has(t, said, "state books of t/f/ada: the state is a map", "state books of t/f/bob: the state is a map")
		clitest.Has(t, f.state(clitest.ExitFailure, "import", "--savepoint", savepoint), "import the maps after the savepoint")
		f.exports(entries)
	})
}

func TestAnExportHasOnlyTheLiveEntriesOfItsSelection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFlock(t)
		ada, other := entryLine("ada", "books", "", ""), strings.Replace(entryLine("adam", "books", "a", "1"), "t/f", "t/g", 1)
		note := stateLine("ada", "note behind", "x")
		f.state(clitest.ExitOK, "import", writeLines(t,
			ada, note, other, entryLine("bob", "books", "a", "1"), expiring(entryLine("bob", "seen", "a", "1"), time.Now().Add(-time.Second))))
		cleared := changelog.Encode("app-changelog", router.Partition("bob", 4), state.Row{Key: state.ValueKey(functionAt("bob"), "books")})
		if err := f.producer().ProduceSync(t.Context(), cleared).FirstErr(); err != nil {
			t.Fatal(err)
		}
		replaced := stateLine("bob", "books", "no map any more")
		f.state(clitest.ExitOK, "import", writeLines(t, replaced))
		clitest.Has(t, f.exports([]string{ada, note, other, replaced}), "expired entries of maps (1)")
		f.exports([]string{ada, note, replaced}, "--function", "t/f")
		f.exports([]string{other}, "--function", "t/g")
		f.exports([]string{ada, note, other}, "--prefix", "ad")
		clitest.Has(t, f.state(clitest.ExitOK, "export", "-", "--prefix", "bob"), `{"export":{"version":1,`)
		clitest.Has(t, f.state(clitest.ExitOK, "export", "-"), `{"export":{"version":2,`,
			`"value":"x","bytes":"eA=="}`+"\n"+strings.TrimSuffix(ada, "}")+`,"bytes":""}`+"\n") // entries come behind the states of their address
	})
}

func TestWhatIsNoEntryMakesNoMap(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFlock(t)
		said := f.state(clitest.ExitUsage, "import", "--topic", "in", "--function", "t/f", "--state", "books", "--type", mapstate.Type("text", "t/raw"))
		clitest.Has(t, said, "is the type of a map")
		stray := strings.Replace(stateLine("ada", "books", "x"), "{", `{"key":7,`, 1)
		clitest.Has(t, f.state(clitest.ExitOK, "import", writeLines(t, stray)), "1 state imported", "1 state has a key, which is ignored")
	})
}

// putMap writes a new map "books" with one entry to the changelog, where a number of partitions puts it.
func (f *flock) putMap(client *kgo.Client, partitions int32, id, key, value string) {
	f.t.Helper()
	m := state.NewMap(functionAt(id), "books")
	for _, row := range []state.Row{
		{Key: state.ValueKey(m.Address, m.Name), Value: state.AppendValue(nil, m.Head(mapstate.Type("text", "t/raw")))},
		{Key: m.Keys().Row(key), Value: state.AppendEntry(nil, state.Entry{Bytes: []byte(value)})},
	} {
		if err := client.ProduceSync(f.t.Context(), changelog.Encode("app-changelog", router.Partition(id, partitions), row)).FirstErr(); err != nil {
			f.t.Fatal(err)
		}
	}
}

func (f *flock) producer(options ...kgo.Opt) *kgo.Client {
	f.t.Helper()
	client, err := virtual.NewClient(append(options, kgo.SeedBrokers(f.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(client.Close)
	return client
}

func TestAnImportWaitsForAHeadInAnOpenTransaction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFlock(t)
		f.state(clitest.ExitOK, "import", writeLines(t))
		late := f.producer(kgo.TransactionalID("late"))
		if err := late.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		f.putMap(late, 4, "ada", "a", "1")
		file := writeLines(t, stateLine("ada", "books", "refused"), entryLine("ada", "books", "b", "2"))
		c := clitest.Start(t, []string{"state", "import", "--module", f.module(4), file})
		c.Err.Await(t, "wait for open transactions")
		if err := late.EndTransaction(t.Context(), kgo.TryCommit); err != nil || c.Wait(t) != clitest.ExitFailure {
			t.Fatal(err, c.Err)
		}
		f.exports([]string{entryLine("ada", "books", "a", "1"), entryLine("ada", "books", "b", "2")})
	})
}

func TestAnImportWithoutMapsNeedsNoFolderAndWaitsForNoTransaction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f, file := newFlock(t), writeLines(t, stateLine("ada", "note", "x"))
		f.state(clitest.ExitOK, "import", file)
		late := f.producer(kgo.TransactionalID("late"), kgo.TransactionTimeout(10*time.Minute))
		if err := late.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		deletion := changelog.Encode("app-changelog", router.Partition("bob", 4), state.Row{Key: state.ValueKey(functionAt("bob"), "note")})
		if err := late.ProduceSync(t.Context(), deletion).FirstErr(); err != nil {
			t.Fatal(err)
		}
		f.state(clitest.ExitOK, "import", file, "--work-dir", filepath.Join(file, "no folder"))
		if err := late.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
			t.Errorf("the transaction was not open any more: %v", err)
		}
	})
}

func TestADryRunNeedsNoRightToLookForMaps(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(4, "in", "out"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cluster.Close)
		f, file := newFlockAt(t, cluster.ListenAddrs()[0]), writeLines(t, stateLine("ada", "note", "x"))
		f.state(clitest.ExitOK, "import", file)
		cluster.ControlKey(int16(kmsg.Fetch), func(request kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			answer := request.ResponseKind().(*kmsg.FetchResponse)
			for _, topic := range request.(*kmsg.FetchRequest).Topics {
				refused := kmsg.FetchResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID}
				for _, p := range topic.Partitions {
					part := kmsg.NewFetchResponseTopicPartition()
					part.Partition, part.ErrorCode = p.Partition, kerr.TopicAuthorizationFailed.Code
					refused.Partitions = append(refused.Partitions, part)
				}
				answer.Topics = append(answer.Topics, refused)
			}
			return answer, nil, true
		})
		clitest.Has(t, f.state(clitest.ExitOK, "import", file, "--dry-run"), "1 state checked", "maps were not looked for")
	})
}

// Partitions were added by hand, and an address has a map in two of them.
func TestAMapThatBeganAgainIsKeptInAFile(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f, id := newFlock(t), "a"
		for router.Partition(id, 2) == router.Partition(id, 4) {
			id += "a"
		}
		first := []string{entryLine(id, "books", "a", "1"), entryLine(id, "books", "b", "2")}
		clitest.Run(t, clitest.ExitOK, []string{"state", "import", "--module", f.module(2), writeLines(t, first...)})
		f.addPartitions("app-mailbox", 4)
		f.addPartitions("app-changelog", 4)
		f.putMap(f.producer(), 4, id, "c", "3")
		config, file := f.config(4), &kept{}
		config.OpenDuplicates = func() (io.WriteCloser, string, error) { return file, "second", nil }
		report, err := rescale.Run(t.Context(), config)
		if err != nil || report.Duplicates == nil || *report.Duplicates != (rescale.Duplicates{Addresses: 1, States: 1, File: "second"}) {
			t.Fatalf("%+v, %v", report, err)
		}
		f.exports(first)
		f.state(clitest.ExitOK, "import", writeLines(t, file.String()))
		f.exports(append(first, entryLine(id, "books", "c", "3")))
	})
}

// noise is a text that no compression makes smaller than size.
func noise(size int) string {
	b := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(b)
	return base64.StdEncoding.EncodeToString(b)
}
