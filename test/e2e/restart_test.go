package e2e

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/process"
	"github.com/statefun-kafka/statefun-kafka/test/wait"
)

const (
	// servingLimit is the promise for a worker that is started again on its folder.
	servingLimit = 2 * time.Second
	// replayFloor is the promise for a worker that must replay its changelog, in rows a second.
	replayFloor = 200_000
	// The promises are for a machine with nothing else to do. On a busy one a worker is held against what was measured in the same run: a start on
	// a million states takes as long as slowerStart starts on none at most, and a replay as long as slowerReplay times a client only reads.
	slowerStart  = 2
	slowerReplay = 8
	// stateBytes is the size of each state; with a million of them the state is larger than what the worker may hold.
	stateBytes = 300
	// probeID is the address that shows that the worker serves.
	probeID = "probe"
)

// TestRestartWithManyAddresses gives a million addresses a state, kills the worker, and measures how soon it serves
// again: on its folder, and with the folder gone.
func TestRestartWithManyAddresses(t *testing.T) {
	c := needBroker(t, kafka44)
	a := newApp(t, c)
	c.createTopic(t, a.topic("in"), 8)
	c.createTopic(t, a.topic("out"), 1)
	fn := &blob{topic: a.topic("out")}
	a.setModule(
		endpoint("e2e.many/fn", serve(t, fn).url()),
		ingress("e2e.many/in", ingressTopic{"in", "e2e.many/input", []string{"e2e.many/fn"}}),
		egress("e2e.many/out"))
	out := c.read(t, a.topic("out"))
	fill(t, c, a.topic("in"), *addressesFlag)

	w := a.startReady()
	empty := time.Since(w.startedAt)
	probe := func() { c.send(t, &kgo.Record{Topic: a.topic("in"), Key: []byte(probeID), Value: []byte("x")}) }
	began := time.Now()
	wait.WithProgress(t, "all states to be written", func() (int64, bool) { n := fn.stored.Load(); return n, n >= int64(*addressesFlag) })
	probe()
	out.AwaitRecords(t, 1)
	took := time.Since(began)
	t.Logf("%d addresses filled in %v (%.0f/s), peak memory %d MiB", *addressesFlag, took.Round(time.Millisecond),
		float64(*addressesFlag)/took.Seconds(), w.PeakMemory()>>20)

	w.Kill()
	probe()
	w = a.startReady()
	ready := time.Since(w.startedAt)
	out.AwaitRecords(t, 2)
	serving := time.Since(w.startedAt)
	t.Logf("on its folder after kill -9: ready in %v, serving in %v", ready.Round(time.Millisecond), serving.Round(time.Millisecond))
	if serving > max(servingLimit, slowerStart*empty) {
		t.Errorf("a worker on its folder served after %v, not within %v; the first one was ready after %v", serving, servingLimit, empty)
	}

	w.Kill()
	if err := os.RemoveAll(a.folder); err != nil {
		t.Fatal(err)
	}
	probe()
	w = a.startReady()
	out.AwaitRecords(t, 3)
	wiped := time.Since(w.startedAt)
	took = restoreTime(t, w)
	rate := float64(*addressesFlag) / took.Seconds()
	t.Logf("from a wiped folder: serving in %v; %d states restored in %v, %.0f/s, peak memory %d MiB",
		wiped.Round(time.Millisecond), *addressesFlag, took, rate, w.PeakMemory()>>20)
	read := c.readThrough(t, a.topic("changelog"))
	t.Logf("a client reads the changelog in %v", read.Round(time.Millisecond))
	if rate < replayFloor && took > slowerReplay*read {
		t.Errorf("restored %.0f states/s, less than %d/s, and took longer than %d times a client that only reads", rate, replayFloor, slowerReplay)
	}
	if w.Count(`"msg":"restoring"`) == 0 {
		t.Error("the log shows no progress of the replay")
	}
	if found := fn.seen.Load(); found != 2 {
		t.Errorf("%d of 2 probes found the state of the one before", found)
	}
	w.stop()
}

// restoreTime is how long the worker says that its partitions took from their assignment until they ran.
func restoreTime(t *testing.T, w *worker) time.Duration {
	t.Helper()
	line := w.awaitLine(t, `"msg":"partitions run"`)
	took, err := time.ParseDuration(process.Attribute(line, "took"))
	if err != nil {
		t.Fatalf("the worker does not say how long its partitions took: %v: %s", err, line)
	}
	return took
}

// fill puts one record for each of n ids on the topic.
func fill(t *testing.T, c *cluster, topic string, n int) {
	t.Helper()
	var failed atomic.Value
	for i := range n {
		r := &kgo.Record{Topic: topic, Key: fmt.Appendf(nil, "address-%d", i), Value: []byte("x")}
		c.client.Produce(context.Background(), r, func(_ *kgo.Record, err error) {
			if err != nil {
				failed.Store(err)
			}
		})
	}
	if err := c.client.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	if err := failed.Load(); err != nil {
		t.Fatalf("produce the inputs: %v", err)
	}
}

// readThrough is how long a client takes to read a topic to its end.
func (c *cluster) readThrough(t *testing.T, topic string) time.Duration {
	t.Helper()
	began := time.Now()
	c.readToEnd(t, topic, func(*kgo.Record) {})
	return time.Since(began)
}
