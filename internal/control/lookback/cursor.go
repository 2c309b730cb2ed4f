package lookback

import (
	"encoding/base64"
	"encoding/binary"
	"math"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// position is where a list goes on in one partition. The gaps behind it have been told.
type position struct {
	stage  int64
	offset int64 // of the page that is next
	millis int64 // its time, so that only the partition is read whose turn it is
	taken  int64 // entries at its end that the list has passed
}

// The stages of a partition in a list.
const (
	unopened = iota
	reading
	finished
)

const cursorVersion = 1

// cursorOf writes positions; it is empty if all are finished. Neighbours have similar numbers, so differences are stored.
func cursorOf(all []position) string {
	b, more := []byte{cursorVersion}, false
	var last position
	for _, at := range all {
		b, more = binary.AppendVarint(b, at.stage), more || at.stage != finished
		if at.stage == reading {
			b = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, at.offset-last.offset), at.millis-last.millis), at.taken)
			last = at
		}
	}
	if !more {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// parseCursor is the reverse of cursorOf, for as many partitions. The empty cursor is the beginning.
func parseCursor(cursor string, partitions int) ([]position, error) {
	all := make([]position, partitions)
	if cursor == "" {
		return all, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	sound := err == nil && len(b) > 0
	b = b[min(len(b), 1):]
	next := func(base, most int64) int64 {
		n, size := binary.Varint(b)
		b, sound = b[max(size, 0):], sound && size > 0 && base+n >= 0 && base+n <= most
		return base + n
	}
	var last position
	for i := range all {
		all[i].stage = next(0, finished)
		if all[i].stage == reading {
			all[i] = position{reading, next(last.offset, math.MaxInt64/2), next(last.millis, math.MaxInt64/1_000_000), next(0, math.MaxInt32)}
			last = all[i]
		}
	}
	if !sound || cursorOf(all) != cursor {
		return nil, control.Refuse(control.ErrInvalid, "cursor %.100q is none that an answer had: leave it out to begin anew", cursor)
	}
	return all, nil
}
