package state

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// A rowOrder lists the rows of a change roughly in the order of their keys. Pebble's memtable is a
// skip list, which takes rows faster in that order, because each search follows the path of the last.
//
// Only speed depends on the order, except that rows with equal keys must keep theirs. Each element
// has five bytes of a key above the index of its row. So sorting compares numbers, and is stable.
type rowOrder []uint64

const (
	rowIndexBits = 24
	// mostOrdered is how many rows are sorted together, which bounds the memory of a rowOrder.
	mostOrdered = 1 << 16
	// fewestOrdered is how many rows it takes for sorting to pay.
	fewestOrdered = 16
	// orderRounds bounds how often rows are sorted again that are equal in the bytes so far.
	orderRounds = 4
)

// of returns the order of up to mostOrdered rows, in the memory of o.
func (o rowOrder) of(rows []Row) rowOrder {
	o = o[:0]
	for i := range rows {
		o = append(o, uint64(i))
	}
	o.sort(rows, orderRounds)
	return o
}

// index returns the index of the row that comes in place i.
func (o rowOrder) index(i int) uint64 { return o[i] & (1<<rowIndexBits - 1) }

// sort sorts by the five bytes behind those that all keys share.
func (o rowOrder) sort(rows []Row, rounds int) {
	if len(o) < fewestOrdered || rounds == 0 {
		return
	}
	const mostShared = 1024 // an id may be as large as a record
	shared := rows[o.index(0)].Key
	shared = shared[:min(len(shared), mostShared)]
	for i := range o {
		for !bytes.HasPrefix(rows[o.index(i)].Key, shared) {
			shared = shared[:len(shared)-1]
		}
	}
	for i := range o {
		var part [8]byte
		copy(part[:], rows[o.index(i)].Key[len(shared):])
		o[i] = binary.BigEndian.Uint64(part[:])>>rowIndexBits<<rowIndexBits | o.index(i)
	}
	slices.Sort(o)
	for len(o) > 0 {
		equal := 1
		for equal < len(o) && o[equal]>>rowIndexBits == o[0]>>rowIndexBits {
			equal++
		}
		o[:equal].sort(rows, rounds-1)
		o = o[equal:]
	}
}
