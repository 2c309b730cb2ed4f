package adminapi

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/operations"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// target is what one change of an operation is about.
type target struct {
	address protocol.Address
	message string // ETag of the one to skip
	letter  control.LetterPosition
}

// preview is what a dry run would change. It keeps hashes, because a dry run may find millions of addresses with long ids.
type preview struct {
	seed maphash.Seed

	mu        sync.Mutex
	targets   []uint64 // sorted and fixed once it is confirmed
	confirmed *operations.Operation
}

func (p *preview) add(t target) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.targets = append(p.targets, maphash.Comparable(p.seed, t))
}

// permits reports whether an operation may change a target. One that confirms no preview may change any.
func (p *preview) permits(t target) bool {
	if p == nil {
		return true
	}
	_, found := slices.BinarySearch(p.targets, maphash.Comparable(p.seed, t))
	return found
}

// confirm begins the operation that a dry run has shown. The worker of the dry run answers, so a second request finds the first one's
// operation through whichever worker it comes.
func confirm(ctx context.Context, op *operations.Operation) (*operationBegun, error) {
	dry := op.Work.(*bulk)
	if !dry.in.DryRun || op.Progress().Ended.IsZero() {
		return nil, huma.Error409Conflict("operation " + op.ID + " is no dry run that has ended, so there is nothing to confirm")
	}
	p := &dry.preview
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.confirmed == nil {
		wanted := dry.in
		wanted.DryRun = false
		b, err := dry.s.newBulk(ctx, &wanted)
		if err != nil {
			return nil, err
		}
		slices.Sort(p.targets)
		b.confirms = p
		if p.confirmed, err = b.begin(operations.WorkerOf(op.ID)); err != nil {
			return nil, err
		}
	}
	return begun(p.confirmed), nil
}
