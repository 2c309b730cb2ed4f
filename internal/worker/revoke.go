package worker

import (
	"maps"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// revocation is one revoke callback that waits for the loop to let go of partitions.
type revocation struct {
	partitions []int32
	cut        bool // the last commit has been begun
	handed     chan struct{}
}

// release hands partitions over once they have had a last commit.
func (w *runningWorker) release(r *revocation) {
	w.events.Add(control.Event{Type: control.EventGivenAway, Partitions: slices.Sorted(slices.Values(r.partitions))})
	for _, p := range r.partitions {
		w.stopPartition(p)
	}
	w.owned.revokes = append(w.owned.revokes, r)
	w.refetch()
	w.finishRevokes()
}

// stopPartition ends the work of a partition that is being revoked: its calls are abandoned, and what it has
// applied goes into one more commit. Under restore nothing but a barrier is in flight, which is waited for.
func (w *runningWorker) stopPartition(id int32) {
	w.dropTakeover(id)
	p := w.partitions[id]
	if p == nil {
		return
	}
	w.messages.Close(id)
	if p.stage == running {
		p.stage = revoking
		return
	}
	w.remove(p)
}

// finishRevokes hands over what waits for nothing any more: the running transaction, and then one that carries what
// was applied before the revoke.
func (w *runningWorker) finishRevokes() {
	if len(w.owned.revokes) == 0 || w.committing != nil {
		return
	}
	uncut := false
	for _, r := range w.owned.revokes {
		uncut = uncut || !r.cut
		r.cut = true
	}
	if uncut && w.effects.any() {
		w.cut()
		return
	}
	for _, r := range w.owned.revokes {
		for _, id := range r.partitions {
			if p := w.partitions[id]; p != nil && p.stage == revoking {
				w.forget(p)
			}
		}
	}
	w.owned.handOver()
	kept := slices.Collect(maps.Keys(w.partitions))
	w.heedPauses()
	w.background.run(func() { w.book.Keep(kept...) }) // beside the loop: there may be very many addresses
	w.standbys.follow()
	w.report()
}
