package adminapi

import (
	"context"
	"maps"
	"slices"
)

// Coverage is what a worker tells another one of its part of a list.
type Coverage struct {
	// Searched has the partitions that ran from before the search until after it.
	Searched []int32 `json:"searched,omitzero" required:"false" doc:"Only between workers: the partitions that are in the answer"`

	loading []int32 // partitions that run, but cannot be searched yet
}

func (c *Coverage) coverage() *Coverage { return c }

// covered is a pointer to a list that embeds Coverage.
type covered[T any] interface {
	*T
	coverage() *Coverage
}

// uncheckedKey marks the context of the status, which reports restores and hand-overs by itself.
type uncheckedKey struct{}

// searchResult is the parts of a list, and what they lack.
type searchResult[T any] struct {
	parts   []part[T]
	missing []Missing
	own     Coverage // set only in a forwarded request
}

// search is ask for a list of what partitions contain. That a partition has an owner who answers
// does not prove that it was searched: it may be under restore, or on its way to another worker.
func search[T any, P covered[T]](ctx context.Context, s *Server, q question, local func(context.Context) (T, error)) (r searchResult[T], err error) {
	if ctx.Value(uncheckedKey{}) != nil {
		r.parts, r.missing, err = ask(ctx, s, q, local)
		return r, err
	}
	forwarded := senderOf(ctx).forwarded
	if !forwarded {
		ctx = s.withGroup(ctx)
	}
	r.parts, r.missing, err = ask(ctx, s, q, func(ctx context.Context) (T, error) { return checked[T, P](ctx, s.worker.Running, local) })
	if err != nil {
		return r, err
	}
	if forwarded {
		r.own = *P(&r.parts[0].list).coverage()
		return r, nil
	}
	var searched []int32
	for i := range r.parts {
		searched = append(searched, P(&r.parts[i].list).coverage().Searched...)
	}
	r.missing = s.withUnsearched(r.missing, searched)
	return r, nil
}

// checked reads the list of one worker, and notes in it which partitions have run all that time.
func checked[T any, P covered[T]](
	ctx context.Context, running func(context.Context) (map[int32]any, error), read func(context.Context) (T, error),
) (found T, err error) {
	before, err := running(ctx)
	if err != nil {
		return found, err
	}
	if found, err = read(ctx); err != nil {
		return found, err
	}
	after, err := running(ctx)
	c := P(&found).coverage()
	c.Searched = []int32{}
	for _, p := range slices.Sorted(maps.Keys(before)) {
		if before[p] == after[p] && !slices.Contains(c.loading, p) {
			c.Searched = append(c.Searched, p)
		}
	}
	return found, err
}

// withUnsearched adds the partitions that were not searched, and are not missing for another reason.
func (s *Server) withUnsearched(missing []Missing, searched []int32) []Missing {
	known := slices.Clone(searched)
	for _, m := range missing {
		if m.Worker == "" && len(m.Partitions) == 0 { // The owners are unknown, so a restore would be a guess.
			return missing
		}
		known = append(known, m.Partitions...)
	}
	var others []int32
	for p := range s.count.Load() {
		if !slices.Contains(known, p) {
			others = append(others, p)
		}
	}
	if len(others) == 0 {
		return missing
	}
	return append(missing, Missing{Partitions: others, Reason: "these partitions are being restored or handed over; try again later"})
}
