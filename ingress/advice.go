package ingress

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// advice tells people about records that can become messages and hardly mean what the module says. It is given where the
// module does not name the format; naming any one ends it.
type advice struct {
	give       func(about, advice string)
	key, value atomic.Bool // whether there may still be something to say
	fields     atomic.Bool // the same about fields that a schema does not have
	ids, types atomic.Bool // the same about ids from a field, and about records that name no type
	simple     bool        // some values have one of the SDKs' types

	ignoresKeys bool // a route chooses the ids, so the key need not be one

	untyped atomic.Int64 // counts the records that name no type
	records atomic.Int64 // counts the records that have become messages

	times atomic.Bool // whether to look for Debezium's times in a schema of the registry
	given sync.Map    // the subjects of once
}

// The subjects of advice.
const (
	AboutKeys   = "keys"
	AboutValues = "values"
	aboutIDs    = "ids"
	aboutTypes  = "types"
)

// Advise lets give hear, before the first record is decoded, what is odd about the records: at most once for each subject.
// It may be called from several goroutines.
func (d *Decoder) Advise(give func(about, advice string)) {
	d.advice.give = give
	d.advice.key.Store(d.topic.Format.Key == "" && !d.advice.ignoresKeys && d.topic.ID.IsZero())
	d.advice.value.Store(d.topic.Format.Value == "")
	d.advice.fields.Store(d.topic.Format.Value == module.ValueRegistry)
	d.advice.simple = slices.ContainsFunc(d.topic.ValueTypes(), protocol.IsSimpleType)
	d.advice.times.Store(true)
	d.advice.ids.Store(true)
	d.advice.types.Store(true)
}

// look looks at a record that has become a message.
func (a *advice) look(r *kgo.Record, valueType string) {
	a.lookAtKey(r)
	a.lookAtValue(r, valueType)
}

func (a *advice) lookAtKey(r *kgo.Record) {
	if a.key.Load() {
		if schema := keySchema(r.Key); schema != 0 {
			if a.key.Swap(false) {
				a.give(AboutKeys, fmt.Sprintf("the key of partition %d offset %d is taken for text, and %s. States that exist already stay under the ids with the prefix",
					r.Partition, r.Offset, ofRegistry(schema)))
			}
		} else if format := binaryNumber(r.Key); format != "" && a.key.Swap(false) {
			a.give(AboutKeys, fmt.Sprintf("the key of partition %d offset %d is %d bytes that begin with 0. It looks like a number, and is taken for text. "+
				"Set keyFormat of the topic to %s; states that exist already stay under the ids of text, so keep those with keyFormat: text",
				r.Partition, r.Offset, len(r.Key), format))
		}
	}
}

func (a *advice) lookAtValue(r *kgo.Record, valueType string) {
	if !a.value.Load() {
		return
	}
	if !a.simple {
		if known := registryValue(r.Value); known != "" && a.value.Swap(false) {
			a.give(AboutValues, fmt.Sprintf("the value of partition %d offset %d is passed on unchanged, and %s", r.Partition, r.Offset, known))
		}
	} else if !protocol.IsSimpleValue(valueType, r.Value) && protocol.IsSimpleType(valueType) && a.value.Swap(false) {
		a.give(AboutValues, fmt.Sprintf("the value of partition %d offset %d is no protobuf message of type %s, so the function reads nothing or something wrong: %s",
			r.Partition, r.Offset, valueType, looksLike(r.Value)))
	}
}

// lookAtSchema looks at the schema with which a value has become JSON.
func (a *advice) lookAtSchema(s *knownSchema) {
	if s.DebeziumTime != "" && a.times.Swap(false) {
		a.give(aboutTimes, fmt.Sprintf("schema %s has the type %s, which the function gets as a number without its unit: "+
			"read it as an integer, or set time.precision.mode=connect and interval.handling.mode=string for the connector", s.id, s.DebeziumTime))
	}
	if field := s.UnknownField(); field != "" && a.fields.Swap(false) {
		a.give(AboutValues, fmt.Sprintf("a value has %s, which its schema %s does not have. Functions do not get such fields, and cannot pass them on: "+
			"let the producer register the schema that it writes with, or set valueType to %s* to get the whole message", field, s.id, module.ProtobufTypes))
	}
}

// lookAtUntyped looks at a record that gets the valueType of its topic, and may name its type in another place than typeFrom says.
// Such records may be the rule, so only some of them are searched.
func (a *advice) lookAtUntyped(r *kgo.Record, from *part, value *document) {
	if !isSample(&a.untyped) || value.json == nil || !a.types.Load() {
		return
	}
	if hint := from.lookalike(r, value); hint != "" && a.types.Swap(false) {
		a.give(aboutTypes, fmt.Sprintf("the record of partition %d offset %d gets the valueType of the topic, because %s is missing%s: "+
			"check the producer, and typeFrom of the topic", r.Partition, r.Offset, from.RecordPart, hint))
	}
}

// isSample counts a record, and reports whether it is one of the few that get a costly look.
func isSample(count *atomic.Int64) bool {
	const first, every = 16, 1000
	n := count.Add(1)
	return n <= first || n%every == 0
}

// lookAtQuotedID looks at a record whose id is a header that begins with a quote.
func (a *advice) lookAtQuotedID(r *kgo.Record, from module.RecordPart) {
	if a.ids.Swap(false) {
		a.give(aboutIDs, fmt.Sprintf("%s of the record of partition %d offset %d looks like a string of JSON. Its quotes are a part of the id, "+
			"so the same id without quotes has another state: let the producer write the header as plain text", from, r.Partition, r.Offset))
	}
}

// lookAtZeroID looks at a record whose id is the 0 of a Protobuf field.
func (a *advice) lookAtZeroID(r *kgo.Record, from module.RecordPart) {
	if a.ids.Swap(false) {
		a.give(aboutIDs, fmt.Sprintf("the record of partition %d offset %d has the id 0 from %s. Protobuf also gives 0 for a number that the producer has not set, "+
			"unless the field is optional: check that 0 is a real id", r.Partition, r.Offset, from))
	}
}

// lookAtUnreadKey looks at a record that goes on without its key, for lack of the key's schema.
func (a *advice) lookAtUnreadKey(r *kgo.Record, why error) {
	if a.give != nil {
		a.once(AboutKeys, r, "goes on without its key, which the id does not need: %v. "+
			"If a function reads the key, let the worker read that schema, or correct keyFormat of the topic", why)
	}
}

// binaryNumber is the format of a key that is text by accident: a small number of a Java serializer begins with zeros.
func binaryNumber(key []byte) module.KeyFormat {
	switch {
	case len(key) == 8 && key[0] == 0:
		return module.KeyLong
	case len(key) == 4 && key[0] == 0:
		return module.KeyInt
	}
	return ""
}
