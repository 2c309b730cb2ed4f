package dispatch

import (
	"slices"
	"strconv"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A module without the key batches sends the records of a batch function to the addresses of their
// keys, where they fail, because they lack the headers that identify them. Once the module is
// corrected, they get these headers with each call. The stored messages stay as they are.

// adopt completes the records of a batch that were read by their keys. An error is one of the disk.
func (d *Dispatcher) adopt(c *Call) error {
	source := c.Origin(0).Topic
	if source == "" || protocol.MetadataValue(argumentOf(c.Inputs[0]), protocol.SourceKey) != nil {
		return nil
	}
	topic, id := d.Topic(source)
	if topic == nil { // The function refuses them, and status shows that.
		return nil
	}
	id, err := c.Task.FirstTopicID(source, id)
	if err != nil {
		return err
	}
	c.KeepOnePartition()
	for i, invocation := range c.Inputs {
		argument := argumentOf(invocation)
		c.Inputs[i] = protocol.AppendInvocation(nil, nil, argument, missingHeaders(argument, c.Target.ID, c.Origin(i), topic, id)...)
	}
	return nil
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
	add(protocol.LeaderEpochKey, strconv.Itoa(int(o.Epoch())))
	switch {
	case has(protocol.RecordKey), has(protocol.UnreadKey):
	case has(protocol.OffsetKey), topic.ID.IsZero():
		add(protocol.RecordKey, id)
	default: // The id is not the key, and no headers were forwarded.
		add(protocol.UnreadKey, "")
	}
	return missing
}
