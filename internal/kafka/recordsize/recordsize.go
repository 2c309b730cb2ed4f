// Package recordsize measures and compresses records, and tells what fits the application's own topics: mailbox, changelog and
// dead-letter topic.
//
// A broker compares a batch as it receives it, compressed, with max.message.bytes; a record that came in because it was
// compressed must fit the application's own topics in the same way. Such a large record is compressed when it arrives or
// when a function gives it, beside the loop, to see whether it fits. The transaction sends it in a batch of its own.
package recordsize

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const (
	// largestRecord bounds what a record of mailbox and changelog may have before it is compressed, for the memory that it
	// takes. Where these topics take more, that counts.
	largestRecord = 16 << 20

	// distrustFor is how long records that fit only compressed are refused, after a broker has refused one that fitted when
	// it was measured and the settings of its topic do not tell why.
	distrustFor = 5 * time.Minute

	// lookEvery is how often it is looked up at most whether what was too large fits by now.
	lookEvery = time.Second

	// describeTimeout bounds one look at the settings of the topics.
	describeTimeout = 10 * time.Second

	// RowOverhead is more than a row of the changelog adds to the strings that it holds.
	RowOverhead = 1024
)

// Config names the application's own topics and says what they took when the worker started.
type Config struct {
	Mailbox, Changelog, DeadLetter string
	// RecordBytes is max.message.bytes of mailbox and changelog, the smaller of the two.
	RecordBytes     int
	DeadLetterBytes int
	// Describe asks the cluster for the settings of topics, by their names.
	Describe func(ctx context.Context, topics ...string) (map[string]map[string]string, error)
	Log      *slog.Logger
}

// Limits has the sizes that the application's own topics take. Any goroutine may use it.
type Limits struct {
	config  Config
	largest int

	recordBytes     atomic.Int64 // the largest batch that mailbox and changelog take
	deadLetterBytes atomic.Int64 // that the dead-letter topic takes
	refusedCodecs   atomic.Int32 // how many compressions the cluster has refused: an index of codecs
	distrustUntil   atomic.Int64 // in Unix milliseconds; see distrustFor
	untold          atomic.Bool  // the cluster does not tell what the topics take
	// brokerCodecs are those with which brokers compress again what they get (compression.type of the topics). They compare
	// that with max.message.bytes too.
	brokerCodecs atomic.Pointer[[]kgo.CompressionCodecType]

	look   sync.Mutex // has the turn of whoever looks up what the topics take, see Anew
	looked time.Time
}

// New returns the limits of the start; Learn looks them up.
func New(c Config) *Limits {
	l := &Limits{config: c, largest: max(c.RecordBytes, largestRecord)}
	l.recordBytes.Store(int64(c.RecordBytes))
	l.deadLetterBytes.Store(int64(c.DeadLetterBytes))
	return l
}

// codecs are how mailbox and changelog are compressed: quickly, and thoroughly where a record fits only so. Some services
// take gzip alone, or nothing.
var codecs = []struct{ small, large kgo.CompressionCodecType }{
	{kgo.CodecSnappy, kgo.CodecZstd}, {kgo.CodecGzip, kgo.CodecGzip}, {kgo.CodecNone, kgo.CodecNone},
}

// SmallCodec compresses usual records of mailbox and changelog.
func (l *Limits) SmallCodec() kgo.CompressionCodecType { return codecs[l.refusedCodecs.Load()].small }

// LargeCodec compresses records of mailbox and changelog that fit only compressed.
func (l *Limits) LargeCodec() kgo.CompressionCodecType { return codecs[l.refusedCodecs.Load()].large }

// Largest is how many bytes a record of mailbox and changelog may have before it is compressed.
func (l *Limits) Largest() int { return l.largest }

// RecordBytes is the largest batch that mailbox and changelog take.
func (l *Limits) RecordBytes() int { return int(l.recordBytes.Load()) }

