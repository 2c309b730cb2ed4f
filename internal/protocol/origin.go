package protocol

// A message from an ingress that forwards headers tells under these names, beside TimestampKey, where its record lies:
// the topic by its own name, the other two in decimal digits. They say where something came from, so an egress leaves
// them out of its records.
const (
	TopicKey     = "statefun.kafka/topic"
	PartitionKey = "statefun.kafka/partition"
	OffsetKey    = "statefun.kafka/offset"
)

// SchemaNameKey has the name that the registry's schema gives the value of the record, without its
// namespace. An SDK may choose a class by it. The type name cannot say it, because a function
// refuses a type name that it does not know.
const SchemaNameKey = "statefun.kafka/schema"

// RecordKey has the key of the record, as the text that keyFormat makes of it. It is null if the
// record has no key of that format. Where the key is the id, the header is left out to save its cost.
const RecordKey = "statefun.kafka/key"

// UnreadKey takes the place of RecordKey if the registry does not give the schema of the key. It tells
// an SDK that the id is not the key. Its value is a RawKey, or null in a stored message
// that has kept no raw key.
const UnreadKey = "statefun.kafka/unread-key"
