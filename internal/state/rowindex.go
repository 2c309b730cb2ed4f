package state

import (
	"encoding/binary"
	"math/bits"
)

// A rowIndex leads from the hash of a key to the position of the key's entry in a ring. It is a
// hash table of fixed size, in which a full bucket forgets its oldest position.
//
// A slot has 16 bits of the hash, its tag, and the low 32 bits of the position. A bucket has each
// tag at most once. So a write always replaces the position of the key's earlier entry, without
// having to read that entry. Two keys with the same bucket and tag evict each other, which happens
// to fewer than one key in 3,000.
//
// The methods take the ring's next position, from which they restore the high bits.
type rowIndex []byte

const (
	// A bucket is two lines of the processor's cache: first all tags, then all positions.
	bucketBytes = 128
	bucketSlots = 21
	positionsAt = bucketBytes - 4*bucketSlots

	// indexReach is how far a position may lie behind the next one before sweep forgets it.
	indexReach = 1 << 31
	// sweepEvery is how far the next position may advance between two sweeps.
	sweepEvery = 1 << 30
)

type bucket [bucketBytes]byte

// tagOf never returns 0, which marks a free slot. The lowest bits of the hash choose the shard.
func tagOf(hash uint64) uint16 { return max(uint16(hash>>8), 1) }

func (b *bucket) tag(slot int) uint16 { return binary.LittleEndian.Uint16(b[2*slot:]) }

func (b *bucket) age(slot int, next uint64) uint32 {
	return uint32(next) - binary.LittleEndian.Uint32(b[positionsAt+4*slot:])
}

func (b *bucket) set(slot int, tag uint16, position uint64) {
	binary.LittleEndian.PutUint16(b[2*slot:], tag)
	binary.LittleEndian.PutUint32(b[positionsAt+4*slot:], uint32(position))
}

// slotOf returns the first slot with a tag, or -1.
func (b *bucket) slotOf(tag uint16) int {
	for slot := range bucketSlots {
		if b.tag(slot) == tag {
			return slot
		}
	}
	return -1
}

// spareSlot returns a free slot, or else the oldest.
func (b *bucket) spareSlot(next uint64) (oldest int) {
	for slot := range bucketSlots {
		if b.tag(slot) == 0 {
			return slot
		}
		if b.age(slot, next) > b.age(oldest, next) {
			oldest = slot
		}
	}
	return oldest
}

func (x rowIndex) bucket(hash uint64) *bucket {
	number, _ := bits.Mul64(hash, uint64(len(x)/bucketBytes))
	return (*bucket)(x[number*bucketBytes:])
}

// get returns the position that was set last for the hash, or for another with its bucket and tag.
func (x rowIndex) get(hash, next uint64) (position uint64, found bool) {
	b := x.bucket(hash)
	if slot := b.slotOf(tagOf(hash)); slot >= 0 {
		return next - uint64(b.age(slot, next)), true
	}
	return 0, false
}

// set notes a position, which must be the highest so far.
func (x rowIndex) set(hash, position uint64) {
	b := x.bucket(hash)
	slot := b.slotOf(tagOf(hash))
	if slot < 0 {
		slot = b.spareSlot(position)
	}
	b.set(slot, tagOf(hash), position)
}

func (x rowIndex) remove(hash uint64) {
	b := x.bucket(hash)
	if slot := b.slotOf(tagOf(hash)); slot >= 0 {
		b.set(slot, 0, 0)
	}
}

// sweep forgets old positions, before their 32 bits could be taken for those of new ones.
func (x rowIndex) sweep(next uint64) {
	for at := 0; at < len(x); at += bucketBytes {
		b := (*bucket)(x[at:])
		for slot := range bucketSlots {
			if b.tag(slot) != 0 && b.age(slot, next) > indexReach {
				b.set(slot, 0, 0)
			}
		}
	}
}
