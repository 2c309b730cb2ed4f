// Package deadletter builds the records of the dead-letter topic, reads them, and replays or drops them for operators.
//
// There is one for each ingress record that cannot become a message, for each message of a function that was given up, for each egress
// record that does not fit its schema, and for each row of the outbox that its target refuses for good. It has the key, the value and the
// headers of what it is of, as far as there are any, and headers of the worker behind them that say why and from where.
//
// Letters are what operators see and change of them: list.go has the pages, treat.go replays or drops one, message.go says what a letter
// becomes when it is replayed, and marks.go has the rows that say what has become of each.
package deadletter

import (
	"bytes"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
)

// detailBytes bounds the error in the record of a message or of a row: it may hold names of any length that the function
// made up.
const detailBytes = 512

// Topic is the dead-letter topic of an application. Any goroutine may use it.
type Topic struct {
	Name        string
	Partitions  atomic.Int32 // another number when the topic was created again
	Application string       // the id
	Limits      *recordsize.Limits
	Log         *slog.Logger
}

// Partition chooses the partition of a record: by its key, or by salt if it has none.
func (t *Topic) Partition(key []byte, salt uint32) int32 {
	return egress.Partition(key, t.Partitions.Load(), salt)
}

// OfRecord returns the dead-letter record of an ingress record that cannot become a message. Nothing of r is kept. The
// record fits the topic: to compress a large one takes time, in which a reader reads nothing more into memory, while a
// transaction would run out of its own.
func (t *Topic) OfRecord(r *kgo.Record, why *ingress.Invalid, more ...kgo.RecordHeader) *kgo.Record {
	if size := len(r.Value); size > t.Limits.Largest() {
		brief := *r
		brief.Value = nil // it would only take memory until it is left out
		return withoutValue(t.ofRecord(&brief, why, more), size)
	}
	letter := t.ofRecord(r, why, more)
	t.Fit(letter)
	return letter
}

