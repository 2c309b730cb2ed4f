package takeover

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// The changelog loses its last transaction, as by an unclean leader election, while a take-over is under way. What the store has of that
// transaction must not stay unnoticed, and what it lacks must not get in.
func TestAChangelogThatIsCutOffDuringATakeOver(t *testing.T) {
	virtual.Subtest(t, "while the offsets are fetched", func(t *testing.T) {
		w, rows, cut := cutOff(t, true)
		w.env.Fence = func(context.Context, string, []int32) error { cut(); return nil }
		if err := w.takeOver(); err == nil || !strings.Contains(err.Error(), "Kafka has lost committed state") {
			t.Errorf("the take-over ended with %v", err)
		}
		if stored(t, w, rows) != len(rows) {
			t.Error("the last copy of the lost rows is gone")
		}
	})
	virtual.Subtest(t, "while the barrier is committed", func(t *testing.T) {
		w, _, cut := cutOff(t, true)
		w.env.Commit = func(b *Barrier) { go func() { cut(); w.commit(b) }() }
		if err := w.takeOver(); err == nil || !strings.Contains(err.Error(), "Kafka has lost committed state") {
			t.Errorf("the take-over ended with %v", err)
		}
	})
	virtual.Subtest(t, "and that is accepted", func(t *testing.T) {
		w, rows, cut := cutOff(t, true)
		w.env.AcceptOffsetReset = true
		w.env.Commit = func(b *Barrier) { go func() { cut(); w.commit(b) }() }
		if err := w.takeOver(); err != nil {
			t.Fatal(err)
		}
		if n := stored(t, w, rows); n > 0 {
			t.Errorf("%d rows that the changelog lacks stayed in the store", n)
		}
	})
	virtual.Subtest(t, "before the rows are read", func(t *testing.T) {
		w, rows, cut := cutOff(t, false)
		w.env.Commit = func(b *Barrier) { go func() { cut(); w.commit(b) }() }
		if err := w.takeOver(); err != nil {
			t.Fatal(err)
		}
		if n := stored(t, w, rows); n > 0 {
			t.Errorf("%d rows of the lost transaction got into the store", n)
		}
	})
}

// stored counts the rows that a store has.
func stored(t *testing.T, w *worker, rows []state.Row) (n int) {
	t.Helper()
	for _, row := range rows {
		value, err := w.env.Store.Get(0, row.Key)
		if err != nil {
			t.Fatal(err)
		}
		if value != nil {
			n++
		}
	}
	return n
}

// cutOff starts a worker whose changelog has one more transaction than a replica of it. With applied the worker's store has its rows. Cut
// makes the replica the leader.
func cutOff(t *testing.T, applied bool) (w *worker, rows []state.Row, cut func()) {
	t.Helper()
	folder := t.TempDir()
	opts := []kfake.Opt{kfake.DataDir(folder), kfake.SeedTopics(2, "in"),
		kfake.BrokerConfigs(map[string]string{"log.cleaner.backoff.ms": "315360000000", "group.initial.rebalance.delay.ms": "0"})}
	c, err := virtual.NewCluster(append(opts, kfake.NumBrokers(2))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	broker.WantNoMetrics(c)
	var ports []int
	for _, addr := range c.ListenAddrs() {
		_, text, _ := net.SplitHostPort(addr)
		port, err := strconv.Atoi(text)
		if err != nil {
			t.Fatal(err)
		}
		ports = append(ports, port)
	}
	w = labAt(t, c.ListenAddrs()...).start(reader("a", module.StartEarliest))
	w.mustTakeOver()
	log, replica := filepath.Join(folder, "partitions", "app-changelog-0"), t.TempDir()
	if err := os.CopyFS(replica, os.DirFS(log)); err != nil {
		t.Fatal(err)
	}
	var records []*kgo.Record
	for _, id := range []string{"ada", "bob"} {
		to := protocol.Address{Type: protocol.TypeName{Namespace: "a", Name: "b"}, ID: id}
		row := state.Row{Key: state.ValueKey(to, "n"), Value: state.AppendValue(nil, state.Value{Type: "t/u", Bytes: []byte{7}})}
		rows, records = append(rows, row), append(records, changelog.Encode(w.env.changelog(), 0, row))
	}
	w.transact(records, nil)
	if applied {
		at := state.Position{Offset: records[len(records)-1].Offset + 1, TopicID: w.env.ChangelogID, CaughtUpAt: time.Now()}
		if err := w.env.Store.Apply([]state.Change{{Partition: 0, Rows: rows, Position: at}}); err != nil {
			t.Fatal(err)
		}
	}
	return w, rows, sync.OnceFunc(func() {
		c.Close()
		err := errors.Join(os.RemoveAll(log), os.CopyFS(log, os.DirFS(replica)))
		if err == nil {
			c, err = virtual.NewCluster(append(opts, kfake.Ports(ports...))...)
		}
		if err == nil {
			err = c.MoveTopicPartition("app-changelog", 0, 1)
		}
		if err != nil {
			t.Error(err)
		}
	})
}
