package statefun

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun/internal/once"
)

// Batches describes a function that gets many records of one partition at once, with or without
// keys. It has no state, and takes only records. What it sends takes effect once; for a database,
// see [Once]. A repeated call may have more or fewer records than the first one.
//
// The topic says how large a batch is, and how long it may wait to fill:
//
//	topics:
//	  - topic: orders
//	    valueType: shop/Order
//	    forwardHeaders: true
//	    targets: [shop/store]
//	    batches: [{function: shop/store, size: 1000, wait: 1s}]
//
// The module should require the feature batches. In package embedded, use TopicIngress.InBatches.
type Batches[T any] struct {
	// Message is the type of the records' values.
	Message Type[T]
	// Handle is called for one batch after the other of a partition, and for many partitions at once.
	// Its Context has no message. After an error the partition waits, and the worker halves the batch
	// to find the record. An [InvalidMessageError] makes that record an invalid one.
	//
	// Its requests get no answers, and failed ones become dead letters. So do replies.
	Handle func(ctx *Context, records []Record[T]) error
	// DropUntaken drops replies, which otherwise become dead letters.
	DropUntaken bool
}

// A Record is a record of a batch.
type Record[T any] struct {
	// Key is the text that the topic's keyFormat makes of the key. It is empty if there is none.
	Key       string
	Value     T
	Topic     string
	Partition int32
	Offset    int64
	Timestamp time.Time

	given *givenRecord // nil if the program has made the Record
}

// HasKey tells an empty key from none.
func (r Record[T]) HasKey() bool { return r.Key != "" || r.given != nil && r.given.hasKey }

// Headers are the headers of the record, in their order, with duplicates.
func (r Record[T]) Headers() []Header { return r.message().Headers() }

// Header is the value of the last header of that key.
func (r Record[T]) Header(key string) (value []byte, found bool) { return r.message().Header(key) }

func (r Record[T]) message() Message {
	if r.given == nil {
		return Message{}
	}
	return r.given.message
}

// A givenRecord is the part of a Record that the program cannot change.
type givenRecord struct {
	index   int // in its batch
	place   once.Place
	hasKey  bool
	message Message
	copied  atomic.Pointer[byte] // see Message.own
}

// A givenReply came among the records of a batch.
type givenReply struct {
	message Message
	sender  TypeName
}

// A batchMark tells a Handler that a function is one of Batches, in the way of a refusal. The
// worker never hears of its state.
type batchMark struct{ State }

// A batch is what a call of Batches keeps for Once.
type batch struct {
	source    once.Source
	ingresses int64 // see protocol.IngressesKey
	records   []givenRecord
	replies   []givenReply
	leftOut   *leftOutLog

	// The lock of the call guards these.
	taken     bool  // Once runs, or has succeeded
	unwritten error // why the last Once has not succeeded
}

var (
	errOnlyRecords = errors.New("a function of Batches takes only records: publish to its topic")
	errBatchState  = errors.New("a function of Batches has no state: send to a function that has the state")
	errNotBatched  = errors.New("the message is no record of a batch: list the function under batches of its topic, " +
		"or use InBatches of package embedded, or Produce of package statefuntest")
	errMixedBatch = errors.New("the batch has records of several partitions")
)

// Function returns the function, to be served, embedded or tested like any other. Wrong settings
// are reported there. Its Invoke is called once for each batch, with the first message.
func (b Batches[T]) Function(name TypeName) Function {
	mark := batchMark{Value[bool]("batches")}
	if b.Message.codec == nil || b.Handle == nil {
		err := errors.New("batches need Message and Handle")
		return Function{Type: name, States: []State{refusal{mark, err}}, Invoke: func(*Context, Message) error { return err }}
	}
	leftOut := &leftOutLog{}
	return Function{Type: name, States: []State{mark}, Invoke: func(ctx *Context, _ Message) error {
		whole, err := ctx.beginBatch(leftOut)
		if err != nil {
			return err
		}
		for i := 0; i < len(whole.replies) && !b.DropUntaken; i++ {
			ctx.giveUp(whole.replies[i].message, whole.replies[i].sender)
		}
		records, err := b.decode(whole)
		if err != nil || len(records) == 0 {
			return err
		}
		return b.Handle(&Context{parent: ctx.parent, call: ctx.call, turn: ctx.turn}, records)
	}}
}

