package protocol

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"time"
)

// A message that is no record tells its id and the time for which it was sent under these names. A record tells where it lies, of which
// MessageID makes its id, and its timestamp.
const (
	IDKey   = "statefun.kafka/id"
	SentKey = "statefun.kafka/sent" // milliseconds since 1970, in decimal digits
)

// longestID is from where on a hash takes an id's place: a message that comes of another one has a longer id than that.
const longestID = 120

// MessageID is the same each time a function is called for a message, and for no other message. It is empty if the metadata tells
// neither an id nor where the message's record lies.
func MessageID(fn TypeName, metadata []KafkaHeader) string {
	var topic, partition, offset []byte
	for i := range metadata {
		switch value := metadata[i].Value; metadata[i].Key {
		case IDKey:
			return string(value)
		case TopicKey:
			topic = value
		case PartitionKey:
			partition = value
		case OffsetKey:
			offset = value
		}
	}
	if len(topic) == 0 || len(partition) == 0 || len(offset) == 0 {
		return ""
	}
	return fn.String() + "/" + string(topic) + "/" + string(partition) + "/" + string(offset)
}

// NextMessageID is the id of a message that comes of another one, as number n of those.
func NextMessageID(id string, n int) string {
	if len(id) > longestID {
		sum := sha256.Sum256([]byte(id))
		id = hex.EncodeToString(sum[:16])
	}
	return id + "." + strconv.Itoa(n)
}

// Identified is the metadata of a message with an id and the time for which it was sent.
func Identified(id string, at time.Time) []KafkaHeader {
	return []KafkaHeader{{Key: IDKey, Value: []byte(id)}, {Key: SentKey, Value: strconv.AppendInt(nil, at.UnixMilli(), 10)}}
}
