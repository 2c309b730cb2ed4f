package deadletter

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
)

// Fit changes a dead-letter record that its topic does not take, until it does: it is compressed, then it loses the headers
// that are not the worker's, then its value. Whatever a message is, its end has a record. A record that the topic refused would abort
// one transaction after the other.
func (t *Topic) Fit(r *kgo.Record) {
	most := t.Limits.DeadLetterBytes()
	if _, fits := r.Context.(*egress.Terms); fits || recordsize.Size(r) <= most || t.compress(r, most) {
		return
	}
	all := len(r.Headers)
	r.Headers = ownHeaders(r)
	if leftOut := all - len(r.Headers); leftOut > 0 {
		r.Headers = append(r.Headers, header(HeaderHeaderCount, strconv.Itoa(leftOut)))
		if recordsize.Size(r) <= most || t.compress(r, most) {
			return
		}
	}
	t.leaveOut(r, most)
}

// ownHeaders are those of a dead-letter record that the worker has added.
func ownHeaders(r *kgo.Record) []kgo.RecordHeader {
	return slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool { return !strings.HasPrefix(h.Key, HeaderPrefix) })
}

// leaveOut takes the value out of a dead-letter record.
func (t *Topic) leaveOut(r *kgo.Record, most int) {
	size := len(r.Value)
	r.Value = nil
	withoutValue(r, size)
	if recordsize.Size(r) > most { // a key of this size is in the headers too
		r.Key = r.Key[:min(len(r.Key), detailBytes)]
		for i := range r.Headers {
			r.Headers[i].Value = r.Headers[i].Value[:min(len(r.Headers[i].Value), detailBytes)]
		}
	}
	t.Log.Error("a dead letter is too large for its topic and goes there without its value: its headers say where the record lies, for as long as that topic keeps it",
		"dead_letter_topic", r.Topic, "max_message_bytes", most, "value_bytes", size, "headers", shown(r.Headers))
}

// withoutValue notes in a dead-letter record that its value is left out, which has that many bytes.
func withoutValue(r *kgo.Record, size int) *kgo.Record {
	r.Headers = append(r.Headers, header(HeaderValueBytes, strconv.Itoa(size)))
	return r
}

// compress reports whether a dead-letter record fits compressed, and has it compressed then: with gzip if that does, since
// people read the topic with all kinds of tools.
func (t *Topic) compress(r *kgo.Record, most int) bool {
	if len(r.Value) > t.Limits.Largest() || !t.Limits.MayCompress() || t.Limits.LargeCodec() == kgo.CodecNone {
		return false
	}
	for _, codec := range slices.Compact([]kgo.CompressionCodecType{kgo.CodecGzip, t.Limits.LargeCodec()}) {
		if t.Limits.Compressed(r, codec) <= most {
			r.Context = &egress.Terms{Context: context.Background(), Codec: codec}
			return true
		}
	}
	return false
}

// shown are the headers for the log.
func shown(headers []kgo.RecordHeader) string {
	var b strings.Builder
	for _, h := range headers {
		fmt.Fprintf(&b, "%s=%.100s ", strings.TrimPrefix(h.Key, HeaderPrefix), h.Value)
	}
	return strings.TrimSpace(b.String())
}