// DeadLetterBytes is the largest batch that the dead-letter topic takes.
func (l *Limits) DeadLetterBytes() int { return int(l.deadLetterBytes.Load()) }

// Learn looks up what the topics take, and reports whether that has changed. What the cluster does not tell stays as it is.
func (l *Limits) Learn(ctx context.Context) (changed bool) {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	described, err := l.config.Describe(ctx, l.config.Mailbox, l.config.Changelog, l.config.DeadLetter)
	l.untold.Store(err != nil)
	if err != nil {
		return false
	}
	least, brokers := int64(math.MaxInt64), []kgo.CompressionCodecType(nil)
	for topic, settings := range described {
		if n := settings["max.message.bytes"]; n == "" {
			l.untold.Store(true)
		} else {
			bytes, err := strconv.ParseInt(n, 10, 64)
			if err != nil {
				continue
			}
			if topic == l.config.DeadLetter { // a record that does not fit goes there without its value, so nobody else has to send less
				changed = l.deadLetterBytes.Swap(bytes) != bytes || changed
			} else {
				least = min(least, bytes)
			}
		}
		if codec, again := brokerCodec(settings["compression.type"]); again && !slices.Contains(brokers, codec) {
			brokers = append(brokers, codec)
		}
	}
	if least < math.MaxInt64 {
		changed = l.recordBytes.Swap(least) != least || changed
	}
	slices.Sort(brokers)
	if before := l.brokerCodecs.Swap(&brokers); before != nil {
		changed = changed || !slices.Equal(*before, brokers)
	}
	return changed
}

// Anew checks something, and once more if it is too large for what was known: an operator may have raised max.message.bytes, as the error
// asks. That may take a moment, so it is not for the loop.
func (l *Limits) Anew(ctx context.Context, check func() error) error {
	if err := check(); err == nil {
		return nil
	}
	l.look.Lock()
	if time.Since(l.looked) >= lookEvery {
		l.Learn(ctx)
		l.looked = time.Now()
	}
	l.look.Unlock()
	return check()
}

// Compressed is how many bytes a record has for the brokers when it is sent with a codec.
func (l *Limits) Compressed(r *kgo.Record, codec kgo.CompressionCodecType) int {
	return l.forBrokers(Size(r), codec, func(codec kgo.CompressionCodecType) int { return CompressedSize(r, codec) })
}

// forBrokers returns the largest size that a batch of whole bytes has, as it is sent and as the brokers compress it again.
func (l *Limits) forBrokers(whole int, codec kgo.CompressionCodecType, compressed func(kgo.CompressionCodecType) int) int {
	size := compressed(codec)
	if brokers := l.brokerCodecs.Load(); brokers != nil {
		for _, codec := range *brokers {
			again := compressed(codec)
			size = max(size, min(again+again/16, whole)) // their libraries are others
		}
	}
	return size
}

// MayCompress reports whether a record counts as fitting because it does so compressed; see distrustFor.
func (l *Limits) MayCompress() bool { return time.Now().UnixMilli() >= l.distrustUntil.Load() }

// Check returns an error that says by how much a payload is too large for a record of mailbox and changelog, to which
// overhead bytes are added.
func (l *Limits) Check(payload []byte, overhead int) error {
	most, size := l.RecordBytes(), len(payload)+overhead
	switch {
	case size <= most:
		return nil
	case size > l.largest || overhead > most || !l.MayCompress():
		return fmt.Errorf("it has %d bytes, %s allows %d per record", size, l.config.Changelog, most)
	}
	if compressed := l.compressedPayload(payload, overhead); compressed > most {
		return fmt.Errorf("it has %d bytes, %d compressed, %s allows %d per record", size, compressed, l.config.Changelog, most)
	}
	return nil
}

func (l *Limits) compressedPayload(payload []byte, overhead int) int {
	measuring <- struct{}{}
	defer func() { <-measuring }()
	size := l.forBrokers(len(payload), l.LargeCodec(), func(codec kgo.CompressionCodecType) int { return measure(codec, payload, overhead) })
	return batchHead + size + size/64 + overhead // it may be compressed again together with the overhead, which changes it a little
}

