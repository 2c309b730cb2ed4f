package state

import (
	"bytes"
	"encoding/binary"
	"sync/atomic"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/slab"
)

// A rowShape is what the rows of one state of one function have in common: the key before and
// behind the id, and the version and type of the value. That is most of a small row, so the row
// cache keeps it once.
type rowShape struct{ keyPrefix, keySuffix, valuePrefix []byte }

const (
	// mostShapes and largestShape bound the memory of shapes. Other rows are cached whole.
	mostShapes   = 2048
	largestShape = 512
	// paddingStep rounds the padding in the shape of a map's entry, so that a map has few shapes.
	paddingStep = 8
)

// shapeOf returns the shape of any row. The shape shares the memory of the row.
func shapeOf(row Row) (shape rowShape) {
	key, value := reader{rest: row.Key}, reader{rest: row.Value}
	kind := key.byte()
	namespace := key.take(key.uvarint())
	function := key.take(key.uvarint())
	idAt := len(row.Key) - len(key.rest)
	key.take(key.uvarint())
	if key.err != nil || kind != KindValue && kind != KindExpiry {
		return shape
	}
	shape.keyPrefix, shape.keySuffix = row.Key[:idAt], key.rest
	if string(namespace) == EntryNamespace || string(namespace) == MarkNamespace {
		generation := function[bytes.LastIndexByte(function, ' ')+1:]
		padding := len(key.rest) - len(bytes.TrimRight(key.rest, "\x00"))
		shape.keyPrefix = row.Key[:idAt-len(generation)]
		shape.keySuffix = key.rest[len(key.rest)-padding/paddingStep*paddingStep:]
	}
	value.byte()
	value.take(value.uvarint())
	if kind == KindValue && value.err == nil {
		shape.valuePrefix = row.Value[:len(row.Value)-len(value.rest)]
	}
	return shape
}

// rowShapes numbers shapes. Number 0 is the empty shape, and a number never changes its meaning.
// Any goroutine may call parse; appendEntry is for one at a time.
type rowShapes struct {
	byNumber [mostShapes]atomic.Pointer[rowShape]
	numbers  map[string]int
	name     []byte // a buffer for the keys of numbers
}

func newRowShapes() *rowShapes {
	t := &rowShapes{numbers: map[string]int{}}
	t.number(rowShape{})
	return t
}

// number returns the number of a shape, or 0 if there is no room for the shape.
func (t *rowShapes) number(s rowShape) int {
	t.name = binary.AppendUvarint(binary.AppendUvarint(t.name[:0], uint64(len(s.keyPrefix))), uint64(len(s.keySuffix)))
	t.name = append(append(append(t.name, s.keyPrefix...), s.keySuffix...), s.valuePrefix...)
	number, known := t.numbers[string(t.name)]
	if !known && len(t.numbers) < mostShapes && len(t.name) <= largestShape {
		number = len(t.numbers)
		t.numbers[string(t.name)] = number
		t.byNumber[number].Store(&rowShape{bytes.Clone(s.keyPrefix), bytes.Clone(s.keySuffix), bytes.Clone(s.valuePrefix)})
	}
	return number
}

// A cacheEntry is a row without what its shape has. It is written as four uvarints and the bytes:
//
//	shape partition len(key) len(value)+1 key… value…
//
// A deleted row has 0 in place of the value's length.
type cacheEntry struct {
	shape      *rowShape
	partition  int32
	key, value []byte // the value of a deleted row is nil
}

// largestEntry bounds the written form of a row of largestCachedRow bytes.
const largestEntry = largestCachedRow + 4*binary.MaxVarintLen16

// appendEntry appends the written form of a row to dst.
func (t *rowShapes) appendEntry(dst []byte, p int32, row Row) []byte {
	number := t.number(shapeOf(row))
	s := t.byNumber[number].Load()
	key, value := row.Key[len(s.keyPrefix):len(row.Key)-len(s.keySuffix)], row.Value[len(s.valuePrefix):]
	length := len(value)
	if value != nil {
		length++
	}
	for _, n := range [...]int{number, int(p), len(key), length} {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	return append(append(dst, key...), value...)
}

// parse returns the entry with which data begins, and false if data ends within its key or value.
// The entry shares the memory of data.
func (t *rowShapes) parse(data []byte) (e cacheEntry, whole bool) {
	var head [4]uint64
	for i := range head {
		number, size := binary.Uvarint(data)
		head[i], data = number, data[size:]
	}
	keyLength, length := head[2], head[3]
	if keyLength+max(length, 1)-1 > uint64(len(data)) {
		return e, false
	}
	e.shape, e.partition, e.key = t.byNumber[head[0]].Load(), int32(head[1]), data[:keyLength]
	if length > 0 {
		e.value = data[keyLength:][:length-1]
	}
	return e, true
}

// is reports whether the entry is that of a row.
func (e *cacheEntry) is(p int32, key []byte) bool {
	prefix, suffix := e.shape.keyPrefix, e.shape.keySuffix
	return e.partition == p && len(key) == len(prefix)+len(e.key)+len(suffix) &&
		bytes.HasPrefix(key[len(prefix):], e.key) && bytes.HasPrefix(key, prefix) && bytes.HasSuffix(key, suffix)
}

// overwrite replaces the value in place, if the new one has the same shape and length.
func (e *cacheEntry) overwrite(value []byte) bool {
	rest, fits := bytes.CutPrefix(value, e.shape.valuePrefix)
	if !fits || len(rest) != len(e.value) || (value == nil) != (e.value == nil) {
		return false
	}
	copy(e.value, rest)
	return true
}

// copyValue returns a copy of the row's whole value, or nil if the row was deleted.
func (e *cacheEntry) copyValue(to *slab.Slab[byte]) []byte {
	if e.value == nil {
		return nil
	}
	value := newValue(to, len(e.shape.valuePrefix)+len(e.value))
	copy(value[copy(value, e.shape.valuePrefix):], e.value)
	return value
}

// valuesPiece is how many bytes the values of a bundle share. They end with their calls, so
// limits.inFlight bounds the pieces that are alive.
const valuesPiece = 1 << 10

// newValue returns memory for a value, which is its own if the slab is nil.
func newValue(from *slab.Slab[byte], size int) []byte {
	if from == nil {
		return make([]byte, size)
	}
	return from.Take(size, valuesPiece)
}
