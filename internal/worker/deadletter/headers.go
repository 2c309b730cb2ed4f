package deadletter

import (
	"encoding/base64"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// HeaderPrefix begins the names of the headers that the worker adds. Headers that a record had under it, from an earlier
// time on the dead-letter topic, are left out.
const HeaderPrefix = "statefun.dead-letter/"

// The headers that a dead-letter record has behind its own, all text. Which of them it has depends on what it is of.
const (
	HeaderReason      = HeaderPrefix + "reason"      // one word; docs/reference/guarantees.md lists them
	HeaderDetail      = HeaderPrefix + "detail"      // the error
	HeaderApplication = HeaderPrefix + "application" // the application's id

	HeaderTopic     = HeaderPrefix + "topic"     // of the ingress record; of an egress record: where it was to go
	HeaderPartition = HeaderPrefix + "partition" // of the ingress record
	HeaderOffset    = HeaderPrefix + "offset"    // of the ingress record
	HeaderTimestamp = HeaderPrefix + "timestamp" // of the record; see timeFormat

	HeaderTopicID     = HeaderPrefix + "topic-id"     // of an invalid record; see Identity
	HeaderLeaderEpoch = HeaderPrefix + "leader-epoch" // of the ingress record

	HeaderAttempts     = HeaderPrefix + "attempts"      // that failed in a row before a message was given up
	HeaderFirstFailure = HeaderPrefix + "first-failure" // when the first of them failed
	HeaderFirstError   = HeaderPrefix + "first-error"   // why
	HeaderLastFailure  = HeaderPrefix + "last-failure"  // when the last of them failed
	HeaderLastError    = HeaderPrefix + "last-error"    // why

	HeaderAddress       = HeaderPrefix + "address"        // of the function that a message was for, or that sent a record which does not fit its schema
	HeaderEgress        = HeaderPrefix + "egress"         // the egress or sink that a record was for
	HeaderEgressCluster = HeaderPrefix + "egress-cluster" // the address of the egress' cluster
	HeaderType          = HeaderPrefix + "type"           // of the value, where it is what a function sent to a sink
	HeaderValueBytes    = HeaderPrefix + "value-bytes"    // how large the value is that was left out
	HeaderHeaderCount   = HeaderPrefix + "header-count"   // how many headers were left out
)

// timeFormat is how a header tells a timestamp: RFC 3339 in UTC with milliseconds.
const timeFormat = "2006-01-02T15:04:05.000Z07:00"

func header(name, text string) kgo.RecordHeader {
	return kgo.RecordHeader{Key: name, Value: []byte(text)}
}

func timestamp(t time.Time) kgo.RecordHeader {
	return header(HeaderTimestamp, t.UTC().Format(timeFormat))
}

// Identity returns the headers by which a database knows an invalid record again, should it be replayed
// into a batch. The records of all topics get them, because a module may lack its batches by mistake.
func Identity(topicID [16]byte, leaderEpoch int32) []kgo.RecordHeader {
	return []kgo.RecordHeader{header(HeaderTopicID, protocol.TopicIDText(topicID)), header(HeaderLeaderEpoch, strconv.Itoa(int(leaderEpoch)))}
}

// parseTopicID returns nil for a letter without that header.
func parseTopicID(texts map[string]string) *[16]byte {
	text, has := texts[HeaderTopicID]
	decoded, err := base64.RawURLEncoding.DecodeString(text)
	if !has || err != nil {
		return nil
	}
	var id [16]byte
	copy(id[:], decoded)
	return &id
}

// originHeaders are the names in a dead-letter record of what a message tells of its ingress record.
var originHeaders = map[string]string{
	protocol.TopicKey: HeaderTopic, protocol.PartitionKey: HeaderPartition,
	protocol.OffsetKey: HeaderOffset, protocol.TimestampKey: HeaderTimestamp,
}

// carried gives the headers that a message carries as metadata, and what that tells of the ingress record that it is. Of a
// function's message it is nothing: there the metadata is what the function says, and may be anything.
func carried(invocation []byte) (headers []kgo.RecordHeader, origin map[string]string) {
	origin = map[string]string{}
	caller, argument, err := protocol.ParseInvocation(invocation)
	if err != nil {
		return nil, origin
	}
	metadata, err := protocol.Metadata(argument)
	if err != nil {
		return nil, origin
	}
	for i := range metadata {
		name, is := originHeaders[metadata[i].Key]
		if !is || caller != nil {
			continue
		}
		origin[name] = string(metadata[i].Value)
		if name == HeaderTimestamp {
			ms, _ := strconv.ParseInt(origin[name], 10, 64) // the runtime's digits
			origin[name] = time.UnixMilli(ms).UTC().Format(timeFormat)
		}
	}
	return original(metadata), origin
}

// original gives back the headers of the record that a message came from, as far as the message carries them as metadata:
// without those that the runtime has added, and without those of an earlier time on the dead-letter topic.
func original(metadata []protocol.KafkaHeader) (headers []kgo.RecordHeader) {
	for _, h := range metadata {
		if !ingress.IsReserved(h.Key) && !strings.HasPrefix(h.Key, HeaderPrefix) {
			headers = append(headers, kgo.RecordHeader(h))
		}
	}
	return headers
}
