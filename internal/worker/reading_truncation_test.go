package worker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/test/harness/crashfs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// replicas is a lab whose broker keeps its logs in a folder, so that a partition can be given an older copy of its log, as by
// an unclean leader election. The group, its members and all other topics stay as they are.
type replicas struct {
	*lab
	folder  string
	options []kfake.Opt
	ports   []int
	leaders int32 // elections
	ends    epochEnds
}

func newReplicas(t *testing.T, partitions int32, f script, options ...kfake.Opt) *replicas {
	t.Helper()
	return newReplicasOn(t, 2, partitions, f, options...)
}

func newReplicasOn(t *testing.T, brokers int, partitions int32, f script, options ...kfake.Opt) *replicas {
	t.Helper()
	r := &replicas{folder: t.TempDir(), ends: epochEnds{}}
	r.options = append(options,
		kfake.DataDir(r.folder), kfake.GroupMinSessionTimeout(100*time.Millisecond), kfake.SeedTopics(partitions, "in", "out"),
		kfake.BrokerConfigs(map[string]string{"log.cleaner.backoff.ms": "315360000000", "group.initial.rebalance.delay.ms": "0"}),
	)
	for range brokers {
		r.ports = append(r.ports, memnet.FreePort()) // an election closes them for a moment
	}
	cluster, err := virtual.NewCluster(append(r.options, kfake.Ports(r.ports...))...)
	if err != nil {
		t.Fatal(err)
	}
	broker.WantNoMetrics(cluster)
	r.lab = &lab{
		world: newWorldAt(t, moduleText, cluster.ListenAddrs()...), cluster: cluster, said: &logBuffer{},
		disk: crashfs.New(), function: f, change: func(*Config) {},
	}
	t.Cleanup(func() { r.cluster.Close() })
	r.admin = kadm.NewClient(r.client)
	r.reconnect()
	r.endWithTest()
	return r
}

func (r *replicas) log(topic string, partition int32) string {
	return filepath.Join(r.folder, "partitions", fmt.Sprintf("%s-%d", topic, partition))
}

// follower copies the log of a partition as it is now.
func (r *replicas) follower(topic string, partition int32) (replica string) {
	r.t.Helper()
	replica = r.t.TempDir()
	if err := os.CopyFS(replica, os.DirFS(r.log(topic, partition))); err != nil {
		r.t.Fatal(err)
	}
	return replica
}

// elect makes a replica the leader of its partition.
func (r *replicas) elect(topic string, partition int32, replica string) {
	r.t.Helper()
	r.cluster.Close()
	if err := os.RemoveAll(r.log(topic, partition)); err != nil {
		r.t.Fatal(err)
	}
	if err := os.CopyFS(r.log(topic, partition), os.DirFS(replica)); err != nil {
		r.t.Fatal(err)
	}
	cluster, err := virtual.NewCluster(append(r.options, kfake.Ports(r.ports...))...)
	if err != nil {
		r.t.Fatal(err)
	}
	broker.WantNoMetrics(cluster)
	r.cluster = cluster
	r.ends.note(cluster, topic, partition)
	r.ends.tell(cluster)
	r.leaders++
	if err := cluster.MoveTopicPartition(topic, partition, r.leaders%int32(len(r.ports))); err != nil {
		r.t.Fatal(err)
	}
	r.reconnect()
}

// send writes records of key K and returns what its function will answer, from its n-th call on.
func (r *replicas) send(prefix string, records, n int) (answers []string) {
	r.t.Helper()
	for i := range records {
		value := fmt.Sprint(prefix, i)
		r.put("in", 0, "K", value)
		answers = append(answers, fmt.Sprintf("%d:%s", n+i, value))
	}
	return answers
}

// The log falls back from offset 20 to 10 while the worker runs, and new records take the offsets from 10 on.
func TestRecordsThatTakeTheOffsetsOfLostOnesAreRead(t *testing.T) {
	virtual.Test(t, testRecordsThatTakeTheOffsetsOfLostOnesAreRead)
}

func testRecordsThatTakeTheOffsetsOfLostOnesAreRead(t *testing.T) {
	r := newReplicas(t, 1, echo)
	r.up()
	want := r.send("a", 10, 1)
	r.expect("K", want...)
	replica := r.follower("in", 0)
	want = append(want, r.send("b", 10, 11)...)
	r.expect("K", want...)
	r.elect("in", 0, replica)
	want = append(want, r.send("c", 13, 21)...)
	r.expect("K", want...)
	r.says("cut off", "read_up_to=20", "new_from=10")
	if n := r.metric("statefun_worker_truncated_logs_total", "topic", "in"); n != 1 {
		t.Errorf("%v logs were counted", n)
	}
	r.kill()
	r.up()
	r.expect("K", append(want, r.send("d", 1, 34)...)...)
}

