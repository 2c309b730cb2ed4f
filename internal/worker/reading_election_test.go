package worker

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// epochEnds has, for each elected partition, the leader epoch before the election and the offset at which that epoch ends.
type epochEnds map[module.TopicPartition]kmsg.OffsetForLeaderEpochResponseTopicPartition

// note is called before a partition gets its new leader.
func (e epochEnds) note(cluster *kfake.Cluster, topic string, partition int32) {
	log := cluster.PartitionInfo(topic, partition)
	e[module.TopicPartition{Topic: topic, Partition: partition}] = kmsg.OffsetForLeaderEpochResponseTopicPartition{
		Partition: partition, LeaderEpoch: log.Epoch, EndOffset: log.HighWatermark,
	}
}

// tell makes the cluster answer for these epochs as Kafka does, which notes the start of an epoch at the election. kfake knows epochs from records
// only: until the new leader has written one, it calls the epoch before unknown, and a client that gets this answer keeps its offset.
func (e epochEnds) tell(cluster *kfake.Cluster) {
	cluster.ControlKey(kmsg.OffsetForLeaderEpoch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		response := r.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
		for _, asked := range r.(*kmsg.OffsetForLeaderEpochRequest).Topics {
			told := kmsg.OffsetForLeaderEpochResponseTopic{Topic: asked.Topic}
			for _, p := range asked.Partitions {
				end, elected := e[module.TopicPartition{Topic: asked.Topic, Partition: p.Partition}]
				if !elected || end.LeaderEpoch != p.LeaderEpoch {
					return nil, nil, false
				}
				told.Partitions = append(told.Partitions, end)
			}
			response.Topics = append(response.Topics, told)
		}
		return response, nil, true
	})
}

// The worker asks the new leader before that has written a record, and fetches only when the log has grown past the position again.
// So no fetch is out of range, and only the end of the leader epoch shows the cut.
func TestACutIsNoticedBeforeTheNewLeaderHasWritten(t *testing.T) {
	virtual.Test(t, testACutIsNoticedBeforeTheNewLeaderHasWritten)
}

func testACutIsNoticedBeforeTheNewLeaderHasWritten(t *testing.T) {
	r := newReplicas(t, 1, echo)
	r.up()
	want := r.send("a", 10, 1)
	r.expect("K", want...)
	replica := r.follower("in", 0)
	want = append(want, r.send("b", 10, 11)...)
	r.expect("K", want...)
	r.elect("in", 0, replica)
	late := r.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "in", Err: kerr.OffsetNotAvailable, Count: -1})
	time.Sleep(5 * time.Second)
	want = append(want, r.send("c", 13, 21)...)
	late.Remove()
	r.expect("K", want...)
	r.says("cut off", "read_up_to=20", "new_from=10")
}
