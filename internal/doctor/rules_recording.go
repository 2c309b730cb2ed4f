package doctor

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// recordedTopic is never broken: workers go on without recording. Only too few replicas can hold them up, since the topic is in their transactions.
func recordedTopic(f *Facts) []verdict {
	t := f.Recorded
	switch {
	case f.Bare:
		return []verdict{unknown("", "not known without a module")}
	case t == nil:
		return []verdict{ok("the module records no calls")}
	case strings.Contains(t.Error, "AUTHORIZATION"):
		return []verdict{warning(f.allow("topic", t.Name, "Read", "Write", "Describe", "DescribeConfigs"),
			"this user may not describe it (%s): no calls are recorded", t.Error).of(t.Name)}
	case t.Error != "":
		return []verdict{unknown("", "not known: %s", t.Error).of(t.Name)}
	case !t.Exists && !f.ClusterOperations.Known:
		return []verdict{unknown(asWorker, "does not exist, and the broker does not report whether this user may create it").of(t.Name)}
	case !t.Exists && !f.ClusterOperations.may(kmsg.ACLOperationCreate):
		return []verdict{unknown("allow Create on it, or create it with statefun-kafka topics --create",
			"does not exist, and this user may not create topics everywhere: without it no calls are recorded").of(t.Name)}
	case !t.Exists:
		return []verdict{ok("does not exist yet: the first worker creates it").of(t.Name)}
	}
	list := append(recordedRights(f, t), optionalReplicas(f, t, "recording pauses")...)
	if n := int(f.Plan.Partitions); t.Partitions < n {
		list = append(list, warning(fmt.Sprintf("kafka-topics.sh --bootstrap-server %s --alter --topic %s --partitions %d", f.Addresses, t.Name, n),
			"has %s, and the application %d: no calls are recorded", wording.Count(t.Partitions, "partition", "partitions"), n).of(t.Name))
	}
	if len(list) == 0 {
		list = append(list, ok("has its partitions and replicas, and this user may read and write it").of(t.Name))
	}
	return list
}

func recordedRights(f *Facts, t *Topic) []verdict {
	if !t.Operations.Known {
		return []verdict{unknown(asWorker, "the broker does not report the rights").of(t.Name)}
	}
	lacks := t.Operations.lacks(kmsg.ACLOperationRead, kmsg.ACLOperationWrite)
	if len(lacks) == 0 {
		return nil
	}
	effect := "no calls are recorded"
	if t.Operations.may(kmsg.ACLOperationWrite) {
		effect = "workers cannot show recorded calls"
	}
	return []verdict{warning(f.allow("topic", t.Name, lacks...), "lacks %s: %s", strings.Join(lacks, ", "), effect).of(t.Name)}
}

// optionalReplicas judges a topic that is in the workers' transactions, although they can go on without it.
func optionalReplicas(f *Facts, t *Topic, effect string) (list []verdict) {
	if t.Leaderless > 0 {
		list = append(list, warning("start its brokers", "%s no leader: a transaction that has written there cannot end, and %s",
			wording.Count(t.Leaderless, "partition has", "partitions have"), effect).of(t.Name))
	}
	if c := f.Topics[f.Changelog]; c != nil && t.Replication < c.Replication {
		list = append(list, warning(fmt.Sprintf("give it %d replicas with kafka-reassign-partitions.sh --bootstrap-server %s", c.Replication, f.Addresses),
			"has %s, and the changelog %d: the loss of a broker can hold up all output", wording.Count(t.Replication, "replica", "replicas"), c.Replication).of(t.Name))
	}
	return list
}
