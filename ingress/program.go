package ingress

import (
	"cmp"
	"runtime/debug"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A Route is the program's own code in the place of targets: it calls to once for each message that is made of a record,
// in their order, or not at all. argument is an encoded TypedValue; it is copied. An error or a panic makes the record an
// invalid one, whatever was sent before it. Records without a key or a value come too. A Route is called from several
// goroutines at once, keeps nothing of the record, and calls to only before it returns. If the topic has formats, the key and the
// value of the record are what these make of them.
type Route func(r *kgo.Record, to func(target protocol.Address, argument []byte)) error

// RouteBy lets route say where the records go, before the first one is decoded.
func (d *Decoder) RouteBy(route Route) { d.route = route }

// passage is one record on its way through the program's route.
type passage struct {
	decoder *Decoder
	record  *kgo.Record
	carried []byte // the encoded metadata; its memory serves the next record too
	dst     []protocol.Envelope
	wrong   error // of the first message that is none

	to func(protocol.Address, []byte) // add, bound once
}

// passages are used again: the route is given a function, and one made for each record would take four allocations.
var passages = sync.Pool{New: func() any {
	r := &passage{}
	r.to = r.add
	return r
}}

// metadataKept bounds the memory that a passage keeps.
const metadataKept = 8 * usualMetadata

func (r *passage) release() {
	*r = passage{to: r.to, carried: r.carried[:0]}
	if cap(r.carried) <= metadataKept {
		passages.Put(r)
	}
}

// called appends an envelope for each message that the program makes of a record. The value is that of valueOf.
func (d *Decoder) called(dst []protocol.Envelope, r *kgo.Record, value []byte) (_ []protocol.Envelope, err error) {
	given, schemaName := r, ""
	if d.topic.Format != (module.Format{}) {
		if given, schemaName, err = d.formatted(r, value); err != nil {
			return dst, err
		}
	}
	before, one := len(dst), passages.Get().(*passage)
	defer one.release()
	carried, err := d.appendCarried(one.carried, r, schemaName)
	if err != nil {
		return dst, err
	}
	one.decoder, one.record, one.dst, one.carried = d, r, dst, carried
	err = d.call(given, one.to)
	if !d.topic.Own && given.Value != nil { // The program knows the format of what it has appended.
		d.adviseRoute(r, err == nil)
	}
	dst, err = one.dst, cmp.Or(err, one.wrong)
	if err != nil {
		clear(dst[before:])
		return dst[:before], err
	}
	return dst, nil
}

// adviseRoute looks at a record that the route has been given. If the route has taken a value with the prefix
// of a schema registry, the program's own codec can read it. A simple type takes wrong bytes too.
func (d *Decoder) adviseRoute(r *kgo.Record, isTaken bool) {
	d.advice.lookAtKey(r)
	if !isTaken || d.advice.simple {
		d.advice.lookAtValue(r, d.valueType.name)
	}
	d.advice.lookAtConnect(d.topic, r)
}

// formatted returns a copy of a record with the key and the value that its formats make of them.
func (d *Decoder) formatted(r *kgo.Record, value []byte) (_ *kgo.Record, schemaName string, err error) {
	copied := *r
	if r.Key != nil && d.topic.Format.Key != "" {
		id, err := d.id(r)
		if err != nil {
			return nil, "", err
		}
		copied.Key = []byte(id)
	}
	var doc document
	switch {
	case value == nil && d.topic.Tombstones == module.TombstonesNull:
		value = slices.Clone(jsonNull)
	case value == nil:
		copied.Value = nil
		return &copied, "", nil
	case d.topic.Format.Value == module.ValueRegistry:
		_, value, err = d.schemaValue(r, d.valueType.name, &doc, new([]byte))
	case d.valueType.convert != nil:
		value, err = d.valueType.convert(value)
	}
	if err != nil {
		return nil, "", d.undecodable(r, "its value cannot become a "+d.valueType.name, err)
	}
	copied.Value = d.withUnavailableColumns(value)
	if value == nil { // A zero of a simple type has no bytes, and is no tombstone.
		copied.Value = []byte{}
	}
	return &copied, doc.name, nil
}

// add takes a message of the route.
func (r *passage) add(target protocol.Address, argument []byte) {
	size := protocol.SizeRecordInvocation(len(argument), r.carried)
	if r.wrong == nil {
		r.wrong = r.decoder.checkMessage(target, argument, r.record, size)
	}
	if r.wrong == nil {
		trace := r.decoder.trace(r.record, size)
		r.dst = append(r.dst, protocol.Envelope{Target: target,
			Invocation: protocol.AppendRoutedInvocation(trace.AppendTo(make([]byte, 0, trace.Size()+size)), argument, r.carried)})
	}
}

// call calls the route. What it panics with is an error of the record, and not the end of the worker.
func (d *Decoder) call(r *kgo.Record, to func(protocol.Address, []byte)) (err error) {
	defer func() {
		if p := recover(); p != nil {
			invalid := d.invalid(Undecodable, r, "its route panicked: %v", p)
			invalid.Stack = debug.Stack()
			err = invalid
		}
	}()
	if err := d.route(r, to); err != nil {
		return d.invalid(Undecodable, r, "%w", err)
	}
	return nil
}

// checkMessage refuses what would fail in the receiver, where the route could no longer be blamed.
func (d *Decoder) checkMessage(target protocol.Address, argument []byte, r *kgo.Record, size int) error {
	if !utf8.ValidString(target.ID) || !utf8.ValidString(target.Type.Namespace) || !utf8.ValidString(target.Type.Name) {
		return d.invalid(Undecodable, r, "its route sends to %q, which is not UTF-8", target.String())
	}
	if err := protocol.CheckTypedValue(argument); err != nil {
		return d.invalid(Undecodable, r, "its route sends %s what is no message: %v", target, err)
	}
	return d.checkTarget(target, r, size)
}
