package mapops

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// allKeys are few, so that operations meet. They would sort differently by length, or as UTF-16.
var allKeys = []string{
	"", "a", "a\x01", "aa", "ab", "b", "b /%", "k10", "k9",
	strings.Repeat("z", mapstate.MaxKeyBytes-1), strings.Repeat("z", mapstate.MaxKeyBytes), "é", "\uffee", "\U00010000",
}

// mix keeps the maps about half full.
var mix = slices.Concat(slices.Repeat([]string{opPut, opPut, opPut, opGet, opGetMany, opRange, opRange, opDelete, opTake}, 2), []string{opClear})

// A model is the plain map that the map of a function must equal.
type model map[string]string

// apply carries an operation out, and returns what it reads.
func (m model) apply(o Operation) (read []string) {
	keys := o.Keys
	if o.Limit > 0 {
		outside := func(key string) bool { return o.Start != nil && key < *o.Start || o.Stop != nil && key >= *o.Stop }
		keys = slices.DeleteFunc(slices.Sorted(maps.Keys(m)), outside)
		if o.Reverse {
			slices.Reverse(keys)
		}
		keys = keys[:min(len(keys), o.Limit)]
	}
	switch o.Do {
	case opGet, opGetMany, opRange, opTake:
		read = m.show(keys)
	case opClear:
		clear(m)
	}
	for _, key := range keys {
		switch o.Do {
		case opPut:
			m[key] = o.Value
		case opDelete, opTake:
			delete(m, key)
		}
	}
	return read
}

func (m model) show(keys []string) (entries []string) {
	for _, key := range keys {
		if value, present := m[key]; present {
			entries = append(entries, key+"="+value)
		}
	}
	return entries
}

// Load draws commands, and judges their results. The caller must produce all records in their order,
// with the manual partitioner. One goroutine at a time may use a Load.
type Load struct {
	topic   string
	random  *rand.Rand
	owners  []owner // one for each partition
	sent    []sent  // by their numbers
	results map[int64][]byte
}

// owner is an id with what its maps must hold after all commands so far.
type owner struct {
	id     string
	models [len(specs)]model
}

type sent struct {
	record *kgo.Record
	want   [][]string
}

// NewLoad returns a load for the topics of [Topics].
func NewLoad(prefix string, partitions int32, seed uint64) *Load {
	l := &Load{topic: prefix + Ingress, random: rand.New(rand.NewPCG(seed, 0x3a95)), results: map[int64][]byte{}}
	for n := 0; len(l.owners) < int(partitions); n++ {
		if id := fmt.Sprint("m", n); int(router.Partition(id, partitions)) == len(l.owners) {
			l.owners = append(l.owners, owner{id, [len(specs)]model{{}, {}}})
		}
	}
	return l
}

// Burst returns a few commands for one id. They come in one batch, or read what is not committed yet.
func (l *Load) Burst() (records []*kgo.Record) {
	partition := l.random.IntN(len(l.owners))
	for range 1 + l.random.IntN(4) {
		operations := make([]Operation, 1+l.random.IntN(5))
		for i := range operations {
			operations[i] = l.draw(fmt.Sprint(len(l.sent), ".", i))
		}
		records = append(records, l.command(partition, operations...))
	}
	return records
}

// ReadAll returns commands that read all entries of all maps.
func (l *Load) ReadAll() (records []*kgo.Record) {
	for partition := range l.owners {
		all := len(allKeys) + 1
		records = append(records, l.command(partition, Operation{Do: opRange, Limit: all}, Operation{Do: opRange, Map: 1, Limit: all, Reverse: true}))
	}
	return records
}

func (l *Load) draw(value string) Operation {
	o := Operation{Do: mix[l.random.IntN(len(mix))], Map: l.random.IntN(len(specs))}
	switch o.Do {
	case opClear:
	case opRange, opTake:
		o.Start, o.Stop, o.Limit, o.Reverse = l.drawBound(), l.drawBound(), 1+l.random.IntN(6), l.random.IntN(2) == 0
	default:
		for range 1 + l.random.IntN(3) {
			o.Keys = append(o.Keys, allKeys[l.random.IntN(len(allKeys))])
		}
	}
	if o.Do == opPut && l.random.IntN(8) > 0 { // an empty value must not become a deletion
		o.Value = value
	}
	return o
}

func (l *Load) drawBound() *string {
	if l.random.IntN(2) == 0 {
		return nil
	}
	return &allKeys[l.random.IntN(len(allKeys))]
}

func (l *Load) command(partition int, operations ...Operation) *kgo.Record {
	owner := l.owners[partition]
	value, err := Commands.Encode(Command{Number: len(l.sent), Operations: operations})
	if err != nil {
		panic(fmt.Sprintf("a command is plain data: %v", err))
	}
	s := sent{record: &kgo.Record{Topic: l.topic, Partition: int32(partition), Key: []byte(owner.id), Value: value}}
	for _, o := range operations {
		s.want = append(s.want, owner.models[o.Map].apply(o))
	}
	l.sent = append(l.sent, s)
	return s.record
}