// Share returns about how much a payload has of the size at which Check refuses it, as 0.8 for 80 %. That is quick if the payload fits
// uncompressed, or if Check has just measured it.
func (l *Limits) Share(payload []byte, overhead int) float64 {
	most, size := l.RecordBytes(), len(payload)+overhead
	compressed := size
	switch {
	case !l.MayCompress():
	case size > most:
		compressed = l.compressedPayload(payload, overhead)
	default:
		compressed = overhead + l.forBrokers(len(payload), l.LargeCodec(), func(codec kgo.CompressionCodecType) int {
			if codec == kgo.CodecNone {
				return len(payload)
			}
			return estimate(payload)
		})
	}
	return max(float64(compressed)/float64(most), float64(size)/float64(l.largest))
}

// EnvelopeOverhead is what an envelope adds to its invocation in a row or a mailbox record: the key repeats the address.
func EnvelopeOverhead(target protocol.Address) int { return 2*len(target.ID) + RowOverhead }

// CheckEnvelopes is an error when one of a record's messages can become no row; what a program's route makes of one differs
// in size. Several targets share the bytes of the record, which are measured once.
func (l *Limits) CheckEnvelopes(envelopes []protocol.Envelope) error {
	var measured *byte
	for _, e := range envelopes {
		if len(e.Invocation) > 0 && &e.Invocation[0] == measured {
			continue
		}
		if err := l.Check(e.Invocation, EnvelopeOverhead(e.Target)); err != nil {
			return fmt.Errorf("as a message to %s %w", e.Target, err)
		}
		if len(e.Invocation) > 0 {
			measured = &e.Invocation[0]
		}
	}
	return nil
}

// Refused learns from a record that a broker has refused for one of the application's own topics, so that it does not
// come again: what does not fit any more is refused before it takes effect. Others were refused alongside, which may be of the same batch.
func (l *Limits) Refused(ctx context.Context, r *kgo.Record, alongside int, err error) {
	most := l.RecordBytes
	if r.Topic == l.config.DeadLetter {
		most = l.DeadLetterBytes
	}
	switch {
	case errors.Is(err, kerr.UnsupportedCompressionType) && int(l.refusedCodecs.Load()) < len(codecs)-1:
		l.refusedCodecs.Add(1)
		l.config.Log.Warn("the cluster refuses a compression, the application's topics are written with another one from now on", "topic", r.Topic, "error", err)
	case !errors.Is(err, kerr.MessageTooLarge):
	case l.Learn(ctx):
		l.config.Log.Warn("max.message.bytes or compression.type of the application's topics has changed: what is too large now is refused",
			"topic", r.Topic, "max_message_bytes", l.RecordBytes())
	case Size(r) > most():
		l.distrustUntil.Store(time.Now().Add(distrustFor).UnixMilli())
		l.config.Log.Warn("a topic of the application refuses a record that fits compressed: for a while, records must fit uncompressed",
			"topic", r.Topic, "for", distrustFor.String(), "error", err)
	case l.untold.Load():
		l.lower(r, alongside, most())
		l.config.Log.Warn("a topic of the application refuses a record for its size, and the cluster does not report its limit: a smaller limit is tried",
			"topic", r.Topic, "limit_bytes", most(), "error", err)
	}
}

// lower lets a topic take less than it did: less than the record has, or half as much if it was not alone in its batch, which the broker
// refuses as a whole.
func (l *Limits) lower(r *kgo.Record, alongside, from int) {
	const least = 1 << 10
	to := from / 2
	if alongside == 0 {
		to = min(to, Size(r)*3/4)
	}
	limit := &l.recordBytes
	if r.Topic == l.config.DeadLetter {
		limit = &l.deadLetterBytes
	}
	limit.Store(int64(max(to, least)))
}
