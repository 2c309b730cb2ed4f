package main

import (
	"context"
	"slices"
	"sync"
)

// batch is the runs of one part of the suite on one kind of brokers. They share a cluster.
type batch struct {
	options  options
	kind     kind
	from, to int

	taken    bool
	outcomes []outcome
}

// batches returns the batches of some parts of the suite, in the order of their seeds.
func batches(parts ...options) (all []*batch) {
	for _, o := range parts {
		for i, k := range o.kinds {
			from, to := o.runsOn(i)
			all = append(all, &batch{options: o, kind: k, from: from, to: to})
		}
	}
	return all
}

// takeBatch returns the next batch of a job, or nil. The jobs but the first begin with the clusters of
// several brokers, which take longest, and would otherwise all run at once in the end.
func takeBatch(all []*batch, job int) *batch {
	at := slices.IndexFunc(all, func(b *batch) bool { return !b.taken && b.kind.brokers > 1 })
	if job == 0 || at < 0 {
		at = slices.IndexFunc(all, func(b *batch) bool { return !b.taken })
	}
	if at < 0 {
		return nil
	}
	all[at].taken = true
	return all[at]
}

// playBatches makes as many batches at once as --jobs says. Each job has brokers of its own.
func (s *suite) playBatches(ctx context.Context, all []*batch) (outcomes []outcome, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var mu sync.Mutex
	next := func(job int) *batch {
		mu.Lock()
		defer mu.Unlock()
		return takeBatch(all, job)
	}
	var jobs sync.WaitGroup
	for job := range s.options.Jobs {
		jobs.Go(func() {
			own := *s
			defer own.closeCluster(s.options.Keep)
			for b := next(job); b != nil && ctx.Err() == nil; b = next(job) {
				own.options = b.options
				var err error
				if b.outcomes, err = own.playOn(ctx, b.kind, b.from, b.to); err != nil {
					cancel(err)
				}
			}
		})
	}
	jobs.Wait()
	for _, b := range all {
		outcomes = append(outcomes, b.outcomes...)
	}
	return outcomes, context.Cause(ctx)
}
