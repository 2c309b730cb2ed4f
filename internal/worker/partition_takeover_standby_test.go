package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wire"
)

// A standby follows what the owner commits. When the owner leaves, it takes over with the tail alone to replay.
func TestAStandbyTakesOverWithoutReplayingTheLog(t *testing.T) {
	virtual.Test(t, testAStandbyTakesOverWithoutReplayingTheLog)
}

func testAStandbyTakesOverWithoutReplayingTheLog(t *testing.T) {
	w := newWorld(t, 4)
	w.module = loadModule(t, strings.Replace(moduleText, "  id: app", "  id: app\n  standbyReplicas: 1", 1))
	first := w.config(t.TempDir())
	first.Functions = wire.InProcess(counter)
	_, stop := w.run(first)
	const keys, rounds = 50, 40
	w.sendRounds(keys, rounds/2)
	w.collect("out", keys*rounds/2)

	second := w.config(t.TempDir())
	second.WorkerID, second.Functions, second.Registerer = "w2", wire.InProcess(counter), prometheus.NewRegistry()
	other, _ := w.run(second)
	standing := waits{t, func() string { return total(t, second.Registerer, "statefun_worker_partitions", "stage", "standby") }}
	standing.until("the second worker owns two partitions and follows two", func() bool {
		return other.Ready() == nil && standing.value() == "2" && total(t, second.Registerer, "statefun_worker_partitions", "stage", "running") == "2"
	})
	w.sendRounds(keys, rounds/2)
	w.collect("out", keys*rounds)
	lag := waits{t, func() string { return total(t, second.Registerer, "statefun_standby_lag_rows") }}
	lag.until("the standby has all", func() bool { return lag.value() == "0" })

	before := total(t, second.Registerer, "statefun_worker_restored_rows_total")
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	standing.until("the second worker owns all", func() bool {
		return other.Ready() == nil && total(t, second.Registerer, "statefun_worker_partitions", "stage", "running") == "4"
	})
	var replayed int
	after := total(t, second.Registerer, "statefun_worker_restored_rows_total")
	fmt.Sscan(after, &replayed)
	var earlier int
	fmt.Sscan(before, &earlier)
	if replayed -= earlier; replayed > 8 { // barriers, and what the stop committed
		t.Errorf("%d rows were replayed", replayed)
	}
	w.sendRounds(keys, 1)
	last := map[string]string{}
	for _, r := range w.collect("out", keys*(rounds+1)) {
		last[string(r.Key)] = string(r.Value)
	}
	for i := range keys {
		if got := last[fmt.Sprint("k", i)]; got != fmt.Sprint(rounds+1) {
			t.Errorf("key k%d is counted to %s, want %d", i, got, rounds+1)
		}
	}
}

// waits polls a value for which there is no event.
type waits struct {
	t     *testing.T
	value func() string
}

func (w waits) until(what string, is func() bool) {
	w.t.Helper()
	if !wait.Every(5*time.Millisecond, 20*time.Second, is) {
		w.t.Fatalf("it did not come that %s; the value is %s", what, w.value())
	}
}

// The changelog has lost committed rows, and another worker owns the partition by now. A standby whose folder has the rows keeps
// them.
func TestAStandbyKeepsWhatTheChangelogHasLost(t *testing.T) {
	virtual.Test(t, testAStandbyKeepsWhatTheChangelogHasLost)
}

func testAStandbyKeepsWhatTheChangelogHasLost(t *testing.T) {
	r := newReplicas(t, 1, echo)
	r.module = loadModule(t, strings.Replace(moduleText, "  id: app", "  id: app\n  standbyReplicas: 1", 1))
	r.up()
	want := r.send("a", 1, 1)
	r.expect("K", want...)
	replica := r.follower("app-changelog", 0)
	for i := range 30 { // each in a transaction of its own, so that the log is a long one
		want = append(want, r.send(fmt.Sprint("b", i, "-"), 1, 2+i)...)
		r.expect("K", want...)
	}
	if err := r.stop(); err != nil {
		t.Fatal(err)
	}
	r.elect("app-changelog", 0, replica)
	owner := r.beside("w2")
	change := owner.change
	owner.change = func(c *Config) {
		change(c)
		c.AcceptOffsetReset = true
	}
	owner.become(func(context.Context, *callOf, *reply) error { return errors.New("not now") }) // it writes no rows of its own
	owner.up()
	for range 2 {
		r.refused("app-changelog partition 0", "ends at offset", "last copy")
	}
}
