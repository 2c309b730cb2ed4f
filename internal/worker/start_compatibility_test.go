package worker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// withoutTopicIDs is the version of a lab whose brokers tell no topic ids, as Redpanda before 25.3.
const withoutTopicIDs = "without topic ids"

// withoutWriters is the version of a lab whose brokers do not tell who has transactions open either, as Azure Event Hubs.
const withoutWriters = "without topic ids and writers"

// versionsOf are the versions of requests that brokers of a lab take.
func versionsOf(version string) *kversion.Versions {
	if version != withoutTopicIDs && version != withoutWriters {
		return kversion.FromString(version)
	}
	v := kversion.FromString("v3.9")
	v.SetMaxKeyVersion(int16(kmsg.Metadata), 8)
	v.SetMaxKeyVersion(int16(kmsg.Fetch), 12)
	v.SetMaxKeyVersion(int16(kmsg.DeleteTopics), 5)
	if version == withoutWriters {
		v.SetMaxKeyVersion(int16(kmsg.DescribeProducers), -1)
		v.SetMaxKeyVersion(int16(kmsg.ListTransactions), -1)
	}
	return v
}

// hideTopicIDs lets the lab's next workers ask brokers that tell ids as if they told none.
func hideTopicIDs(l *lab, hidden bool) {
	l.change = func(c *Config) {
		if hidden {
			c.ClientOptions = append(c.ClientOptions, kgo.MaxVersions(versionsOf(withoutTopicIDs)))
		}
	}
}

func TestAnApplicationGoesOnWithoutTopicIDs(t *testing.T) {
	virtual.Test(t, testAnApplicationGoesOnWithoutTopicIDs)
}

func testAnApplicationGoesOnWithoutTopicIDs(t *testing.T) {
	l := newLab(t, setting{version: withoutTopicIDs}, echo)
	l.up()
	l.put("in", 0, "X", "r0")
	l.expect("X", "1:r0")
	if err := l.stop(); err != nil {
		t.Fatal(err)
	}
	l.up()
	l.put("in", 0, "X", "r1")
	l.expect("X", "1:r0", "2:r1")
	l.killAndWipe()
	l.up()
	l.put("in", 0, "X", "r2")
	l.expect("X", "1:r0", "2:r1", "3:r2")

	other := l.beside("w2")
	other.start()
	other.until("the second worker has a partition", func() bool { return other.owns(0) || other.owns(1) })
	l.put("in", 0, "X", "r3")
	l.put("in", 1, "Y", "r4")
	l.expect("X", "1:r0", "2:r1", "3:r2", "4:r3")
	l.expect("Y", "1:r4")
	if l.said.has("created anew") || other.said.has("created anew") {
		t.Error("the state on disk was dropped")
	}
}

// A cluster is upgraded to a version with topic ids, and downgraded again: the application goes on, from its disk.
func TestTopicIDsMayComeAndGo(t *testing.T) { virtual.Test(t, testTopicIDsMayComeAndGo) }

func testTopicIDsMayComeAndGo(t *testing.T) {
	l := newLab(t, setting{version: "v3.9"}, echo) // hidden ids come with the first transaction protocol
	var want []string
	for i, hidden := range []bool{true, false, false, true, false} {
		hideTopicIDs(l, hidden)
		l.up()
		value := strings.Repeat("r", i+1)
		l.put("in", 0, "X", value)
		want = append(want, string(rune('1'+i))+":"+value)
		l.expect("X", want...)
		if err := l.stop(); err != nil {
			t.Fatal(err)
		}
	}
	if l.said.has("is dropped and restored") {
		t.Error("the state on disk was dropped")
	}
}

// The changelog is deleted and grows past the position on a disk: no id tells, the time of its first record does.
func TestAChangelogThatWasCreatedAnewIsNoticedWithoutTopicIDs(t *testing.T) {
	virtual.Test(t, testAChangelogThatWasCreatedAnewIsNoticedWithoutTopicIDs)
}

func testAChangelogThatWasCreatedAnewIsNoticedWithoutTopicIDs(t *testing.T) {
	l := newLab(t, setting{partitions: 1, version: withoutTopicIDs}, echo)
	l.up()
	l.put("in", 0, "X", "old")
	l.expect("X", "1:old")
	if err := l.stop(); err != nil {
		t.Fatal(err)
	}
	if _, err := l.admin.DeleteTopics(t.Context(), "app-changelog", "app-mailbox"); err != nil {
		t.Fatal(err)
	}
	if _, err := l.admin.DeleteGroup(t.Context(), "app"); err != nil {
		t.Fatal(err)
	}
	time.Sleep(5 * time.Millisecond) // the times of records are told to the millisecond
	other := l.beside("w2")
	other.up()
	var want []string
	for i, value := range []string{"a", "b", "c", "d", "e"} { // each in a transaction of its own, so that the log grows
		l.put("in", 0, "Y", value)
		want = append(want, fmt.Sprint(i+1, ":", value))
		other.expect("Y", want...)
	}
	if err := other.stop(); err != nil {
		t.Fatal(err)
	}
	l.up()
	l.says("dropped and restored", "created anew", "first record")
}

