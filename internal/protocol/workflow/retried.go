package workflow

import "cmp"

// A RunKey is equal for all rows of one run, through its retries and restarts.
type RunKey struct{ function, id, run string }

// RunKey returns the key of the row's run.
func (r *Row) RunKey() RunKey { return RunKey{r.Function, r.ID, cmp.Or(r.First, r.Run)} }

// MayBeRetried reports whether a row is an end after which its run can go on.
func MayBeRetried(r Row) bool { return r.State == Failed || r.State == Cancelled }

// Retries has the latest row of each run that was retried.
type Retries map[RunKey]Row

// Add takes rows in any order.
func (all Retries) Add(rows ...Row) {
	for i := range rows {
		r := &rows[i]
		known := all[r.RunKey()]
		if r.Epoch > known.Epoch || r.Epoch > 0 && r.Epoch == known.Epoch && HasEnded(r.State) && (known.State == Running || r.Time.After(known.Time)) {
			all[r.RunKey()] = *r
		}
	}
}

// Mark sets Now in the rows whose runs have gone on. An earlier end does not count: after a restore, a run can fail again in an epoch that it had left.
func (all Retries) Mark(rows []Row) {
	for i := range rows {
		r := &rows[i]
		if latest := all[r.RunKey()]; latest.Epoch > r.Epoch && (latest.State == Running || !latest.Time.Before(r.Time)) {
			r.Now = latest.State
		}
	}
}

// LatestEnds has the latest end of each run.
type LatestEnds map[RunKey]Row

// Add takes ends in any order, and the same end more than once.
func (all LatestEnds) Add(rows ...Row) {
	for i := range rows {
		if known, found := all[rows[i].RunKey()]; !found || NewestFirst(rows[i], known) < 0 {
			all[rows[i].RunKey()] = rows[i]
		}
	}
}

// NewestFirst orders ends. The time counts before the epoch, which a restore can set back.
func NewestFirst(a, b Row) int {
	return cmp.Or(b.Time.Compare(a.Time), b.Epoch-a.Epoch, cmp.Compare(a.ID, b.ID))
}