// The same while no worker runs, with a crash before the first new record is read.
func TestAStartReadsRecordsThatTookTheOffsetsOfLostOnes(t *testing.T) {
	t.Parallel()
	for name, written := range map[string]int{"a log that ends below the position": 5, "a log that has grown past it": 13} {
		virtual.Subtest(t, name, func(t *testing.T) {
			r := newReplicas(t, 1, echo)
			r.up()
			want := r.send("a", 10, 1)
			r.expect("K", want...)
			replica := r.follower("in", 0)
			want = append(want, r.send("b", 10, 11)...)
			r.expect("K", want...)
			r.until("the group has it", func() bool { return r.groupOffset("in", 0) == 20 })
			r.kill()
			r.elect("in", 0, replica)
			want = append(want, r.send("c", written, 21)...)
			for range 2 {
				r.start()
				r.says("new_from=10")
				r.kill()
			}
			r.up()
			r.expect("K", want...)
			if err := r.stop(); err != nil {
				t.Fatal(err)
			}
			r.up()
			r.expect("K", append(want, r.send("d", 1, 21+written)...)...)
		})
	}
}

// Records above the position were finished, because an earlier one is held by its function. The log is cut off between them.
func TestFinishedOffsetsOfLostRecordsAreForgotten(t *testing.T) {
	virtual.Test(t, testFinishedOffsetsOfLostRecordsAreForgotten)
}

