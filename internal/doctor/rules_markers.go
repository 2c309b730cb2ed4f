package doctor

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
)

// firstWithoutMarkers is the first release whose coordinator takes a partition without a leader for a deleted one.
var firstWithoutMarkers = minor{4, 3}

const markersBug = "Kafka from 4.3 on leaves out the transaction marker of a partition without a leader (KAFKA-20734)"

// missingMarkers says where workers cannot find a marker that the brokers have left out.
func missingMarkers(f *Facts) []verdict {
	if isRedpanda(f) {
		return []verdict{unknown("", "workers do not look for missing markers on Redpanda, which does not describe transactions reliably; "+
			"only Apache Kafka is known to leave them out")}
	}
	affected := false
	for _, b := range f.answering() {
		for _, key := range []kmsg.Key{kmsg.DescribeProducers, kmsg.DescribeTransactions, kmsg.ListTransactions} {
			if _, knows := b.Requests[key.Int16()]; !knows {
				return []verdict{unknown("ask the provider whether its brokers have this bug",
					"%s. Broker %d lacks %s, so workers would not notice that", markersBug, b.ID, key.Name())}
			}
		}
		release, told := parseRelease(b.Release)
		affected = affected || !told || !release.before(firstWithoutMarkers)
	}
	if !affected {
		return []verdict{ok("%s; these brokers are older", markersBug)}
	}
	var list []verdict
	for _, name := range slices.Concat([]string{f.Mailbox, f.Changelog, f.DeadLetter}, f.Egresses) {
		if t := f.Topics[name]; t != nil && t.Exists && t.ProducersError != "" {
			list = append(list, warning(f.allow("topic", name, "Read"),
				"%s. Its producers cannot be described (%s), so its records could then come twice or be lost", markersBug, t.ProducersError).of(name))
		}
	}
	safer := ""
	if f.ClusterOperations.Known && !f.ClusterOperations.may(kmsg.ACLOperationAlter) {
		safer = ". With Alter on the cluster, they would do that in one step, which no second failure can interrupt"
	}
	return append(list, ok("%s; workers have it written on every topic that they may read%s", markersBug, safer))
}

// abortCommand is the command that aborts a transaction on one partition. It is right only for a transaction that is not committed, and never will be.
func (f *Facts) abortCommand(o OpenTransaction) string {
	return fmt.Sprintf("kafka-transactions.sh --bootstrap-server %s abort --topic %s --partition %d --start-offset %d", f.Addresses, o.Topic, o.Partition, o.StartOffset)
}

// markerAdvice says how a transaction with a known outcome gets its marker.
func (f *Facts) markerAdvice(o OpenTransaction) string {
	if _, ours := transaction.WorkerOf(f.Application, o.TransactionalID); ours {
		return "run a worker of this version that may read the topic: it has the marker written"
	}
	if o.Outcome == aborted {
		return f.abortCommand(o)
	}
	return "let the program with that transactional id commit another record to this partition, which commits these records too"
}
