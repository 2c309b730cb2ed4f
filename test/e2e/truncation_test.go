package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestRecordsAfterAnUncleanElectionAreReadOnce makes a broker that lacks ten records the leader of two ingress topics. New
// records take the offsets of the lost ones. One application works meanwhile, the other one is stopped before the election
// and started when the log has grown past its position. Three brokers are enough to do, so no other test runs beside it.
func TestRecordsAfterAnUncleanElectionAreReadOnce(t *testing.T) {
	program := asked(t, kafka44)
	brokers, c := threeBrokers(t)
	leader, follower := brokers.Broker(1), brokers.Broker(2)
	running, stopped := newCounting(t, c, program, "running"), newCounting(t, c, program, "stopped")
	for _, a := range []*counting{running, stopped} {
		c.createWithCopies(t, a.app.topic("in"), leader.ID(), follower.ID())
		a.worker = a.app.startReady()
		a.send("a", 10)
	}
	for _, a := range []*counting{running, stopped} {
		c.awaitInSync(t, a.app.topic("in"), leader.ID(), follower.ID())
	}
	if err := follower.Kill(); err != nil {
		t.Fatal(err)
	}
	for _, a := range []*counting{running, stopped} {
		c.awaitInSync(t, a.app.topic("in"), leader.ID())
		a.send("b", 10)
	}
	stopped.worker.stop()

	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := follower.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, a := range []*counting{running, stopped} {
		c.awaitInSync(t, a.app.topic("in"), follower.ID())
		if next := a.write("c", 13); next != 23 {
			t.Fatalf("the log ends at offset %d, want 23: it has not lost ten records", next)
		}
	}
	running.check()
	running.worker.awaitLine(t, "was cut off", "taken over again") // its reader has found it, not a new member of the group
	stopped.worker = stopped.app.startReady()
	stopped.check()

	// Another restart reads nothing twice.
	running.worker.Kill()
	running.worker = running.app.startReady()
	for _, a := range []*counting{running, stopped} {
		a.send("d", 1)
		a.worker.stop()
	}
}

// threeBrokers is a cluster whose third broker stays: everybody asks it first, and it has the groups, so that no worker loses
// its partitions for a broker that is killed.
func threeBrokers(t *testing.T) (*realkafka.Cluster, *cluster) {
	t.Helper()
	nodes := make([]realkafka.Options, 3)
	for i := range nodes {
		nodes[i] = realkafka.Options{Dir: t.TempDir(), Properties: map[string]string{"broker.heartbeat.interval.ms": "500"}}
	}
	brokers, err := realkafka.StartCluster(t.Context(), nodes...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = brokers.Kill() })
	c := &cluster{kind: kafka44, listen: brokers.Broker(3).Addr()}
	if err := c.connect(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.client.Close()
		c.manual.Close()
	})
	return brokers, c
}

// createWithCopies makes a topic with one partition, which has a copy on each of the brokers and may lose records.
func (c *cluster) createWithCopies(t *testing.T, name string, brokers ...int32) {
	t.Helper()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
	copies := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
	copies.Replicas = brokers
	topic.ReplicaAssignment = append(topic.ReplicaAssignment, copies)
	for key, value := range map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"} {
		setting := kmsg.NewCreateTopicsRequestTopicConfig()
		setting.Name, setting.Value = key, &value
		topic.Configs = append(topic.Configs, setting)
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	answer, err := request.RequestWith(t.Context(), c.client)
	if err == nil {
		err = kerr.ErrorForCode(answer.Topics[0].ErrorCode)
	}
	if err != nil {
		t.Fatalf("create topic %s: %v", name, err)
	}
	wait.Until(t, "topic "+name+" to have a leader", func() bool { return c.usable(name, 1) })
}

