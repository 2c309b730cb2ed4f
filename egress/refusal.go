package egress

import (
	"context"
	"errors"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Why a topic does not take a record. The set is fixed, so that it can label metrics.
const (
	UnknownTopic   = "unknown-topic"
	NotAuthorized  = "not-authorized"
	OwnTopic       = "own-topic"
	TooLarge       = "too-large"
	KeyRequired    = "key-required"
	RefusedByTopic = "refused-by-topic"
	InvalidRecord  = "invalid-record"
	NoSchema       = "no-schema"
	SchemaMismatch = "schema-mismatch"
)

// A Refusal says that a topic does not take a record.
type Refusal struct {
	Topic string
	// Reason is one of the constants above.
	Reason string
	// Detail says what is wrong and the way out; it wraps the broker's error, if there was one.
	Detail error
}

// Error names the topic, what is wrong and the way out.
func (r *Refusal) Error() string { return fmt.Sprintf("egress topic %q: %v", r.Topic, r.Detail) }

// Unwrap returns the detail.
func (r *Refusal) Unwrap() error { return r.Detail }

// blame says what a produce error was given for.
type blame uint8

const (
	blameNone   blame = iota // the producer, the transaction or the cluster: no record's fault
	blameTopic               // every record for that topic
	blameSize                // the record's size, or its batch's
	blameRecord              // this record
)

// blameOf sorts the errors that a broker, or the client in its place, gives for a record. An error that is not
// known to be the record's is not taken for one: the same answer is then simply tried again.
func blameOf(err error) blame {
	switch {
	case errors.Is(err, kerr.MessageTooLarge), errors.Is(err, kerr.RecordListTooLarge):
		return blameSize
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.InvalidTopicException),
		errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID),
		errors.Is(err, kerr.PolicyViolation), errors.Is(err, kerr.UnsupportedForMessageFormat),
		errors.Is(err, kerr.UnsupportedCompressionType):
		return blameTopic
	case errors.Is(err, kerr.InvalidRecord), errors.Is(err, kerr.InvalidTimestamp), errors.Is(err, kerr.CorruptMessage):
		return blameRecord
	}
	return blameNone
}

// refusal explains a topic's error.
func refusal(topic string, err error) *Refusal {
	r := &Refusal{Topic: topic, Reason: RefusedByTopic}
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		r.Reason = UnknownTopic
		r.Detail = fmt.Errorf("the topic does not exist: create it or correct the name in the function (%w)", err)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		r.Reason = NotAuthorized
		r.Detail = fmt.Errorf("the worker's user may not write to it: grant it Write and Describe on the topic (%w)", err)
	case errors.Is(err, kerr.UnsupportedCompressionType):
		r.Detail = fmt.Errorf("the cluster does not take this compression: set compression.type of the egress to one that it takes, such as gzip or none (%w)", err)
	case errors.Is(err, context.DeadlineExceeded):
		r.Detail = fmt.Errorf("a transaction with a record for it ran out of time, perhaps because of this topic: it is tried again in a while (%w)", err)
	default:
		r.Detail = fmt.Errorf("the broker refuses its records: check the topic's settings and the cluster's policies (%w)", err)
	}
	return r
}

func ownTopic(topic string) *Refusal {
	return &Refusal{Topic: topic, Reason: OwnTopic,
		Detail: errors.New("it belongs to the application itself: send to a topic of its own")}
}

// tooLarge explains the refusal of a record that has size bytes for its broker.
func tooLarge(r *kgo.Record, size, limit int) *Refusal {
	if whole := recordsize.Size(r); whole > size {
		return &Refusal{Topic: r.Topic, Reason: TooLarge,
			Detail: fmt.Errorf("the record has %d bytes, %d compressed, the topic takes %d: raise the topic's max.message.bytes or send less", whole, size, limit)}
	}
	return &Refusal{Topic: r.Topic, Reason: TooLarge,
		Detail: fmt.Errorf("the record has %d bytes, the topic takes %d: raise the topic's max.message.bytes, set compression.type of the egress or send less",
			size, limit)}
}

// CheckRequest refuses a record that is larger than its egress allows, whatever its topic takes; else it returns nil.
func CheckRequest(r *kgo.Record) *Refusal {
	size, most := recordsize.RequestSize(r), termsOf(r).MaxRequestSize
	if size <= most {
		return nil
	}
	return &Refusal{Topic: r.Topic, Reason: TooLarge,
		Detail: fmt.Errorf("the record has %d bytes before it is compressed, the egress takes %d: raise its property max.request.size or send less", size, most)}
}

func keyRequired(topic string) *Refusal {
	return &Refusal{Topic: topic, Reason: KeyRequired,
		Detail: errors.New("the topic is compacted and takes only records with a key: send one, or change its cleanup.policy")}
}