func testFinishedOffsetsOfLostRecordsAreForgotten(t *testing.T) {
	held := make(chan struct{})
	r := newReplicas(t, 1, func(ctx context.Context, call *callOf, reply *reply) error {
		if call.target.ID == "slow" {
			select {
			case <-held:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return echo(ctx, call, reply)
	})
	r.up()
	r.put("in", 0, "slow", "s")
	want := r.send("a", 9, 1)
	r.expect("K", want...)
	replica := r.follower("in", 0)
	want = append(want, r.send("b", 10, 10)...)
	r.expect("K", want...)
	r.kill()
	r.elect("in", 0, replica)
	want = append(want, r.send("c", 13, 20)...)
	r.up()
	r.expect("K", want...)
	close(held)
	r.expect("slow", "1:s")
	r.expect("K", want...)
}

// A position that an older version committed has no leader epoch. That the log ends below it tells that it was cut off, and
// the age of the records where.
func TestAPositionWithoutALeaderEpochGoesBackToTheElection(t *testing.T) {
	virtual.Test(t, testAPositionWithoutALeaderEpochGoesBackToTheElection)
}

func testAPositionWithoutALeaderEpochGoesBackToTheElection(t *testing.T) {
	r := newReplicas(t, 1, echo)
	r.up()
	want := r.send("a", 10, 1)
	r.expect("K", want...)
	replica := r.follower("in", 0)
	want = append(want, r.send("b", 10, 11)...)
	r.expect("K", want...)
	r.until("the group has it", func() bool { return r.groupOffset("in", 0) == 20 })
	if err := r.stop(); err != nil {
		t.Fatal(err)
	}
	r.forgetEpoch("in", 0)
	r.elect("in", 0, replica)
	want = append(want, r.send("c", 5, 21)...)
	r.up()
	r.expect("K", want...)
}

// forgetEpoch writes the progress row of a source as older versions do, on a new disk.
func (r *replicas) forgetEpoch(topic string, partition int32) {
	r.t.Helper()
	key := state.ProgressKey(topic, partition)
	progress, err := state.ParseProgress(r.rows()[rowKey{partition, string(key)}])
	if err != nil {
		r.t.Fatal(err)
	}
	if task.Epoch(progress) == task.UnknownEpoch {
		r.t.Fatal("the row has no leader epoch")
	}
	progress.Transaction = "w1/n/1"
	record := &kgo.Record{Topic: "app-changelog", Partition: partition, Key: key, Value: state.AppendProgress(nil, progress)}
	if err := r.manual.ProduceSync(r.t.Context(), record).FirstErr(); err != nil {
		r.t.Fatal(err)
	}
}

// The changelog loses committed rows that the folder of the owner still has: they are not deleted without a word.
func TestAFolderWithMoreThanTheChangelogIsKept(t *testing.T) {
	virtual.Test(t, testAFolderWithMoreThanTheChangelogIsKept)
}

func testAFolderWithMoreThanTheChangelogIsKept(t *testing.T) {
	r := newReplicas(t, 1, echo)
	r.up()
	want := r.send("a", 3, 1)
	r.expect("K", want...)
	replica := r.follower("app-changelog", 0)
	want = append(want, r.send("b", 30, 4)...)
	r.expect("K", want...)
	if err := r.stop(); err != nil {
		t.Fatal(err)
	}
	r.elect("app-changelog", 0, replica)
	r.refused("app-changelog partition 0", "ends at offset", "last copy", "--accept-offset-reset")
	folder := r.disk
	r.disk = crashfs.New() // another worker, which has only the changelog
	r.refused("app-changelog partition 0 has lost committed state", "--accept-offset-reset")
	r.disk = folder
	r.change = func(c *Config) { c.AcceptOffsetReset = true }
	r.up()
	r.expect("K", append(want, want[3:]...)...) // the state is that of three messages: the others are processed again
}

// Both partitions of a topic on another cluster fall back while the worker runs, and again while none runs.
func TestRecordsOfAnotherClusterThatTakeTheOffsetsOfLostOnesAreRead(t *testing.T) {
	virtual.Test(t, testRecordsOfAnotherClusterThatTakeTheOffsetsOfLostOnesAreRead)
}

func testRecordsOfAnotherClusterThatTakeTheOffsetsOfLostOnesAreRead(t *testing.T) {
	far := newReplicas(t, 2, nil, kfake.ClusterID("away"))
	l := newLab(t, setting{module: awayModule(strings.Join(far.brokers, ","), "", earliest)}, echo)
	l.change = looking
	sent := 0
	more := func(n int) {
		(&away{lab: far.lab}).spread("far", sent, n)
		sent += n
	}
	fallBack := func(copies [2]string) {
		for p, replica := range copies {
			far.elect("in", int32(p), replica)
		}
	}
	l.up()
	more(10)
	l.doneExactly("far", sent)
	copies := [2]string{far.follower("in", 0), far.follower("in", 1)}
	more(10)
	l.doneExactly("far", sent)
	fallBack(copies)
	more(13)
	l.doneExactly("far", sent)
	for p := range 2 {
		l.says("cut off", "topic=test/away:in", fmt.Sprint("partition=", p), "read_up_to=20", "new_from=10")
	}
	copies = [2]string{far.follower("in", 0), far.follower("in", 1)}
	more(5)
	l.doneExactly("far", sent)
	l.kill()
	fallBack(copies)
	more(8)
	l.up()
	l.doneExactly("far", sent)
}

// Each worker has one partition, so that what a function sends to the other one goes through the mailbox topic. Its log falls
// back while the receiver runs, and again while it does not.
func TestMessagesThatTakeTheOffsetsOfLostOnesAreRead(t *testing.T) {
	virtual.Test(t, testMessagesThatTakeTheOffsetsOfLostOnesAreRead)
}

func testMessagesThatTakeTheOffsetsOfLostOnesAreRead(t *testing.T) {
	from, to := idIn(0, 2, 0), idIn(1, 2, 0)
	r := newReplicas(t, 2, func(ctx context.Context, call *callOf, reply *reply) error {
		if call.target.ID == from {
			for _, a := range call.arguments {
				reply.send(functionAt(to), string(a))
			}
			return nil
		}
		return echo(ctx, call, reply)
	})
	r.up()
	receiver := r.beside("w2")
	receiver.up()
	sender := r.lab
	r.until("each has a partition", func() bool { return sender.owns(0) && receiver.owns(1) || sender.owns(1) && receiver.owns(0) })
	if sender.owns(1) {
		sender, receiver = receiver, sender
	}
	var want []string
	send := func(prefix string, n int) {
		for i := range n {
			value := fmt.Sprint(prefix, i)
			r.put("in", 0, from, value)
			want = append(want, fmt.Sprintf("%d:%s", len(want)+1, value))
		}
	}
	send("a", 10)
	r.expect(to, want...)
	replica := r.follower("app-mailbox", 1)
	send("b", 10)
	r.expect(to, want...)
	r.elect("app-mailbox", 1, replica)
	send("c", 13)
	r.expect(to, want...)
	receiver.says("the log of the mailbox topic was cut off", "partition=1")

	replica = r.follower("app-mailbox", 1)
	send("d", 5)
	r.expect(to, want...)
	receiver.kill()
	r.elect("app-mailbox", 1, replica)
	end := r.end("app-mailbox", 1)
	send("e", 8)
	r.until("the messages are in the log", func() bool { return r.end("app-mailbox", 1) >= end+8 })
	receiver.up()
	r.expect(to, want...)
	counted := func(l *lab) float64 { return l.metric("statefun_worker_truncated_logs_total", "topic", "app-mailbox") }
	if n := counted(receiver) + counted(sender); n != 1 { // the sender may have taken the partition over
		t.Errorf("%v logs were counted after the restart", n)
	}
}

// end is the offset behind the last of a partition.
func (r *replicas) end(topic string, partition int32) int64 {
	r.t.Helper()
	ends, err := r.admin.ListEndOffsets(r.t.Context(), topic)
	if err != nil {
		r.t.Fatal(err)
	}
	end, _ := ends.Lookup(topic, partition)
	return end.Offset
}
