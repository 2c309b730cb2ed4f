package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestTooFewReplicasInSync takes two of three brokers away, so that the third refuses every write to topics that want two
// replicas in sync. The worker says which topic and why, and goes on when the brokers are back. Three brokers
// that start are enough to do, so no other test runs beside it.
func TestTooFewReplicasInSync(t *testing.T) {
	c, others := brokersInSync(t)
	s := newReplicated(t, c)
	w := s.app.startReady()
	c.send(t, s.input("one", 0))
	s.awaitProcessed(t, "one", 1)

	each(t, others, (*realkafka.Broker).End)
	c.send(t, s.input("one", 1), s.input("two", 0))
	began := time.Now()
	reason := []string{"topic " + s.app.id, "of 3 replicas in sync, min.insync.replicas wants 2"}
	line := w.awaitLine(t, append(reason, `"level":"WARN"`)...)
	t.Logf("after %v: %s", time.Since(began).Round(time.Millisecond), line)
	// If the group's coordinator was one of the two, /readyz names that until the take-over has found the reason again.
	wait.Until(t, "/readyz to say why", func() bool {
		status, body := w.Get("/readyz")
		return status == 503 && strings.Contains(body, reason[0]) && strings.Contains(body, reason[1])
	})
	second := *s.app // a worker that starts meanwhile waits, and says what for
	second.folder, second.worker = filepath.Join(t.TempDir(), "state"), "worker-2"
	late := second.start()
	late.awaitLine(t, "waiting for the brokers", "topic __transaction_state partition 0 has 1 of 3 replicas in sync")

	each(t, others, func(b *realkafka.Broker) error { return b.Restart(t.Context()) })
	began = time.Now()
	w.awaitReady()
	t.Logf("ready %v after the brokers", time.Since(began).Round(time.Millisecond))
	s.awaitProcessed(t, "one", 2)
	s.awaitProcessed(t, "two", 1)
	late.awaitReady()
	late.stop()
	w.stop()
	s.checkLives()
}

// brokersInSync starts a cluster whose controller is the first broker alone, so that it notices when the others leave.
func brokersInSync(t *testing.T) (c *cluster, others []*realkafka.Broker) {
	t.Helper()
	asked(t, kafka41)
	quorum, err := realkafka.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	nodes := make([]realkafka.Options, 3)
	for i := range nodes {
		port, err := realkafka.FreePort()
		if err != nil {
			t.Fatal(err)
		}
		settings := map[string]string{
			"controller.quorum.voters": fmt.Sprintf("1@127.0.0.1:%d", quorum),
			"process.roles":            "broker",
			"listeners":                fmt.Sprintf("PLAINTEXT://127.0.0.1:%d", port),
			"replica.lag.time.max.ms":  "2000",
		}
		if i == 0 {
			settings["process.roles"] = "broker,controller"
			settings["listeners"] += fmt.Sprintf(",CONTROLLER://127.0.0.1:%d", quorum)
		}
		nodes[i] = realkafka.Options{Version: kafka41, Dir: brokerFolder(kafka41), Port: port, Properties: settings}
	}
	real, err := realkafka.StartCluster(t.Context(), nodes...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = real.Kill() })
	c = &cluster{kind: kafka41, real: real.Broker(1)}
	if err := c.connect(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.client.Close)
	t.Cleanup(c.manual.Close)
	return c, real.Brokers()[1:]
}

// each does something with several brokers at once.
func each(t *testing.T, brokers []*realkafka.Broker, do func(*realkafka.Broker) error) {
	t.Helper()
	var all sync.WaitGroup
	for _, b := range brokers {
		all.Go(func() {
			if err := do(b); err != nil {
				t.Errorf("broker %d: %v", b.ID(), err)
			}
		})
	}
	all.Wait()
}

// newReplicated is a scripted application whose topics have as many copies as the cluster gives them by itself. Its ingress
// topic takes records as long as one broker runs.
func newReplicated(t *testing.T, c *cluster) *scripted {
	t.Helper()
	s := &scripted{t: t, app: newApp(t, c), orders: map[string]order{}}
	ctx := wait.Context(t)
	for topic, least := range map[string]string{s.app.topic("in"): "1", s.app.topic("out"): "2"} {
		if _, err := c.admin.CreateTopic(ctx, 2, -1, map[string]*string{"min.insync.replicas": &least}, topic); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "topic "+topic+" to have leaders", func() bool { return c.usable(topic, 2) })
	}
	s.app.setModule(
		endpoint("e2e.bad/fn", serve(t, s.handler()).url()),
		ingress("e2e.bad/in", ingressTopic{"in", "e2e.bad/input", []string{"e2e.bad/fn"}}),
		egress("e2e.bad/out"))
	s.out = c.read(t, s.app.topic("out"))
	return s
}