// awaitInSync waits until the first of some brokers leads the only partition of a topic and these are in sync, no others.
func (c *cluster) awaitInSync(t *testing.T, topic string, brokers ...int32) {
	t.Helper()
	wait.Until(t, fmt.Sprintf("brokers %v to be in sync with topic %s", brokers, topic), func() bool {
		found, err := c.admin.ListTopics(wait.Context(t), topic)
		if err != nil {
			return false
		}
		p := found[topic].Partitions[0]
		slices.Sort(p.ISR)
		return p.Leader == brokers[0] && slices.Equal(p.ISR, brokers)
	})
}

// withCoordinator gives the first of some names whose group a broker coordinates.
func (c *cluster) withCoordinator(t *testing.T, prefix string, broker int32) (group string) {
	t.Helper()
	n := 0
	wait.Until(t, fmt.Sprintf("a group that broker %d has", broker), func() bool {
		group = fmt.Sprint(prefix, n)
		found := c.admin.FindGroupCoordinators(t.Context(), group)[group]
		if found.Err == nil {
			n++
		}
		return found.Err == nil && found.NodeID == broker
	})
	return group
}

// counting is an application with one address, which counts its inputs and writes each out with its number.
type counting struct {
	t      *testing.T
	app    *app
	worker *worker
	out    *reader.Reader
	want   []string
}

func newCounting(t *testing.T, c *cluster, program, name string) *counting {
	t.Helper()
	a := &counting{t: t, app: newApp(t, c)}
	a.app.id, a.app.program = c.withCoordinator(t, a.app.id+"-"+name, 3), program
	a.app.folder += "-" + name
	if _, err := c.admin.CreateTopic(t.Context(), 1, -1, nil, a.app.topic("out")); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the topic of the outputs to have a leader", func() bool { return c.usable(a.app.topic("out"), 1) })
	count := statefun.ValueSpec{Name: "count", ValueType: statefun.Int64Type}
	builder := statefun.StatefulFunctionsBuilder()
	err := builder.WithSpec(statefun.StatefulFunctionSpec{
		FunctionType: statefun.TypeNameFrom("e2e.cut/fn"),
		States:       []statefun.ValueSpec{count},
		Function: statefun.StatefulFunctionPointer(func(ctx statefun.Context, message statefun.Message) error {
			var n int64
			ctx.Storage().Get(count, &n)
			ctx.Storage().Set(count, n+1)
			ctx.SendEgress(statefun.KafkaEgressBuilder{
				Target: statefun.TypeNameFrom("e2e.cut/out"), Topic: a.app.topic("out"), Key: ctx.Self().Id,
				Value: fmt.Appendf(nil, "%d:%s", n+1, message.RawValue()),
			})
			return nil
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	a.app.setModule(
		endpoint("e2e.cut/fn", serve(t, builder.AsHandler()).url()),
		ingress("e2e.cut/in", ingressTopic{"in", "e2e.cut/input", []string{"e2e.cut/fn"}}),
		egress("e2e.cut/out"))
	a.app.setSession(wait.Patience)
	a.out = c.read(t, a.app.topic("out"))
	return a
}

// write puts records into the ingress topic, and gives the offset behind them.
func (a *counting) write(prefix string, n int) (next int64) {
	a.t.Helper()
	for i := range n {
		value := fmt.Sprint(prefix, i)
		r := &kgo.Record{Topic: a.app.topic("in"), Key: []byte("K"), Value: []byte(value)}
		a.app.cluster.send(a.t, r)
		a.want = append(a.want, fmt.Sprintf("%d:%s", len(a.want)+1, value))
		next = r.Offset + 1
	}
	return next
}

// check waits until all that was written has come out, and compares.
func (a *counting) check() {
	a.t.Helper()
	records := a.out.AwaitRecords(a.t, len(a.want))
	var got []string
	for _, r := range records {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, a.want) {
		a.t.Errorf("application %s wrote %v, want %v", a.app.id, got, a.want)
	}
}

func (a *counting) send(prefix string, n int) {
	a.t.Helper()
	a.write(prefix, n)
	a.check()
}
