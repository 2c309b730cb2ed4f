package backup

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Reader reads a backup.
type Reader struct {
	Header Header

	in     *bufio.Reader
	at     int64 // bytes read
	sum    uint32
	blocks int64
	ended  bool
}

// Item is a row, or a record of the mailbox that is no message.
type Item struct {
	Partition int32
	Row       state.Row
	Message   *Message // nil for a row
}

// longestHeader is far above any: what has no line end until there is no backup.
const longestHeader = 64 << 10

// NewReader reads the first line.
func NewReader(from io.Reader) (*Reader, error) {
	r := &Reader{in: bufio.NewReaderSize(from, bufferBytes)}
	line, err := r.in.ReadSlice('\n')
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, bufio.ErrBufferFull) {
		return nil, fmt.Errorf("read the backup: %w", err)
	}
	if err != nil || len(line) > longestHeader || json.Unmarshal(line, &r.Header) != nil || r.Header.Version == 0 {
		return nil, errors.New("the file is no backup: " +
			"its first line must be one that statefun-kafka backup has written. A file of state export is for statefun-kafka state import")
	}
	if r.Header.Version > version {
		return nil, fmt.Errorf("the backup has version %d, this build reads up to %d: %w", r.Header.Version, version, protocol.ErrNewer)
	}
	r.at, r.sum = int64(len(line)), crc32.Update(0, castagnoli, line)
	if r.Header.Application == "" || r.Header.Partitions < 1 || r.Header.Partitions > state.MaxPartition {
		return nil, r.damaged(r.at, errors.New("the first line lacks the application, or its number of partitions"))
	}
	return r, nil
}

// damaged is an error that says where the file breaks.
func (r *Reader) damaged(at int64, err error) error {
	return fmt.Errorf("the backup is damaged at byte %d, after %d whole rows: %w: use another copy of the file, or another backup", at, r.blocks, err)
}

// Next gives the next row or record. It returns io.EOF only behind the last block of a whole file.
func (r *Reader) Next() (item Item, err error) {
	if r.ended {
		return item, io.EOF
	}
	begins := r.at
	content, err := r.next()
	if err == nil {
		item, err = r.parse(content)
	}
	switch {
	case errors.Is(err, errEnd):
		r.ended = true
		return item, io.EOF
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return item, r.damaged(r.at, errors.New("the file ends here, before the backup does"))
	case err != nil:
		return item, r.damaged(begins, err)
	}
	r.blocks++
	return item, nil
}

// errEnd is that of the last block.
var errEnd = errors.New("end")

// next reads a block and checks it.
func (r *Reader) next() ([]byte, error) {
	length, err := binary.ReadUvarint(counted{r})
	if err != nil {
		return nil, err
	}
	if length > longestBlock {
		return nil, fmt.Errorf("a row would have %d bytes", length)
	}
	content, err := r.content(int(length))
	if err != nil {
		return nil, err
	}
	r.sum = crc32.Update(r.sum, castagnoli, content)
	var sum [checksumBytes]byte
	read, err := io.ReadFull(r.in, sum[:])
	r.at += int64(read)
	if err != nil {
		return nil, err
	}
	if binary.BigEndian.Uint32(sum[:]) != r.sum {
		return nil, errors.New("the checksum is wrong")
	}
	return content, nil
}

// content reads that many bytes. Its memory grows with what is there, whatever a damaged length says.
func (r *Reader) content(length int) ([]byte, error) {
	content := make([]byte, 0, min(length, bufferBytes))
	for {
		n, err := io.ReadFull(r.in, content[len(content):cap(content)])
		content = content[:len(content)+n]
		r.at += int64(n)
		if err != nil || len(content) == length {
			return content, err
		}
		content = append(make([]byte, 0, min(length, 2*len(content))), content...)
	}
}

// counted gives bytes that the checksums cover one by one.
type counted struct{ r *Reader }

// ReadByte is io.ByteReader's.
func (c counted) ReadByte() (byte, error) {
	b, err := c.r.in.ReadByte()
	if err == nil {
		c.r.at++
		c.r.sum = crc32.Update(c.r.sum, castagnoli, []byte{b})
	}
	return b, err
}

func (r *Reader) parse(content []byte) (item Item, err error) {
	if len(content) == 0 {
		return item, errors.New("a block is empty")
	}
	kind, rest := content[0], content[1:]
	switch kind {
	case blockRow:
		return r.parseRow(rest)
	case blockMessage:
		item.Message = &Message{}
		if err := json.Unmarshal(rest, item.Message); err != nil {
			return item, fmt.Errorf("a record of the mailbox: %w", err)
		}
		return item, nil
	case blockEnd:
		if blocks, n := binary.Uvarint(rest); n <= 0 || blocks != uint64(r.blocks) {
			return item, fmt.Errorf("the end counts %d rows", blocks)
		}
		switch _, err := r.in.ReadByte(); { // a compressed file has a checksum of its own at its end
		case err == nil:
			return item, errors.New("something follows the end")
		case !errors.Is(err, io.EOF):
			return item, err
		}
		return item, errEnd
	}
	return item, fmt.Errorf("a block of the kind %q: %w", kind, protocol.ErrNewer)
}

func (r *Reader) parseRow(b []byte) (item Item, err error) {
	partition, n := binary.Uvarint(b)
	if n <= 0 || partition >= uint64(r.Header.Partitions) {
		return item, errors.New("a row has no partition of the application")
	}
	b = b[n:]
	length, n := binary.Uvarint(b)
	if n <= 0 || length == 0 || length > uint64(len(b)-n) {
		return item, errors.New("a row has no key")
	}
	b = b[n:]
	return Item{Partition: int32(partition), Row: state.Row{Key: b[:length:length], Value: b[length:]}}, nil
}
