package recordsize

import (
	"bytes"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
)

// This file keeps what was compressed to be measured, so that the transaction need not compress it again.

const (
	// Not everything that is measured is sent, so the oldest results go beyond mostKept of them, or mostKeptBytes.
	mostKept      = 32
	mostKeptBytes = 16 << 20
	// mostRoom is what a batch may have around measured bytes. It fits one block of zstd.
	mostRoom = 64 << 10
	// mostPlaces bounds the places of a batch that are hashed for one result. In bytes that repeat themselves, all places look alike.
	mostPlaces = 4
	// widestWindow is the largest window that every decoder of zstd is meant to take.
	widestWindow = 8 << 20
)

// identity stands for bytes that are compressed with a codec.
type identity struct {
	codec kgo.CompressionCodecType
	size  int
	head  [fingerprintBytes]byte
	hash  [2]uint64
}

var secondSeed = maphash.MakeSeed()

func identify(codec kgo.CompressionCodecType, b []byte) identity {
	return identity{codec, len(b), [fingerprintBytes]byte(b), [2]uint64{maphash.Bytes(seed, b), maphash.Bytes(secondSeed, b)}}
}

// result is what a measurement has made. It is never changed.
type result struct {
	identity
	compressed []byte
	room       int // how many uncompressed bytes the measurement has allowed for around it
}

// results has the latest ones, the newest first.
type results struct {
	mu   sync.Mutex
	list []*result
}

var measured results

func (rs *results) all() []*result {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return slices.Clone(rs.list)
}

func (rs *results) keep(r *result) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	list, size := []*result{r}, len(r.compressed)
	for _, older := range rs.list {
		size += len(older.compressed)
		if len(list) < mostKept && size <= mostKeptBytes {
			list = append(list, older)
		}
	}
	rs.list = list
}

func (rs *results) forget(r *result) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.list = slices.DeleteFunc(rs.list, func(other *result) bool { return other == r })
}

// measure returns the size of b as it is sent with a codec. Room is what a batch may add to b.
func measure(codec kgo.CompressionCodecType, b []byte, room int) int {
	if codec == kgo.CodecNone {
		return len(b)
	}
	var id identity
	if len(b) >= largeBatch {
		id = identify(codec, b)
	}
	for _, r := range measured.all() {
		if r.identity == id {
			return len(r.compressed)
		}
	}
	compressed, _ := compress(codec, new(bytes.Buffer), b)
	if compressed == nil || len(compressed) >= len(b) { // the client sends such a batch as it is
		return len(b)
	}
	if codec != kgo.CodecZstd { // see surround
		room = 0
	}
	if len(b) >= largeBatch {
		measured.keep(&result{id, bytes.Clone(compressed), min(room, mostRoom)}) // the encoder's buffer is as large as b
	}
	return len(compressed)
}

// reuse returns a compressed batch that is made of a result, or nil if there is none for it.
func reuse(codec kgo.CompressionCodecType, batch []byte) []byte {
	if len(batch) < largeBatch {
		return nil
	}
	all := measured.all()
	slices.SortStableFunc(all, func(a, b *result) int { return b.size - a.size }) // the batch's own result comes before those of its parts
	for _, r := range all {
		if at := r.placeIn(codec, batch); at >= 0 {
			measured.forget(r)
			return r.surround(batch[:at], batch[at+r.size:])
		}
	}
	return nil
}

// placeIn returns where a batch has the measured bytes, or -1. They are mostly the end of a record.
func (r *result) placeIn(codec kgo.CompressionCodecType, batch []byte) int {
	if codec != r.codec || len(batch) > r.size+r.room {
		return -1
	}
	for at, tries := len(batch)-r.size, 0; at >= 0 && tries < mostPlaces; at-- {
		if !bytes.HasPrefix(batch[at:], r.head[:]) {
			continue
		}
		if identify(codec, batch[at:at+r.size]) == r.identity {
			return at
		}
		tries++
	}
	return -1
}

// A block of zstd begins with three bytes, the lowest first: one bit for the last block of a frame, two for its type, and its size.
const (
	blockHead = 3
	lastBlock = 1
	typeBits  = 3 << 1
	runBlock  = 1 << 1 // has one byte, which is repeated
	sizeShift = 3
)

// surround returns one frame of zstd that has the result's blocks between two uncompressed blocks, or nil. An uncompressed block changes none of a
// decoder's tables, and matches count backwards, so the blocks mean what they did. The frame has no checksum; its batch has one.
func (r *result) surround(before, after []byte) []byte {
	if len(before)+len(after) == 0 {
		return r.compressed
	}
	var h zstd.Header
	blocks, err := h.DecodeAndStrip(r.compressed)
	h.HasCheckSum, h.FrameContentSize = false, uint64(len(before)+r.size+len(after))
	if err != nil || h.SingleSegment && h.FrameContentSize > widestWindow { // a single segment is its own window
		return nil
	}
	frame, err := h.AppendTo(make([]byte, 0, len(before)+len(r.compressed)+len(after)+2*blockHead))
	if err != nil {
		return nil
	}
	frame = appendBlock(frame, len(before)<<sizeShift, before)
	for head := 0; head&lastBlock == 0; {
		head = int(blocks[0]) | int(blocks[1])<<8 | int(blocks[2])<<16
		end := blockHead + head>>sizeShift
		if head&typeBits == runBlock {
			end = blockHead + 1
		}
		frame, blocks = appendBlock(frame, head&^lastBlock, blocks[blockHead:end]), blocks[end:]
	}
	return appendBlock(frame, len(after)<<sizeShift|lastBlock, after)
}

func appendBlock(frame []byte, head int, content []byte) []byte {
	return append(append(frame, byte(head), byte(head>>8), byte(head>>16)), content...)
}
