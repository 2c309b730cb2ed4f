package lookback

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
)

const (
	// windowBytes bounds the records that a request keeps of one partition, and windowsBytes those of all.
	windowBytes, windowsBytes = 1 << 20, 16 << 20
	// firstRead is how many bytes are asked for while nothing is known of the size of pages.
	firstRead = 16 << 10
	// fewestOffsets and mostOffsets bound how far a reader steps back at once: a log can only be read forwards.
	fewestOffsets, mostOffsets = 8, 1 << 16
)

// page is a record of the topic, with its head.
type page struct {
	*recording.Page // nil: it cannot be read
	err             error
	offset          int64
	// time is that of the cut, in whole milliseconds: its calls are not younger. began is that of its first call, once it is unpacked.
	time, began time.Time
}

func pageOf(r *Record) *page {
	p := &page{offset: r.Offset, time: r.Time, began: r.Time}
	p.Page, p.err = recording.ParsePage(r.Value)
	return p
}

// unpack returns the entries, none of a page that cannot be read.
func (p *page) unpack() (entries []recording.Entry) {
	if p.err == nil {
		entries, p.err = p.Entries()
	}
	if len(entries) > 0 {
		p.began = entries[0].Time
	}
	return entries
}

// partition reads the committed pages of one partition, up to the end of a snapshot.
type partition struct {
	*snapshot
	id   int32
	room int // for the window
	// cut says that a transaction has not ended, so that the partition was not read up to its end.
	cut bool

	// window has the records from offset low up to high.
	window    []Record
	low, high int64
	bytes     int

	span    int64 // offsets of the next step back
	request int   // bytes of the next read
}

func (s *snapshot) partition(id int32, room int) *partition {
	return &partition{snapshot: s, id: id, room: room, span: fewestOffsets, request: firstRead}
}

// from returns the first page at an offset or behind it, nil if there is none.
func (p *partition) from(ctx context.Context, offset int64) (*page, error) {
	for offset = max(offset, p.first[p.id]); offset < p.end[p.id]; offset = p.high {
		if offset < p.low || offset >= p.high {
			p.forget(offset)
			if err := p.extend(ctx, p.end[p.id]); err != nil {
				return nil, err
			}
		}
		if i := p.place(offset); i < len(p.window) {
			return pageOf(&p.window[i]), nil
		}
	}
	return nil, nil
}

// before returns the last page before an offset, nil if there is none.
func (p *partition) before(ctx context.Context, offset int64) (*page, error) {
	for offset = min(offset, p.end[p.id]); offset > p.first[p.id]; offset = p.low {
		if offset <= p.low || offset > p.high {
			if err := p.stepBack(ctx, offset); err != nil {
				return nil, err
			}
		}
		if i := p.place(offset); i > 0 {
			return pageOf(&p.window[i-1]), nil
		}
	}
	return nil, nil
}

// place is that of the first record of the window that is not before an offset.
func (p *partition) place(offset int64) int {
	i, _ := slices.BinarySearchFunc(p.window, offset, func(r Record, offset int64) int { return cmp.Compare(r.Offset, offset) })
	return i
}

// forget empties the window, and lets it begin at an offset.
func (p *partition) forget(at int64) { p.window, p.low, p.high, p.bytes = nil, at, at, 0 }

// stepBack fills the window with the last records before an offset, as many as it has room for and at least one.
func (p *partition) stepBack(ctx context.Context, offset int64) error {
	p.forget(max(offset-p.span, p.first[p.id]))
	full := false
	for p.high < min(offset, p.end[p.id]) {
		if err := p.extend(ctx, offset); err != nil {
			return err
		}
		for len(p.window) > 1 && p.bytes > p.room {
			p.low, p.bytes, full = p.window[0].Offset+1, p.bytes-len(p.window[0].Value), true
			p.window[0], p.window = Record{}, p.window[1:]
		}
	}
	switch {
	case full:
		p.span = max(offset-p.low, 2) // a page, and the end of its transaction
	case p.bytes < p.room/2:
		p.span = min(2*p.span, mostOffsets)
	}
	p.request = min(firstRead+3*p.bytes, windowBytes) // what comes beyond the offset is read in vain
	return nil
}

// extend reads on behind the window, not beyond an offset. Afterwards the window is longer, or the partition ends with it.
func (p *partition) extend(ctx context.Context, below int64) error {
	for {
		part, err := p.topic.Read(ctx, p.id, p.high, p.request)
		if err != nil {
			return err
		}
		p.first[p.id] = max(p.first[p.id], part.First)
		if part.Next > p.high {
			p.take(part, below)
			return nil
		}
		if waited, err := p.wait(ctx); !waited {
			p.end[p.id], p.cut = p.high, true
			return err
		}
	}
}

func (p *partition) take(part Part, below int64) {
	for _, r := range part.Records {
		if r.Offset < below {
			p.window, p.bytes = append(p.window, r), p.bytes+len(r.Value)
		}
	}
	p.high, p.request = min(part.Next, below), min(2*p.request, windowBytes)
}
