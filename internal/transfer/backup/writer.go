package backup

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Writer writes a backup. A file is whole only after End.
type Writer struct {
	out    *bufio.Writer
	sum    uint32
	blocks uint64
	block  []byte // kept for its capacity
}

const bufferBytes = 1 << 20

// NewWriter begins a backup.
func NewWriter(to io.Writer, h Header) (*Writer, error) {
	h.Version = version
	line, err := json.Marshal(h)
	if err != nil {
		return nil, fmt.Errorf("write the first line of the backup: %w", err)
	}
	w := &Writer{out: bufio.NewWriterSize(to, bufferBytes)}
	return w, w.write(append(line, '\n'))
}

// write writes bytes that the checksums cover.
func (w *Writer) write(b []byte) error {
	w.sum = crc32.Update(w.sum, castagnoli, b)
	if _, err := w.out.Write(b); err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	return nil
}

// Row adds a row of a partition.
func (w *Writer) Row(partition int32, row state.Row) error {
	b := binary.AppendUvarint(append(w.block[:0], blockRow), uint64(partition))
	b = append(binary.AppendUvarint(b, uint64(len(row.Key))), row.Key...)
	w.block = append(b, row.Value...)
	return w.add(w.block)
}

// Message adds a record of the mailbox that is no message.
func (w *Writer) Message(m Message) error {
	text, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("write a record of the mailbox to the backup: %w", err)
	}
	return w.add(append([]byte{blockMessage}, text...))
}

func (w *Writer) add(content []byte) error {
	if len(content) > longestBlock {
		return fmt.Errorf("write the backup: a row has %d bytes, a backup allows %d", len(content), longestBlock)
	}
	var length [binary.MaxVarintLen64]byte
	if err := w.write(length[:binary.PutUvarint(length[:], uint64(len(content)))]); err != nil {
		return err
	}
	if err := w.write(content); err != nil {
		return err
	}
	w.blocks++
	if _, err := w.out.Write(binary.BigEndian.AppendUint32(length[:0], w.sum)); err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	return nil
}

// End completes the backup.
func (w *Writer) End() error {
	if err := w.add(binary.AppendUvarint([]byte{blockEnd}, w.blocks)); err != nil {
		return err
	}
	if err := w.out.Flush(); err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	return nil
}
