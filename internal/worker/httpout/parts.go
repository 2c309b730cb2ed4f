package httpout

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
)

// The arguments of a step can be larger than a record of the changelog. The row of such a request has only its key, its tag and its size. Its JSON is in
// parts, which are the next rows of the same sender: a rescale keeps that order, but not the numbers. All rows come and go in one transaction.

const (
	// HeaderSize is the header of a request's row with the bytes of its parts.
	HeaderSize = "statefun.http/size"
	// mostCallingBytes bounds the parts of the requests whose attempts are under way.
	mostCallingBytes = 256 << 20
)

// Split returns the value of a large request's own row, and the payloads of parts with at most size bytes.
func Split(r *Request, size int) (value []byte, parts [][]byte) {
	for part := range slices.Chunk(r.WithoutShare, size) {
		parts = append(parts, outbox.NewPart(part))
	}
	value, _ = json.Marshal(struct { // The tag has been read as JSON.
		Key string          `json:"key,omitempty"`
		Tag json.RawMessage `json:"tag,omitempty"`
	}{r.Key, r.Tag})
	return value, parts
}

var errEndOfParts = errors.New("no further part")

// parts visits the parts of a request, whose bytes are valid only meanwhile.
func (f *partitionFeed) parts(of *outbox.Item, visit func(row outbox.Item, part []byte)) error {
	head, _ := storedOf(of.Payload) // A row that is no request has no parts.
	left := head.size
	if left == 0 {
		return nil
	}
	_, to := state.PrefixRange(state.OutboxPrefix(f.Target))
	err := f.Store.Scan(state.OutboxKey(f.Target, of.Seq+1), to, 0, func(key, value []byte) error {
		row, err := itemOf(key, value)
		if err != nil || row.Sender != of.Sender {
			return err
		}
		part, isPart := outbox.ParsePart(row.Payload)
		if isPart {
			visit(row, part)
			left -= len(part)
		}
		if !isPart || left <= 0 {
			return errEndOfParts
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEndOfParts) {
		return fmt.Errorf("partition %d: read the parts of a request to egress %s: %w", f.Partition, f.Target, err)
	}
	return nil
}

// whole is item for a caller that needs the body too. With a part missing, the request is no JSON, and so is not made.
func (f *partitionFeed) whole(seq uint64) (item outbox.Item, there bool, err error) {
	item, there, err = f.item(seq)
	head, _ := storedOf(item.Payload)
	if err != nil || head.size == 0 {
		return item, there, err
	}
	payload := slices.Grow(slices.Clone(item.Payload[:len(item.Payload)-len(head.value)]), head.size) // A payload ends with its value.
	err = f.parts(&item, func(_ outbox.Item, part []byte) { payload = append(payload, part...) })
	item.Payload = payload
	return item, there, err
}
