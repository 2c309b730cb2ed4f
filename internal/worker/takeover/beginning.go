package takeover

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// This file marks where the state begins in the changelog, and asks whether Kafka still has that place.

// logStart is what a restore has found of the start of a changelog partition.
type logStart struct {
	offset       int64
	lossAccepted bool
}

// beginsState reports whether a row is one that a whole changelog cannot do without.
func beginsState(key []byte) bool {
	return changelog.IsFirst(key) || len(key) > 0 && key[0] != state.KindBarrier
}

// markBeginnings adds the rows of changelog.First and changelog.Start to the findings that need them.
func (f *startFinder) markBeginnings() error {
	for _, id := range f.partitions {
		b, err := changelog.BeginningOf(f.Store, id)
		log, restored := f.logStarts[id]
		switch {
		case err != nil:
		case log.lossAccepted, restored && log.offset == 0 && !b.HasStart:
			err = f.retry("the first rows of the changelog", func() (bool, error) { return true, f.markBeginning(id) })
		case b.HasStart && len(f.ingressRows(id)) > 0:
			f.findings[id].last = []state.Row{changelog.Start(b.Offset, time.Now())}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// markBeginning declares a partition of the changelog to be whole as it is now.
func (f *startFinder) markBeginning(id int32) error {
	empty := true
	err := f.Store.Scan(id, []byte{state.KindBarrier + 1}, nil, 1, func(_, _ []byte) error { // barriers sort first
		empty = false
		return nil
	})
	if err != nil {
		return final(err)
	}
	found, offset := f.findingsOf(id), int64(changelog.AtFirstRow)
	if empty {
		found.first = []state.Row{changelog.First(time.Now())}
	} else {
		first, err := f.firstRow(f.ctx, id, beginsState)
		switch {
		case err != nil:
			return err
		case first == nil: // as from a broker that is still loading old segments
			offset = f.logStarts[id].offset
		case !changelog.IsFirst(first.Key):
			offset = first.Offset
		}
	}
	found.last = []state.Row{changelog.Start(offset, time.Now())}
	return nil
}

// certainty is how sure keepsStart has to be.
type certainty int

const (
	proven certainty = iota // needed to wipe a copy
	likely                  // enough to raise no alarm
)

// keepsStart reports whether a changelog partition that begins at an offset has its first rows. The
// store may be nil.
func (e *Env) keepsStart(ctx context.Context, id int32, start int64, needed certainty) (bool, error) {
	if start == 0 {
		return true, nil
	}
	first, err := e.firstRow(ctx, id, beginsState)
	if first == nil {
		return false, err
	}
	if e.Store == nil || e.Store.Positions()[id].Offset == 0 {
		return changelog.IsFirst(first.Key), nil
	}
	b, err := changelog.BeginningOf(e.Store, id)
	switch {
	case err != nil:
		return false, err
	case changelog.IsFirst(first.Key): // after an accepted loss the row is a new one, which an older copy lacks
		stored, err := e.Store.Get(id, first.Key)
		return bytes.Equal(stored, first.Value), err
	case b.HasStart || b.HasFirst:
		return start <= b.Offset, nil
	case needed == proven:
		return false, nil
	}
	return e.predatesIngresses(id, first.Timestamp)
}

// predatesIngresses reports whether a time is that of the partition's first ingress row, or earlier. A
// changelog that the first releases began has no better sign of its start.
func (e *Env) predatesIngresses(id int32, at time.Time) (predates bool, err error) {
	const produced = time.Second // a row gets its timestamp a little after it is made
	rows, later := 0, 0
	from, to := state.KindRange(state.KindIngress)
	err = e.Store.Scan(id, from, to, 0, func(_, value []byte) error {
		row, err := state.ParseIngress(value)
		rows++
		if at.Before(row.Since.Add(produced)) {
			later++
		}
		return err
	})
	return rows > 0 && later == rows, err
}

// Unrestorable returns why the changelog cannot replace a damaged store, or "". The store is open for
// reading, or nil if it cannot be opened.
func (e *Env) Unrestorable(ctx context.Context) (why string, err error) {
	return e.unrestorable(ctx, likely) // the store is only set aside
}

// ProvenRestorable is the stricter check that must pass before a damaged store is deleted.
func (e *Env) ProvenRestorable(ctx context.Context) (bool, error) {
	why, err := e.unrestorable(ctx, proven)
	return why == "" && err == nil, err
}

func (e *Env) unrestorable(ctx context.Context, needed certainty) (why string, err error) {
	logs, err := e.Cluster.Bounds(ctx, e.changelog())
	if err != nil {
		return "", err
	}
	var positions map[int32]state.Position
	if e.Store != nil {
		positions = e.Store.Positions()
	}
	log, written := e.changelogByID(), false
	for id := range e.Plan.Partitions {
		if log.Start, log.End, err = logs.Of(id); err != nil {
			return "", err
		}
		at, known := positions[id]
		whole, err := e.keepsStart(ctx, id, log.Start, needed)
		switch {
		case err != nil:
			return "", err
		case !whole:
			return fmt.Sprintf("changelog %s partition %d begins at offset %d", e.changelog(), id, log.Start), nil
		case known && (log.HasLost(at) || log.IsOther(at) && log.Generation == 1): // a later generation explains another topic
			return log.Stale(at), nil
		}
		written = written || log.End > 0
	}
	if !written {
		return fmt.Sprintf("changelog %s is empty", e.changelog()), nil
	}
	return "", nil
}
