package protocol

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// The headers that a record has only in a batch. With partition and offset, the first three identify it.
const (
	// SourceKey has the name of the topic, with its cluster if that is not the application's.
	SourceKey = "statefun.kafka/source"
	// TopicIDKey has the TopicIDText of the topic.
	TopicIDKey = "statefun.kafka/topic-id"
	// LeaderEpochKey has the epoch of the leader that wrote the record. After Kafka has cut a log, it
	// tells the records apart that have had the same offset. It is -1 for a waiting message or a
	// dead letter that is stored without its epoch, and is then the same record as one of any epoch.
	LeaderEpochKey = "statefun.kafka/leader-epoch"
	// GapKey counts the offsets just before the record that hold nothing for functions: markers, and
	// records that are aborted or skipped by their type. An invalid record is no part of a gap, because
	// it may be replayed, and neither is a compacted one that may have been read before. A missing
	// header means 0.
	GapKey = "statefun.kafka/gap"
	// IngressesKey counts the ingresses through which the function gets a topic of this name, on any
	// cluster. Only with 1 do gaps under another SourceKey hold nothing for this one. Only the first
	// record of a call has the header, and workers of 0.8 do not set it.
	IngressesKey = "statefun.kafka/ingresses"
)

// RehearsalState is a state without a value that marks the call of a batch as a rehearsal. Unlike
// the header of the request, it passes every proxy and server, and no record can carry it.
const RehearsalState = "statefun.kafka/rehearsal"

// TopicIDText spells a topic id as Kafka's tools do. It is empty for a cluster without ids.
func TopicIDText(id [16]byte) string {
	if id == [16]byte{} {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(id[:])
}

var partitionIDEnding = regexp.MustCompile(`-([0-9]+)\.[0-9a-z]{10,13}$`)

// IsPartitionID reports whether PartitionID has made an id. A program's own id can have the same
// form, as invoice-12.2026january has, so the ending serves as a checksum.
func IsPartitionID(id string) bool {
	ending := partitionIDEnding.FindStringSubmatch(id)
	return ending != nil && ending[1] == strconv.Itoa(int(KeyHash(id)))
}

// PartitionID is the id to which a partition of a topic gives its batches, such as
// orders-3.5be01c7kq2x. Its results can never change.
//
// The ending makes KeyHash of the id equal to the partition. So with any number of partitions, the
// address lies where the topic's partition is read, and no record crosses. A topic that is created
// again has another topicID, and so other ids.
func PartitionID(source string, topicID [16]byte, partition int32) string {
	const m, inverse = 0x5bd1e995, 0xe59b19bd // m * inverse == 1

	// This undoes the last three steps of KeyHash.
	want := uint32(partition)
	want = (want ^ want>>15 ^ want>>30) * inverse
	want ^= want>>13 ^ want>>26

	name := fmt.Sprintf("%s-%d.", source, partition)
	for salt := sha256.Sum256(topicID[:]); ; salt = sha256.Sum256(salt[:]) { // about 2,500 rounds
		id := fmt.Appendf(nil, "%s%x", name, salt[:5])[:(len(name)+9)/4*4]
		h := 0x9747b28c ^ uint32(len(id)+4)
		for i := 0; i < len(id); i += 4 {
			k := binary.LittleEndian.Uint32(id[i:]) * m
			h = h*m ^ (k^k>>24)*m
		}
		k := (want ^ h*m) * inverse
		last := string(binary.LittleEndian.AppendUint32(nil, (k^k>>24)*inverse))
		if strings.Trim(last, "0123456789abcdefghijklmnopqrstuvwxyz") == "" {
			return string(id) + last
		}
	}
}
