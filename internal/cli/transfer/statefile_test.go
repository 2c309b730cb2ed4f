package transfer_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// Each function counts its inputs, so a state that was lost on the way leaves a gap.
func TestStatesGoToAnotherApplication(t *testing.T) {
	virtual.Test(t, testStatesGoToAnotherApplication)
}

func testStatesGoToAnotherApplication(t *testing.T) {
	f := newFlock(t)
	folder := t.TempDir()
	states, some := filepath.Join(folder, "states.jsonl.gz"), filepath.Join(folder, "some.jsonl")
	module := func() string { return f.module(4) }
	_, said := clitest.Run(t, clitest.ExitFailure, []string{"state", "export", "--module", module(), some})
	clitest.Has(t, said, "there is no application app on this cluster")
	stop := f.start(4)
	for i := range 40 {
		f.send(fmt.Sprintf("id-%d", i%20), "send neighbour")
	}
	f.await(func(string) bool { return true })
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"state", "export", "--module", module(), "--function", "t/f", "--function", "t/F", "--prefix", "id-1", some})
	clitest.Has(t, out, "application app: 11 states exported", "t/f", "io.statefun.types/int", "warning: function t/F has no such states")
	_, said = clitest.Run(t, clitest.ExitFailure, []string{"state", "import", "--module", module(), some})
	clitest.Has(t, said, "application app runs")
	stop()

	out, _ = clitest.Run(t, clitest.ExitOK, []string{"state", "export", "--module", module(), "--output", "json", states})
	var report statefile.Report
	if err := json.Unmarshal([]byte(out), &report); err != nil || report.Values != 21 || len(report.Offsets) != 4 || len(report.States) != 2 {
		t.Fatalf("%+v, %v", report, err)
	}
	f.text = strings.NewReplacer("id: app", "id: other", "consumerGroupId: app", "consumerGroupId: other", "earliest", "latest").Replace(f.text)
	f.disks = t.TempDir()
	other := f.module(3)
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"state", "import", "--module", other, "--dry-run", states})
	clitest.Has(t, out, "21 states checked")
	for range 2 { // a second run changes nothing
		out, _ = clitest.Run(t, clitest.ExitOK, []string{"state", "import", "--module", other, states})
		clitest.Has(t, out, "application other: 21 states imported")
	}
	stop = f.start(3)
	for i := range 20 {
		f.send(fmt.Sprintf("id-%d", i), "send neighbour")
	}
	f.await(func(string) bool { return true })
	stop()
	f.check()
}

func TestATopicBecomesAState(t *testing.T) {
	virtual.Test(t, testATopicBecomesAState)
}

