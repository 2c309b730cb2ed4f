package rows

import (
	"bytes"
	"hash/maphash"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// layer is an ordered set of rows that are not in the store yet, the last write of a key only.
//
// Its index is a hash table with linear probing. Unlike a map it has no pointers for the collector to follow, and both layers can use one hash.
type layer struct {
	rows  []state.Row
	index []slot // a power of two of them, of which at least half are free
	bytes int
	byID  keysByID
}

// A slot points to a row. Rows count from 1, so that the zero slot is free.
type slot struct{ hash, row uint32 }

const (
	fewestSlots = 16
	// mostSlotsPerRow bounds the index that is kept for the next transaction: small transactions must not pay for clearing that of a large one.
	mostSlotsPerRow = 256
)

var keySeed = maphash.MakeSeed()

func hashKey(key []byte) uint32 { return uint32(maphash.Bytes(keySeed, key)) }

// find returns the slot of a key, or else the free one that the key would get.
func (l *layer) find(key []byte, hash uint32) *slot {
	for i := hash; ; i++ {
		if s := l.at(i); s.row == 0 || s.hash == hash && bytes.Equal(l.rows[s.row-1].Key, key) {
			return s
		}
	}
}

func (l *layer) at(i uint32) *slot { return &l.index[i&uint32(len(l.index)-1)] }

// row returns the row of a key, or nil.
func (l *layer) row(key []byte, hash uint32) *state.Row {
	if len(l.rows) == 0 {
		return nil
	}
	if s := l.find(key, hash); s.row > 0 {
		return &l.rows[s.row-1]
	}
	return nil
}

func (l *layer) put(key, value []byte) {
	if 2*len(l.rows) >= len(l.index) {
		l.grow()
	}
	hash := hashKey(key)
	s := l.find(key, hash)
	if s.row == 0 {
		l.rows = append(l.rows, state.Row{Key: key})
		l.bytes += len(key)
		*s = slot{hash, uint32(len(l.rows))}
	}
	row := &l.rows[s.row-1]
	l.bytes += len(value) - len(row.Value)
	row.Value = value
}

// grow doubles the index.
func (l *layer) grow() {
	before := l.index
	l.index = make([]slot, max(2*len(before), fewestSlots))
	for _, s := range before {
		if s.row > 0 {
			*l.find(l.rows[s.row-1].Key, s.hash) = s
		}
	}
}

// reset empties the layer, and keeps its memory.
func (l *layer) reset() {
	if len(l.index) > mostSlotsPerRow*max(len(l.rows), fewestSlots) {
		*l = layer{}
	}
	clear(l.index)
	clear(l.rows)
	*l = layer{rows: l.rows[:0], index: l.index}
}

// keysByID finds the states and delayed messages of an id in a layer. Only a search extends the
// index, so transactions that forget no address do not pay for it.
type keysByID struct {
	keys    map[string][][]byte
	indexed int // rows of the layer
}

func (l *layer) keysOf(id string) [][]byte {
	x := &l.byID
	if x.keys == nil {
		x.keys = map[string][][]byte{}
	}
	for _, row := range l.rows[x.indexed:] {
		if owner, has := idOfRow(row); has {
			x.keys[owner] = append(x.keys[owner], row.Key)
		}
	}
	x.indexed = len(l.rows)
	return x.keys[id]
}

// idOfRow returns the id of a state's row, or the sender of a delayed message. A deleted state
// counts, because it can be written again under the same key.
func idOfRow(row state.Row) (id string, has bool) {
	switch kind := row.Key[0]; {
	case kind == state.KindValue && !state.IsEntryKey(row.Key):
		a, _, err := state.ParseValueKey(row.Key)
		return a.ID, err == nil
	case kind == state.KindExpiry:
		a, _, err := state.ParseExpiryKey(row.Key)
		return a.ID, err == nil
	case kind == state.KindTimer && row.Value != nil:
		sender, err := state.TimerSender(row.Value)
		return string(sender), err == nil
	}
	return "", false
}
