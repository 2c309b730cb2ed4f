package once

import (
	"context"
	"slices"
)

const (
	insertRange = "INSERT INTO statefun_written VALUES ($1, $2, $3, $4, $5, $6, $7)"
	// Unlike an advisory lock, the update of a row also stops a writer whose snapshot is old.
	lockSource = insertRange + " ON CONFLICT (" + primaryKey + ") DO UPDATE SET start_offset = -1"
	takeRanges = `DELETE FROM statefun_written
    WHERE function_name = $1 AND topic = $2 AND topic_id = $3 AND topic_partition = $4 AND stop_offset >= $5 AND start_offset <= $6
    RETURNING leader_epoch, start_offset, stop_offset`
)

// ranges are sorted bounds: a start, the stop behind its last offset, the next start, and so on.
type ranges []int64

func (r ranges) has(offset int64) bool { return r.below(offset+1)%2 == 1 }

// below counts the bounds below an offset.
func (r ranges) below(offset int64) int {
	n, _ := slices.BinarySearch(r, offset)
	return n
}

// with adds a range, and merges those that it touches.
func (r ranges) with(start, stop int64) ranges {
	first, last, bounds := r.below(start), r.below(stop+1), make([]int64, 0, 2)
	if first%2 == 0 {
		bounds = append(bounds, start)
	}
	if last%2 == 0 {
		bounds = append(bounds, stop)
	}
	return slices.Replace(r, first, last, bounds...)
}

// claim waits for other writers of the partition, stores the ranges of the records, and returns
// the indexes of those that were missing.
func (b *Batch) claim(ctx context.Context, s session) (missing []int, err error) {
	if _, err := s.ExecContext(ctx, lockSource, b.arguments(-1, -1, -1)...); err != nil {
		return nil, err
	}
	epochs, err := b.takeNear(ctx, s)
	if err != nil {
		return nil, err
	}
	for i, p := range b.Places {
		if !epochs[p.Epoch].has(p.Offset) {
			missing = append(missing, i)
		}
		epochs[p.Epoch] = epochs[p.Epoch].with(p.Offset-p.Gap, p.Offset+1)
	}
	for epoch, written := range epochs {
		for bounds := range slices.Chunk(written, 2) {
			if _, err := s.ExecContext(ctx, insertRange, b.arguments(epoch, bounds[0], bounds[1])...); err != nil {
				return nil, err
			}
		}
	}
	return missing, nil
}

// takeNear deletes the ranges that the batch may touch, and returns them by epoch.
func (b *Batch) takeNear(ctx context.Context, s session) (map[int64]ranges, error) {
	from, to := b.Places[0].Offset, int64(0)
	for _, p := range b.Places {
		from, to = min(from, p.Offset-p.Gap), max(to, p.Offset+1)
	}
	rows, err := s.QueryContext(ctx, takeRanges, b.arguments(from, to)...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }()
	epochs := map[int64]ranges{}
	for rows.Next() {
		var epoch, start, stop int64
		if err := rows.Scan(&epoch, &start, &stop); err != nil {
			return nil, err
		}
		epochs[epoch] = epochs[epoch].with(start, stop)
	}
	return epochs, rows.Err()
}

func (s Source) arguments(more ...any) []any {
	return append([]any{s.Function, s.Topic, s.TopicID, s.Partition}, more...)
}
