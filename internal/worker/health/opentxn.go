package health

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// looksWhileOpen is how often a stalled source is looked at before its transaction has been open for too long.
	looksWhileOpen = 3
	// logOpenEvery is the pause between two log lines about one topic. It is long because some producers commit once in several minutes.
	logOpenEvery = time.Hour
)

// OpenTransactions finds the ingress sources in which another producer's open transaction hides records from the worker. A fetch does not show
// this: it looks as if there were nothing more to read. So the worker asks the brokers about each source that stalls before the end of its topic.
type OpenTransactions struct {
	log     *slog.Logger
	after   time.Duration // how long a transaction may be open before it is reported
	stalled map[module.TopicPartition]stalledSource
	logged  map[string]time.Time // by topic
}

// NewOpenTransactions returns an OpenTransactions that reports a transaction once it has been open for the given time.
func NewOpenTransactions(log *slog.Logger, after time.Duration) *OpenTransactions {
	return &OpenTransactions{log: log, after: after, logged: map[string]time.Time{}}
}

// Every returns how often Look should be called. Any goroutine may call it.
func (o *OpenTransactions) Every() time.Duration { return o.after / looksWhileOpen }

// stalledSource is a source that does not advance, although its topic has more records.
type stalledSource struct {
	next     int64 // the offset that is read next
	since    time.Time
	blocking *cluster.Blocking // nil if the reason is not known yet, or is no transaction
}

// Look compares the sources with the end offsets of their topics, and returns the partitions, by topic, that have not advanced since the last Look. The
// caller asks the brokers about them, and passes the answer to Found.
func (o *OpenTransactions) Look(now time.Time, readers *reading.Readers, ends map[string]map[int32]int64) (ask map[string][]int32) {
	ask = map[string][]int32{}
	before := o.stalled
	o.stalled = map[module.TopicPartition]stalledSource{}
	for f := range readers.Feeds() {
		s := f.Source
		if f.IsMailbox() || f.Waits() != reading.NoReason || s.Next() >= ends[s.Topic][s.Partition] {
			continue
		}
		tp := module.TopicPartition{Topic: s.Topic, Partition: s.Partition}
		if was, stood := before[tp]; stood && was.next == s.Next() {
			o.stalled[tp] = was
			ask[s.Topic] = append(ask[s.Topic], s.Partition)
		} else {
			o.stalled[tp] = stalledSource{next: s.Next(), since: now}
		}
	}
	return ask
}

// Found takes in which transactions block the partitions that the caller has asked about, and logs those that have been open for too long.
func (o *OpenTransactions) Found(now time.Time, topic string, asked []int32, found map[int32]cluster.Blocking) {
	for _, partition := range asked {
		tp := module.TopicPartition{Topic: topic, Partition: partition}
		source, still := o.stalled[tp]
		if !still {
			continue
		}
		source.blocking = nil
		if b, is := found[partition]; is && b.From <= source.next {
			if b.Began.IsZero() {
				b.Began = source.since
			}
			source.blocking = &b
		}
		o.stalled[tp] = source
		if b := o.longOpen(tp, now); b != nil && now.Sub(o.logged[topic]) >= logOpenEvery {
			o.logged[topic] = now
			o.log.Warn("a producer has a transaction open for long: later records of its topic cannot be read until it ends", "topic", topic, "partition", partition,
				"offset", b.From, "transactional_id", b.ID, "producer", b.Producer, "since", b.Began, "until", untilText(b))
		}
	}
}

// untilText says when a transaction ends at the latest.
func untilText(b *cluster.Blocking) string {
	if b.Until.IsZero() {
		return "not known"
	}
	return b.Until.Format(time.RFC3339)
}

// longOpen returns the transaction that has blocked a source for too long, or nil. A transaction whose producer goes on writing is no trouble: some
// producers, such as Flink, commit once in several minutes.
func (o *OpenTransactions) longOpen(tp module.TopicPartition, now time.Time) *cluster.Blocking {
	b := o.stalled[tp].blocking
	if b == nil || now.Sub(b.Began) < o.after || now.Sub(b.Wrote).Abs() < o.after {
		return nil
	}
	return b
}

// Hindrances lists each such transaction once for each topic, however many partitions it blocks.
func (o *OpenTransactions) Hindrances(now time.Time) (list []control.Hindrance) {
	byPartition := func(a, b module.TopicPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}
	told := map[string]bool{}
	for _, tp := range slices.SortedFunc(maps.Keys(o.stalled), byPartition) {
		b := o.longOpen(tp, now)
		if b == nil {
			continue
		}
		what := fmt.Sprintf("records of topic %s cannot be read, because %s has a transaction open", tp.Topic, producerText(b))
		if told[what] {
			continue
		}
		told[what] = true
		advice := "If the producer has died, start it again, which aborts the transaction"
		if !b.Until.IsZero() {
			advice += fmt.Sprintf("; Kafka does so by itself soon after %s", b.Until.UTC().Format(time.RFC3339))
		}
		list = append(list, control.Hindrance{
			Kind: control.HindranceOpenTransaction, What: what, Why: fmt.Sprintf("in partition %d it began at offset %d", tp.Partition, b.From),
			Since: TimeOrNil(b.Began), Until: TimeOrNil(b.Until), Advice: advice,
		})
	}
	return list
}

func producerText(b *cluster.Blocking) string {
	switch {
	case b.ID != "":
		return fmt.Sprintf("the producer with the transactional id %q", b.ID)
	case b.Producer >= 0:
		return fmt.Sprintf("the producer with the id %d, whose transactional id this worker may not see,", b.Producer)
	}
	return "a producer, which the brokers do not name,"
}
