package statefile

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Parquet files of states. parquet-go writes them from Go structs; the library of Apache Arrow would have us fill Arrow's tables first. Pages
// are compressed with Snappy, which every program that reads Parquet knows.

const (
	// ParquetMagic is how such a file begins.
	ParquetMagic = "PAR1"
	// headerKey is where the metadata of the file have its Header, as JSON.
	headerKey = "statefun-kafka.export"
	// sumKey has a checksum of what comes before the metadata. The pages have checksums, but their headers have none, and a flipped bit
	// there can change values. So a damaged file is refused before anything of it is imported.
	sumKey = "statefun-kafka.checksum"

	// groupRows and groupBytes end a row group, which is in memory until then. Programs read groups beside each other.
	groupRows  = 120_000
	groupBytes = 16 << 20
	// batchRows and batchBytes end what is handed to the library together.
	batchRows  = 1000
	batchBytes = 1 << 20
)

// parquetRow is a value in a Parquet file. Its columns are the keys of a line: an import makes a line of each row, so both formats have the
// same rules. Texts that are not UTF-8 are in the column binary, because other programs refuse a text column that has them.
type parquetRow struct {
	Function string  `parquet:"function,dict"`
	ID       string  `parquet:"id"`
	State    string  `parquet:"state,dict"`
	Type     string  `parquet:"type,dict"`
	Value    *string `parquet:"value"`
	Bytes    []byte  `parquet:"bytes"`
	Expires  *int64  `parquet:"expires,timestamp(millisecond)"`
	Binary   *string `parquet:"binary"` // as JSON
}

// parquetEntryRow is a row of a file that has entries of maps. The type of an entry is empty.
type parquetEntryRow struct {
	parquetRow
	Key       *string `parquet:"key"`
	KeyType   *string `parquet:"keyType,dict"`
	EntryType *string `parquet:"entryType,dict"`
}

// parquetTable is the library's writer, for either kind of row.
type parquetTable interface {
	Write([]parquetEntryRow) (int, error)
	SetKeyValueMetadata(key, value string)
	Flush() error
	Close() error
}

// plainTable leaves out the columns of entries.
type plainTable struct {
	*parquet.GenericWriter[parquetRow]
}

// Write implements parquetTable.
func (t plainTable) Write(rows []parquetEntryRow) (int, error) {
	plain := make([]parquetRow, len(rows))
	for i := range rows {
		plain[i] = rows[i].parquetRow
	}
	return t.GenericWriter.Write(plain)
}

// parquetWriter writes a Parquet file.
type parquetWriter struct {
	out   parquetTable
	file  *summed
	batch []parquetEntryRow
	bytes int // in batch

	rows, size int // in the row group
	most       int // rows of a row group: groupRows, but for tests
}

func newParquetWriter(to io.Writer) *parquetWriter {
	file := &summed{out: bufio.NewWriterSize(to, readAhead), sum: crc32.New(castagnoli)}
	return &parquetWriter{file: file, most: groupRows}
}

func (w *parquetWriter) begin(h *Header) error {
	options := []parquet.WriterOption{parquet.Compression(&parquet.Snappy), parquet.WriteBufferSize(0)} // a buffer would hide bytes from the sum
	// The least and the greatest value of a column would be there in full, with each page.
	for _, column := range []string{"value", "bytes", "binary"} {
		options = append(options, parquet.SkipPageBounds(column), parquet.SkipPageStatistics(column))
	}
	if h.Version == entriesVersion {
		w.out = parquet.NewGenericWriter[parquetEntryRow](w.file, options...)
	} else {
		w.out = plainTable{parquet.NewGenericWriter[parquetRow](w.file, options...)}
	}
	text, err := json.Marshal(h)
	w.out.SetKeyValueMetadata(headerKey, string(text))
	return err
}

