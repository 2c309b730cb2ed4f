package states

import (
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// A scan of the store steps over each deleted row that is not compacted yet. The first entry of a
// busy queue lies behind many thousands of these. So a task remembers how far recent scans had to go
// to their first row, and the next scan begins there.

const (
	gapsOfAMap   = 4
	mapsWithGaps = 1024 // of one task
	// longExpired is how long a row must have been expired to lie in a gap. The sweep leaves such rows
	// while their address has a backlog. The margin lets a gap hold for messages with slightly earlier times.
	longExpired = 2 * time.Second
)

// A gap is a span in which a map has no rows but expired ones. It holds for later generations too,
// and only a put can end it.
type gap struct {
	mapstate.Span
	reverse bool      // the direction of the scan that has found it
	since   time.Time // when all its rows have expired. It holds for no call that judges by an earlier time
}

// holdsOnlyFrom notes that a gap has rows which are visible before a time.
func (g *gap) holdsOnlyFrom(t time.Time) {
	if t.After(g.since) {
		g.since = t
	}
}

// gaps has those of one map, the newest first.
type gaps []gap

// exclude shortens the gaps into which a key is put. They keep the end at which their scans begin.
func (all gaps) exclude(key string) {
	for i := range all {
		switch g := &all[i]; {
		case !g.Has(key):
		case g.reverse:
			g.Start = mapstate.After(key)
		default:
			g.Stop = key
		}
	}
}

// skip returns what is left of a span without the gaps at its ends.
func (all gaps) skip(s mapstate.Span) mapstate.Span {
	for _, g := range all {
		if g.Has(s.Start) {
			s.Start = g.Stop
		}
		if g.Start < s.Stop && s.Stop <= g.Stop {
			s.Stop = g.Start
		}
	}
	return s
}

// keepGaps takes the gaps that a call has found. That must precede the puts of its answer.
func (st *Backend) keepGaps(n mapName, found gaps) {
	found = slices.DeleteFunc(found, func(g gap) bool { return max(len(g.Start), len(g.Stop)) > mapstate.MaxKeyBytes+1 })
	if len(found) == 0 || len(n.address.ID) > keptID {
		return
	}
	before, known := st.gaps[n]
	if !known && len(st.gaps) >= mapsWithGaps {
		for other := range st.gaps { // Go picks one by chance, so a busy map is seldom hit.
			delete(st.gaps, other)
			break
		}
	}
	for _, old := range before {
		if !slices.ContainsFunc(found, func(g gap) bool { return g.Start <= old.Start && old.Stop <= g.Stop }) {
			found = append(found, old)
		}
	}
	n.address.ID = strings.Clone(n.address.ID) // it may share the memory of a record
	st.gaps[n] = found[:min(len(found), gapsOfAMap)]
}