// beginBatch gives the rest of the call's messages to this turn.
func (ctx *Context) beginBatch(leftOut *leftOutLog) (*batch, error) {
	c := ctx.call
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := ctx.open(); err != nil {
		return nil, err
	}
	rest, err := c.work.requiredFrom(ctx.turn)
	if err != nil {
		return nil, err
	}
	b := &batch{source: once.Source{Function: string(c.self.Type)}, records: make([]givenRecord, 0, len(rest)), leftOut: leftOut}
	for i := range rest {
		caller, _, _ := splitInvocation(rest[i].encoded) // it has been read before
		sender, isSent := parseCaller(caller)
		if isSent && c.isReplyToBatch(sender) {
			b.replies = append(b.replies, givenReply{rest[i].message, TypeName(sender.Type.String())})
			continue
		}
		if !isSent && c.dropsAnswerToBatch(rest[i].message) {
			continue
		}
		if isSent {
			return nil, &InvalidMessageError{Err: errOnlyRecords}
		}
		b.records = append(b.records, givenRecord{index: len(b.records), message: rest[i].message})
		r := &b.records[len(b.records)-1]
		r.message.logger = c.logger
		if c.work.lent {
			r.message.copied = &r.copied
		}
	}
	// Sent messages get no ids: one that came from the first record would change with the batches.
	c.work.batch, c.work.cause = b, cause{}
	return b, nil
}

// isReplyToBatch reports whether a sent message is a reply or its replay, which would stop the partition
// if it were refused. Other functions know the id of a partition only as that of their caller.
func (c *call) isReplyToBatch(sender protocol.Address) bool {
	return protocol.IsPartitionID(c.self.ID) && (sender.Type != c.work.target.Type || sender.ID == c.self.ID)
}

// dropsAnswerToBatch reports whether a message answers a stored request of 0.9.0, for the same reason.
func (c *call) dropsAnswerToBatch(m Message) bool {
	if !AnswerType.Is(m) || m.Origin().Topic != "" {
		return false
	}
	if answer, _ := AnswerType.From(m); answer.Status < 200 || answer.Status > 299 {
		c.logger.Warn("a request of a batch has failed", "address", c.self.String(), "status", answer.Status, "error", answer.Error)
	}
	return true
}

// endBatch completes the answer, unless the function has failed or has ignored a failure of Once.
func (c *call) endBatch(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.work
	err, w.batch = cmp.Or(err, w.batch.unwritten), nil
	if len(w.missing) > 0 || slices.ContainsFunc(w.cells, func(s cell) bool { return s.changed }) {
		err = errBatchState
	}
	if err == nil && w.sendsToItself() { // On arrival, the message would pass for the replay of a reply.
		err = errOnlyRecords
	}
	if err != nil {
		return fmt.Errorf("call %s: %w", c.self, err)
	}
	w.complete(w.cells)
	return nil
}

func (b Batches[T]) decode(whole *batch) ([]Record[T], error) {
	records, topic, s := make([]Record[T], len(whole.records)), "", &whole.source
	for i := range records {
		given := &whole.records[i]
		h, err := readBatchHeaders(given.message)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			topic, s.Topic, s.TopicID, s.Partition = string(h.topic), string(h.source), string(h.topicID), int32(h.partition)
		}
		if string(h.source) != s.Topic || string(h.topicID) != s.TopicID || int32(h.partition) != s.Partition {
			return nil, errMixedBatch
		}
		value, err := b.Message.From(given.message)
		if err != nil {
			return nil, err
		}
		whole.ingresses = max(whole.ingresses, h.ingresses)
		given.place, given.hasKey = h.Place, h.key != nil
		records[i] = Record[T]{Key: string(h.key), Value: value, Topic: topic, Partition: s.Partition, Offset: h.Offset, Timestamp: h.timestamp, given: given}
	}
	return records, nil
}

// batchHeaders are what the worker says of a record. The bytes are views of the request.
type batchHeaders struct {
	once.Place
	key, topic, source, topicID []byte
	partition, ingresses        int64
	timestamp                   time.Time
}

func readBatchHeaders(m Message) (found batchHeaders, err error) {
	found.partition, found.Offset, found.Epoch = -1, -1, -1
	for h := range m.metadata() {
		switch h.Key {
		case protocol.RecordKey:
			found.key = h.Value
		case protocol.UnreadKey:
			return found, errUnreadKey
		case topicHeader:
			found.topic = h.Value
		case protocol.SourceKey:
			found.source = h.Value
		case protocol.TopicIDKey:
			found.topicID = h.Value
		case partitionHeader:
			found.partition, err = strconv.ParseInt(view(h.Value), 10, 32)
		case offsetHeader:
			found.Offset, err = strconv.ParseInt(view(h.Value), 10, 64)
		case protocol.GapKey:
			found.Gap, err = strconv.ParseInt(view(h.Value), 10, 64)
		case protocol.IngressesKey:
			found.ingresses, err = strconv.ParseInt(view(h.Value), 10, 32)
		case protocol.LeaderEpochKey:
			found.Epoch, err = strconv.ParseInt(view(h.Value), 10, 32)
		case timestampHeader:
			if millis := parseTime(h.Value); millis != noTime {
				found.timestamp = time.UnixMilli(millis).UTC()
			}
		}
		if err != nil {
			return found, fmt.Errorf("read the header %s: %w", h.Key, err)
		}
	}
	if len(found.source) == 0 || found.partition < 0 || found.Gap < 0 || found.Offset < found.Gap {
		return found, errNotBatched
	}
	return found, nil
}
