package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/services"
)

// withoutIDs is a cluster that gives topics no ids: it has no requests that name topics by them either.
var withoutIDs = proxy.Filter{Highest: map[kmsg.Key]int16{
	kmsg.Metadata: 8, kmsg.Fetch: 12, kmsg.Produce: 12, kmsg.DeleteTopics: 5, kmsg.OffsetFetch: 9, kmsg.OffsetCommit: 9, kmsg.TxnOffsetCommit: 5,
	kmsg.ConsumerGroupHeartbeat: -1, kmsg.ConsumerGroupDescribe: -1, kmsg.ShareGroupHeartbeat: -1,
}}

// silent takes few settings and gives no reasons. It has one broker, so it takes any replication factor.
var silent = func() services.Profile {
	p := services.Silent
	p.Replication = 0
	return p
}()

// small names what it refuses. Its ceiling for max.message.bytes is far below that of the service, so that workers meet it:
// the changes of one commit can be larger.
var small = func() services.Profile {
	p := services.ConfluentCloud
	p.Max = map[string]int64{"max.message.bytes": 256 << 10}
	return p
}()
