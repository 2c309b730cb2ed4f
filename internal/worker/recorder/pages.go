package recorder

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
)

// Pages is what one transaction records. From the cut on it belongs to the goroutine that commits, which compresses it beside the loop.
type Pages struct {
	// Stamp names the transaction and its run.
	recording.Stamp

	topic     string
	selection recording.Selection
	parts     []part
	calls     int
	bytes     int
}

// buffers go round between the loop, which fills them with entries, and the goroutine that has compressed them.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// part is what a transaction records of one partition.
type part struct {
	partition int32
	before    recording.Stamp
	pages     []*[]byte
}

// Cut hands over what is collected, to a transaction that changes these partitions.
func (r *Recorder) Cut(transaction string, partitions []int32) *Pages {
	p := &Pages{
		Stamp: recording.Stamp{Transaction: transaction, Run: r.run.name}, topic: r.Topic, selection: r.run.selection,
		parts: make([]part, len(partitions)), calls: r.calls, bytes: r.bytes,
	}
	for i, id := range partitions {
		one := part{partition: id, before: r.last[id], pages: r.collected[id]}
		if len(one.pages) == 0 && p.Run != "" && one.before.Run != p.Run {
			one.pages = []*[]byte{new([]byte)} // says that the run has reached the partition, and what was before
		}
		p.parts[i] = one
	}
	r.Drop()
	return p
}

// Records makes the pages records of their topic. It may be called once.
func (p *Pages) Records(now time.Time) (records []*kgo.Record) {
	for _, one := range p.parts {
		page := recording.Page{Stamp: p.Stamp, Before: one.before, Selection: p.selection}
		for _, entries := range one.pages {
			records = append(records, &kgo.Record{Topic: p.topic, Partition: one.partition, Value: page.Encode(*entries), Timestamp: now})
			*entries = (*entries)[:0]
			buffers.Put(entries)
			page.Before = p.Stamp
		}
	}
	return records
}

// Committed notes that the transaction of the pages is committed, while the worker has kept its partitions.
func (r *Recorder) Committed(p *Pages) {
	for _, one := range p.parts {
		r.last[one.partition] = p.Stamp
	}
	if p.calls > 0 {
		r.Metrics.Calls.Add(float64(p.calls))
		r.Metrics.Bytes.Add(float64(p.bytes))
	}
}
