package once

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
)

const (
	insertRanges = "INSERT INTO statefun_written VALUES "
	// Unlike an advisory lock, the update of a row also stops a writer whose snapshot is old.
	lockSource = insertRanges + "($1, $2, $3, $4, $5, $6, $7) ON CONFLICT (" + primaryKey + ") DO UPDATE SET start_offset = -1"
	ofSource   = "function_name = $1 AND topic = $2 AND topic_id = $3 AND topic_partition = $4"
	nearRanges = "statefun_written WHERE " + ofSource + " AND stop_offset >= $5 AND start_offset <= $6"
	readRanges = "SELECT leader_epoch, start_offset, stop_offset FROM " + nearRanges
	takeRanges = "DELETE FROM " + nearRanges + " RETURNING leader_epoch, start_offset, stop_offset"
	findMark   = "SELECT topic FROM statefun_written WHERE " + ofSource + " AND stop_offset = $5"
	hasWritten = "SELECT topic FROM statefun_written WHERE function_name = $1 AND topic_id = $2 AND stop_offset >= 0 LIMIT 1"
	topicsOf   = "SELECT DISTINCT topic FROM statefun_written WHERE function_name = $1 AND topic_id = $2 AND stop_offset > 0"
)

var otherFunctions, otherNames = othersOf("function_name", "TRUE"), othersOf("topic", "function_name = $2")

// othersOf returns a query for the values of a column besides $1. It takes one step in the index for
// each, where DISTINCT would read all ranges. It steps away from $1, because a look at another
// partition's row lets the two abort each other under SERIALIZABLE.
func othersOf(column, condition string) string {
	return fmt.Sprintf(`WITH RECURSIVE names (below, above) AS (SELECT CAST($1 AS text), CAST($1 AS text) UNION ALL SELECT
    (SELECT max(%[1]s) FROM statefun_written WHERE %[2]s AND %[1]s < below),
    (SELECT min(%[1]s) FROM statefun_written WHERE %[2]s AND %[1]s > above)
    FROM names WHERE coalesce(below, above) IS NOT NULL)
    SELECT below FROM names WHERE below <> $1 UNION ALL SELECT above FROM names WHERE above <> $1`, column, condition)
}

// unknownEpoch is that of a waiting message or a dead letter that is stored without its epoch.
const unknownEpoch = -1

// keptApart is the stop of a row that marks a name as one of several through which the function has
// got the topic at the same time. The gaps of one such name can cover records of another, also after
// an ingress is removed, so no ranges of that partition are copied any more.
const keptApart = -2

// rangesAtOnce keeps a statement within the 999 parameters of old versions of SQLite. In the backlog of
// a compacted topic, each record may have a range of its own.
const rangesAtOnce = 300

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

// written has the ranges of a partition by their epochs.
type written map[int64]ranges

// add adds a record with its gap if it is missing, and reports whether it was. An unknown epoch matches
// every other, because a reset of the offsets gives the same record with its true one.
func (w written) add(p Place) (missing bool) {
	for epoch, r := range w {
		if (epoch == p.Epoch || epoch == unknownEpoch || p.Epoch == unknownEpoch) && r.has(p.Offset) {
			return false
		}
	}
	w[p.Epoch] = w[p.Epoch].with(p.Offset-p.Gap, p.Offset+1)
	return true
}

// claim waits for other writers of the partition, stores the ranges of the records, and returns
// the indexes of those that were missing.
func (b *Batch) claim(ctx context.Context, s session) (missing []int, err error) {
	for _, lock := range b.locks() {
		if _, err := s.ExecContext(ctx, lockSource, lock.arguments(-1, -1, -1)...); err != nil {
			return nil, err
		}
	}
	if b.Ingresses > 1 {
		if _, err := s.ExecContext(ctx, lockSource, b.arguments(-1, -1, keptApart)...); err != nil {
			return nil, err
		}
	}
	epochs, err := b.takeNear(ctx, s)
	if err == nil && len(epochs) == 0 {
		err = b.refuseNamesake(ctx, s)
	}
	if err != nil {
		return nil, err
	}
	for i, p := range b.Places {
		if epochs.add(p) {
			missing = append(missing, i)
		}
	}
	for epoch, all := range epochs {
		for some := range slices.Chunk(all, 2*rangesAtOnce) {
			if err := b.insert(ctx, s, epoch, some); err != nil {
				return nil, err
			}
		}
	}
	return missing, nil
}

