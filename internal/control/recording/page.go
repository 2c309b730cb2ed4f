package recording

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A Page is one record of the topic: calls of one transaction and one partition, in the order of their effects. It is stored as:
//
//	"SFR" 1 string(transaction) string(run) string(transaction before) string(run before) string(selection, JSON) s2(string(entry)…)
//
// S2 is a block format like Snappy. It takes a quarter of the processor time of zstd, whose pages would be smaller.
//
// # Gaps
//
// A run is a time in which one process records every call of one Selection, in all partitions that it owns. Each transaction names its
// run, or none, beside the group's offsets (transaction.Metadata). The first transaction of a run that changes a partition writes a page
// there, if need be without calls. So no call is missing between two pages exactly if the later one Follows the earlier, and none is missing
// behind the last page exactly if the group's offset of the partition's mailbox names that page's run. This holds whatever kept calls from
// being recorded: a release without recording, a module without the setting, or a topic that refused them.
type Page struct {
	// Stamp is that of the transaction that wrote the page, Before that of the one that had changed the partition last.
	Stamp
	Before Stamp
	// Selection is what the run records.
	Selection Selection

	packed []byte
}

// A Stamp names a transaction and its run.
type Stamp struct {
	Transaction string // begins with the name of its worker and a slash; empty: not known
	Run         string // empty: its calls were not recorded
}

// Continues reports whether a transaction was part of the page's run.
func (p *Page) Continues(s Stamp) bool { return s.Run != "" && s.Run == p.Run }

// Follows reports whether the calls between an earlier page and this one, its next, were all recorded by the earlier one's Selection.
func (p *Page) Follows(earlier *Page) bool { return earlier.Continues(p.Before) }

// A Selection says which calls are recorded.
type Selection struct {
	Functions  []module.Pattern `json:"functions"`
	FailedOnly bool             `json:"failedOnly,omitempty"`
	Share      module.Share     `json:"share"`
}

// Has reports whether an address is selected. With FailedOnly, not all its calls are.
func (s *Selection) Has(a protocol.Address) bool { return s.HasFunction(a.Type) && s.Share.Has(a.ID) }

// HasFunction reports whether ids of a function are selected.
func (s *Selection) HasFunction(fn protocol.TypeName) bool {
	return slices.ContainsFunc(s.Functions, func(p module.Pattern) bool { return p.Matches(fn) })
}

const (
	pageName    = "SFR"
	pageVersion = 1

	// MostBytes bounds the entries of a page before compression, and so the memory of whoever reads one.
	MostBytes = 8 << 20
)

// AppendEntry adds an encoded entry to those of a page.
func AppendEntry(entries, entry []byte) []byte { return appendString(entries, entry) }

// Encode gives the page as it is stored, with entries of AppendEntry.
func (p *Page) Encode(entries []byte) []byte {
	selection, _ := json.Marshal(p.Selection) // texts and a share, which is a number
	dst := append([]byte(pageName), pageVersion)
	for _, s := range []string{p.Transaction, p.Run, p.Before.Transaction, p.Before.Run} {
		dst = appendString(dst, s)
	}
	dst = appendString(dst, selection)
	if len(entries) == 0 {
		return dst
	}
	room := packing.Get().(*[]byte) // must hold the worst case, which the page does not have to
	defer packing.Put(room)
	*room = s2.Encode((*room)[:cap(*room)], entries)
	return append(dst, *room...)
}

var packing = sync.Pool{New: func() any { return new([]byte) }}

// ParsePage reads the head of a page, and keeps a view of b. The error of a page of a later version is protocol.ErrNewer.
func ParsePage(b []byte) (*Page, error) {
	rest, is := bytes.CutPrefix(b, []byte(pageName))
	switch {
	case !is || len(rest) == 0 || rest[0] < pageVersion:
		return nil, errDamaged
	case rest[0] > pageVersion:
		return nil, fmt.Errorf("recorded calls have format %d, this build reads %d: %w", rest[0], pageVersion, protocol.ErrNewer)
	}
	r, p := reader{rest: rest[1:]}, &Page{}
	for _, s := range []*string{&p.Transaction, &p.Run, &p.Before.Transaction, &p.Before.Run} {
		*s = string(r.string())
	}
	if err := json.Unmarshal(r.string(), &p.Selection); err != nil {
		return nil, errDamaged
	}
	p.packed = r.rest
	return p, nil
}

// Entries unpacks the calls of a page. They share one piece of memory, which is theirs alone: who keeps one keeps all.
func (p *Page) Entries() ([]Entry, error) {
	if len(p.packed) == 0 {
		return nil, nil
	}
	if size, _ := s2.DecodedLen(p.packed); size > MostBytes {
		return nil, fmt.Errorf("%w: a page exceeds %d bytes", errDamaged, MostBytes)
	}
	plain, err := s2.Decode(nil, p.packed)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	var list []Entry
	for r := (reader{rest: plain}); len(r.rest) > 0; {
		e, err := ParseEntry(r.string())
		if err != nil {
			return nil, err
		}
		list = append(list, e)
	}
	return list, nil
}
