package dispatch

import (
	"slices"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A module without the key batches sends the records of a batch function to the addresses of their
// keys, where they fail, because they lack the headers that identify them. Once the module is
// corrected, they get these headers with each call. The stored messages stay as they are.

// commitPause is how long such records wait for the commit of their rows before the next look.
const commitPause = 200 * time.Millisecond

// adopt completes the records of a batch that were read by their keys. It reports false if it has
// given them back.
func (d *Dispatcher) adopt(c *Call, now time.Time) (goesOn bool, err error) {
	source := c.Origin(0).Topic
	if source == "" || protocol.MetadataValue(argumentOf(c.Inputs[0]), protocol.SourceKey) != nil {
		return true, nil
	}
	topic, id := d.Topic(source)
	if topic == nil { // The function refuses them, and status shows that.
		return true, nil
	}
	// Their leader epoch is lost. If a crash read them again, they would have one, and a database
	// would take them for other records.
	committed, err := c.KeepCommitted()
	if !committed {
		c.Failed(now.Add(commitPause))
		return false, err
	}
	for i, invocation := range c.Inputs {
		argument := argumentOf(invocation)
		c.Inputs[i] = protocol.AppendInvocation(nil, nil, argument, missingHeaders(argument, c.Target.ID, c.Origin(i), topic, id)...)
	}
	return true, nil
}

func argumentOf(invocation []byte) []byte {
	_, argument, _ := protocol.ParseInvocation(protocol.WithoutTrace(invocation)) // A worker has encoded it.
	return argument
}

func missingHeaders(argument []byte, id string, o task.Origin, topic *module.IngressTopic, topicID [16]byte) (missing []protocol.KafkaHeader) {
	present, _ := protocol.Metadata(argument)
	has := func(key string) bool {
		return slices.ContainsFunc(present, func(h protocol.KafkaHeader) bool { return h.Key == key })
	}
	add := func(key, value string) {
		if !has(key) {
			missing = append(missing, protocol.KafkaHeader{Key: key, Value: []byte(value)})
		}
	}
	add(protocol.TopicKey, topic.Topic)
	add(protocol.PartitionKey, strconv.Itoa(int(o.Partition)))
	add(protocol.OffsetKey, strconv.FormatInt(o.Offset, 10))
	add(protocol.SourceKey, o.Topic)
	add(protocol.TopicIDKey, protocol.TopicIDText(topicID))
	add(protocol.LeaderEpochKey, strconv.Itoa(int(task.UnknownEpoch)))
	switch {
	case has(protocol.RecordKey), has(protocol.UnreadKey):
	case has(protocol.OffsetKey), topic.ID.IsZero():
		add(protocol.RecordKey, id)
	default: // The id is not the key, and no headers were forwarded.
		add(protocol.UnreadKey, "")
	}
	return missing
}