func testATopicBecomesAState(t *testing.T) {
	f := newFlock(t)
	for _, r := range []*kgo.Record{
		{Key: []byte("ada"), Value: []byte("6")}, {Key: []byte("bob"), Value: []byte("1")}, {Key: []byte("ada"), Value: []byte("7")},
		{Key: []byte("bob")}, {Key: []byte("eve"), Value: []byte("no number")},
	} {
		r.Topic = "in"
		if err := f.client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	module := clitest.WriteModule(t, fmt.Sprintf(strings.Replace(f.text, "earliest", "latest", 1), 4), f.addr)
	from := []string{"state", "import", "--module", module, "--topic", "in", "--function", "t/f", "--state", "n", "--type", "io.statefun.types/int",
		"--value-format", "text"}
	clitest.Run(t, clitest.ExitUsage, from[:len(from)-4])
	out, _ := clitest.Run(t, clitest.ExitFailure, from) // the others are imported
	clitest.Has(t, out, "1 state was refused", "no number", "1 key has no value any more", "application app: 1 state imported")
	file := filepath.Join(t.TempDir(), "states.jsonl")
	clitest.Run(t, clitest.ExitOK, []string{"state", "export", "--module", module, file})
	b, err := os.ReadFile(file)
	if err != nil || strings.Count(string(b), "\n") != 2 || !strings.Contains(string(b), `"id":"ada","state":"n","type":"io.statefun.types/int","value":7,`) {
		t.Errorf("%v\n%s", err, b)
	}
}

// A key whose topic was given more partitions lies in two of them. They are read beside each other, so for one of these keys the older
// value is read last.
func TestTheNewestValueOfAKeyBecomesTheState(t *testing.T) {
	virtual.Test(t, testTheNewestValueOfAKeyBecomesTheState)
}

func testTheNewestValueOfAKeyBecomesTheState(t *testing.T) {
	f := newFlock(t)
	client, err := virtual.NewClient(kgo.SeedBrokers(f.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, r := range []struct {
		key, value string
		partition  int32
		hours      int
	}{
		{"ada", "1", 0, 0}, {"ada", "2", 5, 1}, // by time
		{"bob", "1", 5, 0}, {"bob", "2", 0, 1},
		{"eve", "9", 0, 2}, {"eve", "1", 0, 0}, {"eve", "2", 5, 1}, // the last one of a partition, whatever its time
		{"joe", "1", 0, 0}, {"joe", "no number", 5, 1}, // an older value must not come in its place
		{"sue", "1", 5, 0}, {"sue", "", 0, 1}, // deleted
	} {
		record := &kgo.Record{Topic: "in", Partition: r.partition, Key: []byte(r.key), Timestamp: at.Add(time.Duration(r.hours) * time.Hour)}
		if r.value != "" {
			record.Value = []byte(r.value)
		}
		if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	module := clitest.WriteModule(t, fmt.Sprintf(strings.Replace(f.text, "earliest", "latest", 1), 4), f.addr)
	out, _ := clitest.Run(t, clitest.ExitFailure, []string{"state", "import", "--module", module, "--topic", "in", "--function", "t/f", "--state", "n", "--type",
		"io.statefun.types/int", "--value-format", "text"})
	clitest.Has(t, out, "1 state was refused", "no number", "1 key has no value any more", "application app: 3 states imported")
	file := filepath.Join(t.TempDir(), "states.jsonl")
	clitest.Run(t, clitest.ExitOK, []string{"state", "export", "--module", module, file})
	b, err := os.ReadFile(file)
	if err != nil || strings.Count(string(b), `"value":2,`) != 3 || strings.Count(string(b), "\n") != 4 {
		t.Errorf("%v\n%s", err, b)
	}
}

func TestADamagedFileIsRefusedWhereItBreaks(t *testing.T) {
	virtual.Test(t, testADamagedFileIsRefusedWhereItBreaks)
}

func testADamagedFileIsRefusedWhereItBreaks(t *testing.T) {
	f := newFlock(t)
	f.start(4)()
	path := filepath.Join(t.TempDir(), "states.jsonl")
	good := `{"function": "t/f", "id": "ada", "state": "n", "type": "io.statefun.types/int", "value": 7}`
	for text, want := range map[string]string{
		good + "\r\n\r\n" + good[:40]:                     "line 3, byte",
		good + "\n" + `{"function": "f", "id": 7}` + "\n": `line 2: function: type name "f" is not of the form namespace/name`,
	} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		_, said := clitest.Run(t, clitest.ExitFailure, []string{"state", "import", "--module", f.module(4), "--dry-run", path})
		clitest.Has(t, said, want)
	}
	clitest.Run(t, clitest.ExitUsage, []string{"state", "import", "--module", "x.yaml"})
	clitest.Run(t, clitest.ExitUsage, []string{"state", "export", "--function", "f", "x"})
}

// A producer has a transaction open. What others have committed behind it cannot be read yet, and the import says so.
func TestAnImportTellsOfRecordsBehindAnOpenTransaction(t *testing.T) {
	virtual.Test(t, testAnImportTellsOfRecordsBehindAnOpenTransaction)
}

func testAnImportTellsOfRecordsBehindAnOpenTransaction(t *testing.T) {
	f := newFlock(t)
	open, err := virtual.NewClient(kgo.SeedBrokers(f.addr), kgo.TransactionalID("other"))
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	put := func(client *kgo.Client, value string) {
		t.Helper()
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Key: []byte("a"), Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	put(f.client, "1")
	if err := open.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	put(open, "2")
	put(f.client, "3")
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"state", "import", "--module", f.module(2),
		"--topic", "in", "--function", "t/f", "--state", "n", "--type", "io.statefun.types/int", "--value-format", "text"})
	clitest.Has(t, out, "1 state imported", "2 records at the end of the topic are not read")
}