// A killed worker has left a transaction open, and the brokers do not tell whose it is: its partitions wait for its time-out.
func TestATakeOverWaitsWhereBrokersDoNotTellWhomToFence(t *testing.T) {
	virtual.Test(t, testATakeOverWaitsWhereBrokersDoNotTellWhomToFence)
}

func testATakeOverWaitsWhereBrokersDoNotTellWhomToFence(t *testing.T) {
	l := newLab(t, setting{partitions: 1, version: withoutWriters}, echo)
	l.up()
	l.put("in", 0, "X", "r0")
	l.expect("X", "1:r0")
	l.killAndWipe()

	dead, err := virtual.NewClient(kgo.SeedBrokers(l.brokers...), kgo.TransactionalID("app-dead-0"), kgo.TransactionTimeout(2*time.Second),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxVersions(versionsOf(withoutWriters)))
	if err != nil {
		t.Fatal(err)
	}
	defer dead.Close()
	if err := dead.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	barrier := state.Row{Key: state.BarrierKey(), Value: state.AppendBarrier(nil, state.Barrier{Owner: "dead", Transaction: "dead/n/1", Time: time.Now()})}
	if err := dead.ProduceSync(t.Context(), changelog.Encode("app-changelog", 0, barrier)).FirstErr(); err != nil {
		t.Fatal(err)
	}

	l.up()
	l.put("in", 0, "X", "r1")
	l.expect("X", "1:r0", "2:r1")
	if n := l.said.count("do not report open transactions"); n != 2 { // by each of the two processes
		t.Errorf("two processes said %d times that nobody is fenced", n)
	}
}

// The first release has stored no topic ids on such a cluster, neither on its disk nor in the changelog.
func TestStateOfTheFirstReleaseOpensWithoutTopicIDs(t *testing.T) {
	t.Parallel()
	for name, version := range map[string]string{"a cluster without topic ids": withoutTopicIDs, "one that has got them since": "v3.9"} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := newLab(t, setting{partitions: 1, version: version}, echo)
			l.up()
			var want []string
			for i := range 3 {
				l.put("in", 0, "X", fmt.Sprint("r", i))
				want = append(want, fmt.Sprintf("%d:r%d", i+1, i))
			}
			l.expect("X", want...)
			if err := l.stop(); err != nil {
				t.Fatal(err)
			}
			l.asFirstRelease()
			l.up()
			l.put("in", 0, "X", "new")
			l.expect("X", append(want, "4:new")...)
			if l.said.has("dropped and restored") {
				t.Error("the state on disk was dropped")
			}
			l.killAndWipe() // and from the changelog alone
			l.up()
			l.put("in", 0, "X", "newer")
			l.expect("X", append(want, "4:new", "5:newer")...)
		})
	}
}

// asFirstRelease writes the progress rows and the position on the disk as the first release did that was told no ids.
func (l *lab) asFirstRelease() {
	l.t.Helper()
	for at, value := range l.rows() {
		if _, _, err := state.ParseProgressKey([]byte(at.key)); err != nil {
			continue
		}
		progress, err := state.ParseProgress(value)
		if err != nil {
			l.t.Fatal(err)
		}
		progress.TopicID, progress.Transaction = [16]byte{}, "w1/n/1"
		row := state.Row{Key: []byte(at.key), Value: state.AppendProgress(nil, progress)}
		if err := l.manual.ProduceSync(l.t.Context(), changelog.Encode("app-changelog", at.partition, row)).FirstErr(); err != nil {
			l.t.Fatal(err)
		}
	}
	disk, err := state.Open(state.Options{Dir: "/state", FS: l.disk, ApplicationID: "app", WorkerID: "w1", ClusterID: l.clusterID()})
	if err != nil {
		l.t.Fatal(err)
	}
	for id := range disk.Positions() {
		if err := disk.AdoptTopicID(id, [16]byte{}); err != nil {
			l.t.Fatal(err)
		}
	}
	if err := disk.Close(); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lab) clusterID() string {
	l.t.Helper()
	answer, err := kmsg.NewPtrMetadataRequest().RequestWith(l.t.Context(), l.client)
	if err != nil || answer.ClusterID == nil {
		l.t.Fatalf("the cluster has no id: %v", err)
	}
	return *answer.ClusterID
}
