package topics

import (
	"cmp"
	"strconv"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// RecordedCallsOf is the name of the topic with the recorded calls of a generation. Each generation has its own, because a call lies in the
// partition of its address.
func RecordedCallsOf(applicationID string, generation int) string {
	return applicationID + "-recorded-calls" + generationEnding(generation)
}

// RecordedCallsName is that topic of the generation that counts.
func (p *Plan) RecordedCallsName() string { return RecordedCallsOf(p.ApplicationID, p.generation) }

// Kafka deletes whole segments, and never the one that is being written. With its default of 1 GiB or 7 days a small topic would keep
// many times what was asked for, so a partition is cut into about this many.
const (
	recordedSegments = 8
	smallestSegment  = 16 << 20 // holds the largest page
	largestSegment   = 1 << 30
)

// RecordedCalls is the topic as it is created. It has as many copies as the changelog: it is in the same transactions, and Kafka cannot end one
// while a partition that it has written to has no leader.
func (p *Plan) RecordedCalls(r *module.Recording) Topic {
	bytes := max(r.Bytes/int64(p.Partitions), 1)
	changelog, _ := p.Topic(RoleChangelog)
	copies := cmp.Or(changelog.Replication, brokerDefault)
	return Topic{Name: p.RecordedCallsName(), Role: RoleRecordedCalls, Partitions: p.Partitions, Replication: copies, Configs: map[string]string{
		cleanupPolicy: "delete", retentionMs: milliseconds(r.Keep), retentionBytes: strconv.FormatInt(bytes, 10),
		"segment.ms":    milliseconds(r.Keep / recordedSegments),
		"segment.bytes": strconv.FormatInt(min(max(bytes/recordedSegments, smallestSegment), largestSegment), 10),
	}}
}