func (w *parquetWriter) put(v *Value) error {
	fn := v.Address.Type.String()
	var row parquetEntryRow
	row.parquetRow = parquetRow{Function: valid(fn), ID: valid(v.Address.ID), State: valid(v.State), Type: valid(v.Type), Bytes: append([]byte{}, v.Bytes...)}
	if v.Key != nil {
		keyType, entryType := mapstate.SplitType(v.Type)
		row.Type, row.Key, row.KeyType, row.EntryType = "", new(v.ShownKey()), new(valid(keyType)), new(valid(entryType))
		w.bytes += len(*row.Key)
	}
	if text, is := readable(new(v.content())); is {
		row.Value = &text
	}
	if !v.Expires.IsZero() {
		row.Expires = new(v.Expires.UnixMilli())
	}
	if b := binaryTexts(fn, v); b != nil {
		row.Binary = new(string(b))
	}
	w.batch = append(w.batch, row)
	w.bytes += len(fn) + len(row.ID) + len(v.State) + len(v.Type) + 2*len(v.Bytes)
	if len(w.batch) < batchRows && w.bytes < batchBytes {
		return nil
	}
	return w.write()
}

// write hands on the batch, and ends the row group when it is large enough.
func (w *parquetWriter) write() error {
	if _, err := w.out.Write(w.batch); err != nil {
		return fmt.Errorf("write a Parquet file: %w", err)
	}
	w.rows, w.size = w.rows+len(w.batch), w.size+w.bytes
	clear(w.batch)
	w.batch, w.bytes = w.batch[:0], 0
	if w.rows < w.most && w.size < groupBytes {
		return nil
	}
	w.rows, w.size = 0, 0
	if err := w.out.Flush(); err != nil {
		return fmt.Errorf("write a Parquet file: %w", err)
	}
	return nil
}

func (w *parquetWriter) end() error {
	if err := w.write(); err != nil {
		return err
	}
	if err := w.out.Flush(); err != nil {
		return fmt.Errorf("write a Parquet file: %w", err)
	}
	w.out.SetKeyValueMetadata(sumKey, w.file.checksum())
	if err := errors.Join(w.out.Close(), w.file.out.Flush()); err != nil {
		return fmt.Errorf("write a Parquet file: %w", err)
	}
	return nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli) // which processors have an instruction for

// summed is a file that sums up what goes through it.
type summed struct {
	out   *bufio.Writer // not embedded: some of its methods would go past the sum
	sum   hash.Hash32
	bytes int64
}

// Write is io.Writer's.
func (s *summed) Write(b []byte) (int, error) {
	n, err := s.out.Write(b)
	s.bytes += int64(n)
	_, _ = s.sum.Write(b[:n]) // which never fails
	return n, err
}

// checksum says of how many bytes it is.
func (s *summed) checksum() string { return fmt.Sprintf("%d %08x", s.bytes, s.sum.Sum32()) }

// checkSum compares the beginning of a file with its checksum.
func checkSum(file io.ReaderAt, want string) error {
	var size int64
	if _, err := fmt.Sscan(want, &size); err != nil {
		return fmt.Errorf("metadata %s: %w", sumKey, err)
	}
	sum := crc32.New(castagnoli)
	if _, err := io.Copy(sum, io.NewSectionReader(file, 0, size)); err != nil {
		return err
	}
	if got := fmt.Sprintf("%d %08x", size, sum.Sum32()); got != want {
		return fmt.Errorf("the checksum is %s, and not %s", got, want)
	}
	return nil
}

// valid is a text that every program takes. Binary has what is lost.
func valid(text string) string { return strings.ToValidUTF8(text, "\ufffd") }

// readable is a value as text: what its type says, else the bytes if they are text.
func readable(v *state.Value) (text string, is bool) {
	if !values.IsWrapped(v.Type) {
		return string(v.Bytes), utf8.Valid(v.Bytes)
	}
	text, err := values.Decode(v.Type, v.Bytes)
	return text, err == nil && utf8.ValidString(text)
}