// refuseNamesake stops the first write of a topic that a function of the same name in another
// application has written. A renamed application reads its topics again, and only the operator knows
// whether the sink is new.
func (b *Batch) refuseNamesake(ctx context.Context, s session) error {
	others, err := column(ctx, s, otherFunctions, b.Function)
	others = slices.DeleteFunc(others, func(other string) bool { return path.Base(other) != path.Base(b.Function) })
	if err != nil || len(others) == 0 {
		return err
	}
	if own, err := column(ctx, s, hasWritten, b.Function, b.TopicID); err != nil || len(own) > 0 {
		return err
	}
	topic := topicOf(b.Topic)
	for _, other := range others {
		names, err := column(ctx, s, topicsOf, other, b.TopicID)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(names, func(name string) bool { return topicOf(name) == topic }) {
			return fmt.Errorf("Once could write %[1]s twice, because %[2]s has written it: see docs/reference/once.md#a-renamed-application. "+
				"If %[3]s is the same sink, run UPDATE statefun_written SET function_name = '%[3]s' WHERE function_name = '%[2]s'; "+
				"if it fills other tables, run INSERT INTO statefun_written VALUES ('%[3]s', '', '%[4]s', -1, -1, 0, 0)",
				topic, other, b.Function, b.TopicID)
		}
	}
	return nil
}

func (b *Batch) insert(ctx context.Context, s session, epoch int64, r ranges) error {
	arguments, rows := b.arguments(epoch), make([]string, 0, len(r)/2)
	for bounds := range slices.Chunk(r, 2) {
		arguments = append(arguments, bounds[0], bounds[1])
		rows = append(rows, fmt.Sprintf("($1, $2, $3, $4, $5, $%d, $%d)", len(arguments)-1, len(arguments)))
	}
	_, err := s.ExecContext(ctx, insertRanges+strings.Join(rows, ", "), arguments...)
	return err
}

// takeNear deletes the ranges that the batch may touch, and returns them by epoch, together with
// those under the topic's other names. These stay, and so are copied, because servers of 0.8 read
// only the ranges under their own name.
func (b *Batch) takeNear(ctx context.Context, s session) (written, error) {
	from, to := b.Places[0].Offset, int64(0)
	for _, p := range b.Places {
		from, to = min(from, p.Offset-p.Gap), max(to, p.Offset+1)
	}
	epochs := written{}
	add := func(epoch, start, stop int64) { epochs[epoch] = epochs[epoch].with(start, stop) }
	if err := eachRange(ctx, s, takeRanges, b.arguments(from, to), add); err != nil || !b.isKnownByID() {
		return epochs, err
	}
	names, err := column(ctx, s, otherNames, b.Topic, b.Function)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return topicOf(name) != topicOf(b.Topic) })
	var parts [][3]int64
	addPart := func(epoch, start, stop int64) { // The whole range could overlap one that was not taken.
		if first, end := max(start, from), min(stop, to); first < end {
			parts = append(parts, [3]int64{epoch, first, end})
		}
	}
	for _, name := range names {
		if err := eachRange(ctx, s, readRanges, b.named(name).arguments(from, to), addPart); err != nil {
			return nil, err
		}
	}
	if len(parts) == 0 {
		return epochs, nil
	}
	for _, name := range append(names, b.Topic) { // Marks are read last, because they are committed with the ranges.
		if marks, err := column(ctx, s, findMark, b.named(name).arguments(keptApart)...); err != nil || len(marks) > 0 {
			return epochs, err
		}
	}
	for _, part := range parts {
		add(part[0], part[1], part[2])
	}
	return epochs, nil
}

// isKnownByID reports whether ranges under the topic's other names can count. With several ingresses,
// each may skip the records of the others.
func (b *Batch) isKnownByID() bool { return b.TopicID != "" && b.Ingresses == 1 }

func eachRange(ctx context.Context, s session, query string, arguments []any, use func(epoch, start, stop int64)) error {
	rows, err := s.QueryContext(ctx, query, arguments...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		var epoch, start, stop int64
		if err := rows.Scan(&epoch, &start, &stop); err != nil {
			return err
		}
		use(epoch, start, stop)
	}
	return rows.Err()
}

// topicOf removes the id of an ingress, which the worker puts before a shared topic, and before a
// topic of another cluster. No topic has a colon.
func topicOf(name string) string { return name[strings.LastIndexByte(name, ':')+1:] }

// locks returns the sources whose rows a writer locks, in this order. Names that share their ranges
// share the lock of the plain name. Servers of 0.8 take only the lock of their own name.
func (b *Batch) locks() []Source {
	if plain := topicOf(b.Topic); b.isKnownByID() && plain != b.Topic {
		return []Source{b.named(plain), b.Source}
	}
	return []Source{b.Source}
}

func (s Source) named(topic string) Source {
	s.Topic = topic
	return s
}

func (s Source) arguments(more ...any) []any {
	return append([]any{s.Function, s.Topic, s.TopicID, s.Partition}, more...)
}
