package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// AddressScan selects addresses of a partition.
type AddressScan struct {
	Kind     byte              // of the rows that an address must have: KindValue or KindPending
	Function protocol.TypeName // the zero value: all
	Prefix   string            // of the id
	After    *protocol.Address // begin behind this one; nil: at the beginning
	// Hidden are functions whose addresses are left out, at the cost of one of them; nil: none. All functions of a crowded namespace
	// cost as much as one.
	Hidden func(protocol.TypeName) bool
	// Passed is told of addresses without the prefix that the scan comes across, and may end it. It is for who has no time to wait
	// for the next one with it; nil: nobody.
	Passed func(protocol.Address) bool
}

// Addresses visits the selected addresses in the order of protocol.CompareAddresses, each once, until visit returns false. The cost does
// not depend on how many rows an address has, nor on how many addresses lie between those that are selected.
func (s *Store) Addresses(p int32, q AddressScan, visit func(protocol.Address) bool) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	if err := checkPartition(p); err != nil {
		return err
	}
	from, to := q.bounds()
	if bytes.Compare(from, to) >= 0 { // After is behind all of the function's
		return nil
	}
	it, err := dbOf(s).NewIter(&pebble.IterOptions{LowerBound: rowKey(nil, p, from), UpperBound: rowKey(nil, p, to)})
	if err != nil {
		return s.readError(p, err)
	}
	err = q.Walk(func(from []byte) []byte {
		if !it.SeekGE(rowKey(nil, p, from)) {
			return nil
		}
		return it.Key()[prefixBytes:]
	}, visit)
	if err := errors.Join(err, it.Close()); err != nil {
		return s.readError(p, err)
	}
	return nil
}

// bounds are the first key that may be selected, and the first one behind all of them.
func (q *AddressScan) bounds() (from, to []byte) {
	from, to = PrefixRange(q.all())
	if q.After != nil {
		if behind := successor(appendAddress([]byte{q.Kind}, *q.After)); bytes.Compare(behind, from) > 0 {
			from = behind
		}
	}
	return from, to
}

// all is what the keys of all selected addresses begin with.
func (q *AddressScan) all() []byte {
	if q.Function != (protocol.TypeName{}) {
		return FunctionPrefix(q.Kind, q.Function)
	}
	return []byte{q.Kind}
}

// Walk is Addresses for keys that lie elsewhere: seek returns the first key from a given one on, nil if there is none. It is called
// once for each address that is visited, for each hidden function, and at most twice for each length that the ids of a function have.
func (q *AddressScan) Walk(seek func(from []byte) []byte, visit func(protocol.Address) bool) error {
	from, to := q.bounds()
	for {
		key := seek(from)
		if key == nil || bytes.Compare(key, to) >= 0 {
			return nil
		}
		r := newKeyReader(q.Kind, key)
		a := r.address()
		if r.err != nil {
			return r.err
		}
		more := true
		switch {
		case q.Hidden != nil && isCrowded(a.Type.Namespace) && q.Hidden(a.Type):
			from = successor(NamespacePrefix(q.Kind, a.Type.Namespace))
		case q.Hidden != nil && q.Hidden(a.Type):
			from = successor(FunctionPrefix(q.Kind, a.Type))
		case strings.HasPrefix(a.ID, q.Prefix):
			from, more = successor(appendAddress([]byte{q.Kind}, a)), visit(a)
		default:
			from, more = q.skip(a), q.Passed == nil || q.Passed(a)
		}
		if !more {
			return nil
		}
	}
}

// isCrowded reports whether a namespace may have millions of functions: one for each request of a
// web client, or for each map.
func isCrowded(namespace string) bool {
	return namespace == protocol.HTTPNamespace || namespace == EntryNamespace || namespace == MarkNamespace
}

// skip returns where to go on behind an address whose id does not have the prefix. Ids of one length lie together, those with the
// prefix too, so each length costs two steps at most.
func (q *AddressScan) skip(a protocol.Address) (next []byte) {
	ofLength := binary.AppendUvarint(FunctionPrefix(q.Kind, a.Type), uint64(len(a.ID)))
	if len(a.ID) < len(q.Prefix) || a.ID > q.Prefix {
		return successor(ofLength)
	}
	return append(ofLength, q.Prefix...)
}