func (t *Topic) ofRecord(r *kgo.Record, why *ingress.Invalid, more []kgo.RecordHeader) *kgo.Record {
	headers := make([]kgo.RecordHeader, 0, len(r.Headers)+7+len(more))
	for _, h := range r.Headers {
		if !strings.HasPrefix(h.Key, HeaderPrefix) {
			headers = append(headers, kgo.RecordHeader{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
		}
	}
	headers = append(headers,
		header(HeaderReason, why.Reason), header(HeaderDetail, why.Detail.Error()),
		header(HeaderTopic, r.Topic), header(HeaderPartition, strconv.Itoa(int(r.Partition))), header(HeaderOffset, strconv.FormatInt(r.Offset, 10)),
		timestamp(r.Timestamp), header(HeaderApplication, t.Application))
	return &kgo.Record{Topic: t.Name, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Headers: append(headers, more...)}
}

// OfMessage returns the dead-letter record of a function's message that was given up: what the function was to be called with,
// the headers that it carries, why, and where the record lies that it came with, if it is an ingress record's.
func (t *Topic) OfMessage(d task.Dropped, reason string, err error) *kgo.Record {
	headers, origin := carried(d.Invocation)
	if o := d.Origin; o != nil {
		origin[HeaderTopic], origin[HeaderPartition], origin[HeaderOffset] = o.Topic, strconv.Itoa(int(o.Partition)), strconv.FormatInt(o.Offset, 10)
		if o.Epoch() != task.UnknownEpoch {
			origin[HeaderLeaderEpoch] = strconv.Itoa(int(o.Epoch()))
		}
	}
	added := []kgo.RecordHeader{
		header(HeaderReason, reason), header(HeaderDetail, brief(err)),
		header(HeaderAddress, d.Target.String()), header(HeaderApplication, t.Application),
	}
	for _, name := range []string{HeaderTopic, HeaderPartition, HeaderOffset, HeaderTimestamp, HeaderLeaderEpoch} {
		if text, known := origin[name]; known {
			added = append(added, header(name, text))
		}
	}
	return &kgo.Record{Topic: t.Name, Key: []byte(d.Target.ID), Value: protocol.WithoutTrace(d.Invocation), Headers: slices.Concat(headers, added)}
}

// OfFailed is OfMessage for a message whose address had failed, with how often, since when and why.
func (t *Topic) OfFailed(d task.Dropped, was failures.Address, reason string, err error) *kgo.Record {
	letter := t.OfMessage(d, reason, err)
	if was.Attempts > 0 {
		letter.Headers = append(letter.Headers, header(HeaderAttempts, strconv.Itoa(was.Attempts)),
			header(HeaderFirstFailure, was.First.UTC().Format(timeFormat)), header(HeaderFirstError, was.Why),
			header(HeaderLastFailure, was.Last.At.UTC().Format(timeFormat)), header(HeaderLastError, was.Last.Error))
	}
	return letter
}

// OfMismatch returns the dead-letter record of an egress record that does not fit its schema, with the JSON that the function gave.
func (t *Topic) OfMismatch(sender protocol.Address, egressName string, r *kgo.Record, why error) *kgo.Record {
	headers := slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool { return strings.HasPrefix(h.Key, HeaderPrefix) })
	if !r.Timestamp.IsZero() {
		headers = append(headers, timestamp(r.Timestamp))
	}
	return &kgo.Record{Topic: t.Name, Key: r.Key, Value: r.Value, Headers: append(headers,
		header(HeaderReason, egress.SchemaMismatch), header(HeaderDetail, brief(why)), header(HeaderEgress, egressName), header(HeaderTopic, r.Topic),
		header(HeaderAddress, sender.String()), header(HeaderApplication, t.Application))}
}

// Target is where a row of the outbox was to go.
type Target struct {
	Name    string
	Cluster string // the address of an egress' cluster; empty: it is a sink
}

// OfRow returns the dead-letter record of a row of the outbox that its target refuses for good.
func (t *Topic) OfRow(to Target, r outbox.Result) *kgo.Record {
	record, err := outbox.ParseRecord(r.Payload)
	if err != nil {
		record = &kgo.Record{Value: r.Payload}
	}
	letter := &kgo.Record{Topic: t.Name, Key: record.Key, Value: record.Value}
	if to.Cluster == "" && record.Topic == "" { // else it was written when the name was that of an egress, and its topic has to be told
		letter.Key, letter.Headers = []byte(r.Sender), sinkHeaders(record)
	} else {
		letter.Headers = egressHeaders(record)
		if to.Cluster != "" {
			letter.Headers = append(letter.Headers, header(HeaderEgressCluster, to.Cluster))
		}
	}
	letter.Headers = append(letter.Headers,
		header(HeaderReason, r.Refusal.Reason), header(HeaderDetail, brief(r.Refusal)),
		header(HeaderEgress, to.Name), header(HeaderApplication, t.Application), header(outbox.HeaderID, r.ID))
	return letter
}

// sinkHeaders are the headers that a message for a sink carries, and its type.
func sinkHeaders(record *kgo.Record) []kgo.RecordHeader {
	metadata := make([]protocol.KafkaHeader, len(record.Headers))
	for i, h := range record.Headers {
		metadata[i] = protocol.KafkaHeader(h)
	}
	return append(original(metadata), kgo.RecordHeader{Key: HeaderType, Value: record.Key})
}

// egressHeaders are the headers of a record for another cluster, its time and its topic.
func egressHeaders(record *kgo.Record) []kgo.RecordHeader {
	headers := append([]kgo.RecordHeader(nil), record.Headers...)
	if !record.Timestamp.IsZero() { // of the function; a header, since it may be what was refused
		headers = append(headers, timestamp(record.Timestamp))
	}
	return append(headers, header(HeaderTopic, record.Topic))
}

func brief(err error) string {
	text := wording.KeepPlace(err.Error(), detailBytes)
	return wording.Head(text, detailBytes)
}
