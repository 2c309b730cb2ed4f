package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Past is what the recorded calls tell. The error is ErrNotFound if the application has never recorded any.
type Past interface {
	// Calls lists recorded calls, the newest first. Every worker answers for the whole application.
	Calls(ctx context.Context, q CallQuery) (CallPage, error)
	// StateAt lists the states that an address had at a time, by name. The error is ErrConflict if calls are missing that would tell.
	StateAt(ctx context.Context, a protocol.Address, at time.Time) ([]PastState, error)
	// Revert gives an address the states of StateAt, in one transaction, and returns once that is committed. Of a Change it uses who asks,
	// States, DryRun, Abandon and Masks.
	Revert(ctx context.Context, a protocol.Address, to time.Time, by Change) (Committed, error)
}

// ActionRevert is that of Revert.
const ActionRevert Action = "revert-state"

// CallQuery selects recorded calls.
type CallQuery struct {
	Function protocol.TypeName // the zero value: all functions
	ID       *string           // of one address of Function; nil: all
	From, To time.Time         // From inclusive, To exclusive; zero: no bound
	Outcome  recording.Outcome // 0: all
	// Wrote is a topic to which the call has sent a record, Key the key of that record; empty: any.
	Wrote, Key string
	// Masks selects what Call.Mask hides, before anything is selected by it; nil: nothing.
	Masks func(name string) bool
	After string // the Next of the page before; empty: from the newest
	Limit int
	Until time.Time // when to stop looking and return what was found
}

// CallPage is a part of a list of recorded calls.
type CallPage struct {
	Calls []recording.Call
	// Gaps are those of the part of the recording that was read for this page, the newest first.
	Gaps []Gap
	// Next is where the next page begins; empty means that this page is the last one. A page that ran out of time has Next and may be empty.
	Next string
}

// GapKind says why calls are missing.
type GapKind string

// The kinds of gaps.
const (
	GapBeginning   GapKind = "beginning"    // before the oldest call that is kept
	GapNotRecorded GapKind = "not-recorded" // a worker did not record
	GapNotSelected GapKind = "not-selected" // it recorded other calls, or only some
	GapUnreadable  GapKind = "unreadable"   // the records are damaged, or of a later version
	GapHidden      GapKind = "hidden"       // the calls are there, but not what the query asks about them
	GapUncommitted GapKind = "uncommitted"  // a transaction does not end
)

// A Gap is a time of which calls may be missing.
type Gap struct {
	From       *time.Time `json:"from,omitempty" doc:"Absent: since ever"`
	To         *time.Time `json:"to,omitempty" doc:"Absent: until now"`
	Kind       GapKind    `json:"kind" enum:"beginning,not-recorded,not-selected,unreadable,hidden,uncommitted"`
	Reason     string     `json:"reason"`
	Partitions []int32    `json:"partitions" nullable:"false" doc:"Each has this gap for all of the time, or for a part of it"`
}

// Sentence says when and why calls are missing, with times as the reader wants them.
func (g *Gap) Sentence(clock func(time.Time) string) string {
	switch {
	case g.From == nil && g.To == nil:
		return g.Reason
	case g.From == nil:
		return fmt.Sprintf("before %s: %s", clock(*g.To), g.Reason)
	case g.To == nil:
		return fmt.Sprintf("since %s: %s", clock(*g.From), g.Reason)
	}
	return fmt.Sprintf("%s to %s: %s", clock(*g.From), clock(*g.To), g.Reason)
}

// Later reports whether the gap comes before a call of this time in a list that has the newest first.
func (g *Gap) Later(than time.Time) bool { return g.To == nil || g.To.After(than) }

// AddGaps adds gaps to a list that has the newest first. Those with one reason become one where they touch or overlap, in whichever partitions:
// a worker that does not record leaves a gap in each of its own.
func AddGaps(list []Gap, more ...Gap) []Gap {
	for _, g := range more {
		list = slices.DeleteFunc(list, func(known Gap) bool { return g.absorb(&known) })
		at, _ := slices.BinarySearchFunc(list, g, func(a, b Gap) int { return cmp.Compare(b.end(), a.end()) })
		list = slices.Insert(list, at, g)
	}
	return list
}

// absorb widens a gap by another, and reports false if the two are not one.
func (g *Gap) absorb(other *Gap) bool {
	if g.Reason != other.Reason || g.begin() > other.end() || other.begin() > g.end() {
		return false
	}
	if other.begin() < g.begin() {
		g.From = other.From
	}
	if other.end() > g.end() {
		g.To = other.To
	}
	g.Partitions = slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Partitions, other.Partitions))))
	return true
}

func (g *Gap) begin() int64 { return micros(g.From, -1<<63) }
func (g *Gap) end() int64   { return micros(g.To, 1<<63-1) }

func micros(t *time.Time, without int64) int64 {
	if t == nil {
		return without
	}
	return t.UnixMicro()
}

// Basis says how the value of a PastState is known.
type Basis string

// The bases.
const (
	BasisLastCall Basis = "last-call" // the last call or change before the time has left it
	BasisNextCall Basis = "next-call" // the next one has found it
	BasisToday    Basis = "today"     // nothing has changed it since
	BasisUnknown  Basis = "unknown"
)

// MapDoubt is the Doubt of a PastState that is a map.
const MapDoubt = "it is a map, and recorded calls have only the entries that they read or changed"

// PastState is one state of an address at an earlier time.
type PastState struct {
	Name  string     `json:"name"`
	Value *Value     `json:"value,omitempty" doc:"Absent if the state had no value, or if the basis is unknown"`
	Basis Basis      `json:"basis" enum:"last-call,next-call,today,unknown" doc:"last-call: a call before has left it; next-call: a call afterwards has found it"`
	Seen  *time.Time `json:"seen,omitempty" doc:"When that call was"`
	Doubt string     `json:"doubt,omitempty" doc:"Why the value is unknown, or may have been another one"`
	Map   bool       `json:"map,omitempty" doc:"The state is a map. Maps are left out, so the basis is unknown"`
}

// Refuse returns an error that is of a kind, such as ErrInvalid, and has none of its words.
func Refuse(kind error, format string, args ...any) error {
	return &refusal{kind, fmt.Sprintf(format, args...)}
}

type refusal struct {
	kind error
	text string
}

func (r *refusal) Error() string { return r.text }
func (r *refusal) Unwrap() error { return r.kind }
