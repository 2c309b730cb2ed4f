package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestBatchesGoOnWithARelease changes the version of the worker and of the SDK while the database has
// records that the worker takes for failed. The other version must find them in statefun_written, by
// the topic ids and leader epochs that the waiting records were stored with.
func TestBatchesGoOnWithARelease(t *testing.T) {
	x, folders := newSink(t), t.TempDir()
	released, current := previousProgram(t), x.program
	database := "DATABASE=" + filepath.Join(folders, "entries.db")
	releasedServer, currentServer := x.serve(previousSDK(t), database), x.serve(currentSDK, database)
	start := func(program, name, folder string) *worker {
		x.program, x.worker, x.folder = program, name, filepath.Join(folders, folder)
		return x.startReady()
	}

	x.functions.use(releasedServer)
	w, beside := start(released, "first", "first"), (*worker)(nil)
	x.across("the upgrade", func() {
		w.stop()
		x.functions.use(currentServer)
		w = start(current, "first", "first")
	})
	x.across("the release joins", func() {
		x.functions.use(releasedServer, currentServer)
		beside = start(released, "second", "second")
		wait.Until(t, "both versions to run partitions", func() bool { return w.running() > 0 && beside.running() > 0 })
	})
	x.across("the release leaves", func() {
		beside.stop()
		x.functions.use(currentServer)
	})
	x.across("the rollback", func() {
		w.stop()
		x.functions.use(releasedServer)
		w = start(released, "first", "first")
	})
	x.across("the upgrade from the changelog", func() {
		w.stop()
		x.functions.use(currentServer)
		w = start(current, "first", "empty")
	})
	w.stop()
}

// sink is the application of testdata/ledger.py. Each record's receipt counts its rows in the table.
type sink struct {
	*kiosk
	losesAnswers atomic.Bool
	lost         atomic.Int64
	entries      []string
}

// newSink keeps the module that the release has generated, as a user may.
func newSink(t *testing.T) *sink {
	x := &sink{kiosk: newKiosk(t)}
	server := httptest.NewServer(x)
	t.Cleanup(server.Close)
	x.file = "testdata/ledger.py"
	cmd := x.python(previousSDK(t), nil, "module", "--brokers", x.cluster.addr(), "--url", server.URL+"/")
	cmd.Stderr = t.Output()
	module, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	x.setModule(string(module))
	return x
}

func (x *sink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost || !x.losesAnswers.Load() {
		x.functions.ServeHTTP(w, r)
		return
	}
	answer := httptest.NewRecorder()
	if x.functions.ServeHTTP(answer, r); answer.Code == http.StatusOK {
		x.lost.Add(1)
	}
	http.Error(w, "the answer is lost", http.StatusInternalServerError)
}

// across sends records, and makes a change after the database has committed some of them.
func (x *sink) across(what string, change func()) {
	lost := x.lost.Load()
	x.losesAnswers.Store(true)
	var records []*kgo.Record
	for range 20 {
		entry := fmt.Sprint("entry-", len(x.entries))
		x.entries = append(x.entries, entry)
		records = append(records, &kgo.Record{Topic: x.topic("items"), Key: []byte(entry), Value: []byte(entry)})
	}
	x.cluster.send(x.t, records...)
	wait.Until(x.t, "answers to be lost", func() bool { return x.lost.Load() >= lost+4 })
	change()
	x.losesAnswers.Store(false)
	x.receipts.AwaitRecords(x.t, len(x.entries))
	for _, entry := range x.entries {
		var rows []string
		for _, r := range x.receipts.Of(x.topic("receipts"), entry) {
			rows = append(rows, string(r.Value))
		}
		if len(rows) != 1 || rows[0] != "1" {
			x.t.Fatalf("after %s, the receipts of %s count the rows %q, want one receipt with one row", what, entry, rows)
		}
	}
}
