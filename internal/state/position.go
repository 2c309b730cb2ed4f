package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// Position is where a partition stands in its changelog.
type Position struct {
	Offset     int64     // the next changelog offset to replay
	TopicID    [16]byte  // of the changelog topic: one created anew has other rows at the same offsets
	CaughtUpAt time.Time // when the partition was last known to have caught up with the changelog's end; stored to the millisecond
	// LeaderEpoch is an epoch that the changelog partition had reached at this position, or 0 if none is known. A leader with a lower epoch is stale.
	// The last row may have another epoch, because Kafka does not tell a producer in which epoch it has written.
	LeaderEpoch int32
	// Fill is set from the first row that an empty partition reads from the changelog, until the
	// copy is proven to be whole.
	Fill Fill
}

// Fill describes a read of the changelog from its start.
type Fill struct {
	Began time.Time // stored to the millisecond
	Rows  int64     // read so far, tombstones included
}

// Filling reports whether the partition is being read from the start of the changelog.
func (p Position) Filling() bool { return !p.Fill.Began.IsZero() }

// The row of a position. It is in Pebble only, behind the number that is no partition:
//
//	key      0xff 0xff partition:2
//	value    1 offset:8 topic-id:16 caught-up-at:8
//
// Released versions refuse any other key or value there, so the leader epoch has a row of its own. That row has the partition's empty key, which
// those versions never read and which they wipe with the partition. It repeats the position, and is ignored once such a version has moved the position.
//
//	key      partition:2
//	value    position leader-epoch:4 [fill-began:8 fill-rows:8]
const (
	positionKeyBytes = 4
	positionRowBytes = 1 + 8 + 16 + 8
	epochRowBytes    = positionRowBytes + 4
	fillRowBytes     = epochRowBytes + 8 + 8
)

func positionKey(p int32) []byte {
	return binary.BigEndian.AppendUint16([]byte{positionsSpace >> 8, positionsSpace & 0xff}, uint16(p))
}

func parsePositionKey(key []byte) (int32, error) {
	if len(key) != positionKeyBytes || binary.BigEndian.Uint16(key) != positionsSpace {
		return 0, fmt.Errorf("read the key of a position: %w", errMalformed)
	}
	return int32(binary.BigEndian.Uint16(key[prefixBytes:])), nil
}

func appendPosition(dst []byte, p Position) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, rowVersion), uint64(p.Offset))
	return appendTime(append(dst, p.TopicID[:]...), p.CaughtUpAt)
}

func parsePosition(row []byte) (Position, error) {
	r := newRowReader("position", row)
	p := Position{Offset: int64(r.uint64())}
	copy(p.TopicID[:], r.take(uint64(len(p.TopicID))))
	p.CaughtUpAt = r.time()
	return p, r.end()
}

// setPosition adds the rows of a position to a batch. The end of a fill must replace the second
// row, because the position itself does not move then.
func setPosition(b *pebble.Batch, p int32, at Position, wasFilling bool) error {
	row := appendPosition(make([]byte, 0, epochRowBytes), at)
	if err := b.Set(positionKey(p), row, nil); err != nil || at.LeaderEpoch <= 0 && !at.Filling() && !wasFilling {
		return err
	}
	row = binary.BigEndian.AppendUint32(row, uint32(max(at.LeaderEpoch, 0)))
	if at.Filling() {
		row = binary.BigEndian.AppendUint64(appendTime(row, at.Fill.Began), uint64(at.Fill.Rows))
	}
	return b.Set(rowKey(nil, p, nil), row, nil)
}

// loadPosition parses the row of a position, and adds the leader epoch and the fill that were stored with exactly this row.
func (s *Store) loadPosition(p int32, row []byte) (Position, error) {
	at, err := parsePosition(row)
	if err != nil {
		return at, err
	}
	value, closer, err := dbOf(s).Get(rowKey(nil, p, nil))
	if errors.Is(err, pebble.ErrNotFound) {
		return at, nil
	}
	if err != nil {
		return at, err
	}
	if rest, same := bytes.CutPrefix(value, row); same {
		r := rowReader{reader: reader{rest: rest}}
		at.LeaderEpoch = int32(r.uint32())
		if len(value) == fillRowBytes {
			at.Fill = Fill{Began: r.time(), Rows: int64(r.uint64())}
		}
	}
	return at, closer.Close()
}

// toMillisecond returns the position as it would be read back.
func (p Position) toMillisecond() Position {
	p.CaughtUpAt = time.UnixMilli(p.CaughtUpAt.UnixMilli()).UTC()
	p.Fill.Began = p.Fill.Began.Truncate(time.Millisecond).UTC()
	return p
}
