package statefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// parquetReader reads the values of a Parquet file, which may be another program's.
type parquetReader struct {
	groups  []parquet.RowGroup
	rows    parquet.Rows // of the group that is read; nil: the next one follows
	left    int64        // rows that the group has still
	set     []setter     // by the numbers of the columns; nil: the column is none of ours
	batch   []parquet.Row
	pending []parquet.Row // of batch, not given yet
	number  int           // of the row given last
	copy    *os.File      // of a file that cannot be read from its end
}

// setter puts a value of a column, which is not null, into a line.
type setter func(*line, *parquet.Value) error

// seekable is a file that can be read at any place. A Parquet file begins to be read at its end.
type seekable interface {
	io.ReaderAt
	io.Seeker
}

// open reads which columns there are. All reads the whole file from its beginning: what comes from a pipe, or is compressed as a whole,
// goes to the disk first.
func (r *parquetReader) open(from, all io.Reader) (err error) {
	file, is := from.(seekable)
	size := int64(-1)
	if is {
		if size, err = file.Seek(0, io.SeekEnd); err != nil { // a pipe is a file, too
			size = -1
		}
	}
	if size < 0 {
		if r.copy, err = os.CreateTemp("", "statefun-import-*.parquet"); err != nil {
			return fmt.Errorf("make a file for the Parquet file that comes from a pipe: %w", err)
		}
		if size, err = io.Copy(r.copy, all); err != nil {
			return fmt.Errorf("copy the Parquet file that comes from a pipe: %w", err)
		}
		file = r.copy
	}
	return r.read(file, size)
}

// close removes the copy that open may have made.
func (r *parquetReader) close() {
	if r.copy != nil {
		_ = r.copy.Close() // all of it was read
		_ = os.Remove(r.copy.Name())
	}
}

func (r *parquetReader) read(file io.ReaderAt, size int64) (err error) {
	defer damaged(&err)
	f, err := parquet.OpenFile(file, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return err
	}
	if text, is := f.Lookup(headerKey); is {
		var h Header
		if err := json.Unmarshal([]byte(text), &h); err != nil {
			return fmt.Errorf("metadata %s: %w", headerKey, err)
		}
		if err := h.check(); err != nil {
			return unfit{err}
		}
	}
	if want, is := f.Lookup(sumKey); is {
		if err := checkSum(file, want); err != nil {
			return err
		}
	}
	r.groups, r.batch = f.RowGroups(), make([]parquet.Row, 100)
	return r.find(f.Schema())
}

// find looks for the columns.
func (r *parquetReader) find(s *parquet.Schema) error {
	r.set = make([]setter, len(s.Columns()))
	if err := r.findTexts(s); err != nil {
		return err
	}
	if column, is := s.Lookup("bytes"); is {
		if t := column.Node.Type(); t.Kind() != parquet.ByteArray || t.LogicalType() != nil {
			return wrongType("bytes", column, "binary data")
		}
		r.set[column.ColumnIndex] = func(l *line, v *parquet.Value) error { l.Bytes = append([]byte{}, v.ByteArray()...); return nil }
	}
	if column, is := s.Lookup("binary"); is {
		r.set[column.ColumnIndex] = func(l *line, v *parquet.Value) error { return json.Unmarshal([]byte(textIn(v)), &l.Binary) }
	}
	if column, is := s.Lookup("expires"); is {
		logical := column.Node.Type().LogicalType()
		if logical == nil {
			return wrongType("expires", column, "a timestamp")
		}
		t, is := logical.Value.(*format.TimestampType)
		if !is || t.Unit.Value == nil {
			return wrongType("expires", column, "a timestamp")
		}
		unit := t.Unit.Value.Duration()
		r.set[column.ColumnIndex] = func(l *line, v *parquet.Value) error {
			perSecond := int64(time.Second / unit)
			at, rest := v.Int64()/perSecond, v.Int64()%perSecond
			l.Expires = &moment{time.Unix(at, rest*int64(unit)).UTC()}
			return nil
		}
	}
	return nil
}

// findTexts looks for the columns that have texts.
func (r *parquetReader) findTexts(s *parquet.Schema) error {
	_, hasEntries := s.Lookup("entryType")
	needed := map[string]bool{"function": true, "id": true, "state": true, "type": !hasEntries}
	for name, field := range map[string]func(*line, string){
		"function":  func(l *line, text string) { l.Function = text },
		"id":        func(l *line, text string) { l.ID = (*id)(&text) },
		"state":     func(l *line, text string) { l.State = text },
		"type":      func(l *line, text string) { l.Type = text },
		"value":     func(l *line, text string) { l.Value = appendText(nil, text) },
		"key":       setKey,
		"keyType":   func(l *line, text string) { l.KeyType = text },
		"entryType": func(l *line, text string) { l.EntryType = text },
	} {
		switch column, is := s.Lookup(name); {
		case !is && needed[name]:
			return unfit{fmt.Errorf("there is no column %s: a file needs function, id, state, type, and bytes or value", name)}
		case is && isText(column.Node.Type()):
			r.set[column.ColumnIndex] = func(l *line, v *parquet.Value) error { field(l, textIn(v)); return nil }
		case is && (name != "key" || hasEntries): // a file of states may have a column key of its own
			return wrongType(name, column, "text")
		}
	}
	return nil
}

// setKey leaves a key that is not UTF-8 without quotes, because quoting would change it into a key that is not refused.
func setKey(l *line, text string) {
	l.Key = []byte(text)
	if utf8.ValidString(text) {
		l.Key = appendText(nil, text)
	}
}

func wrongType(name string, column parquet.LeafColumn, want string) error {
	return unfit{fmt.Errorf("column %s has the type %s: it has to be %s", name, column.Node.Type(), want)}
}

// isText tells types whose values are texts, or numbers and truth values, which become some.
func isText(t parquet.Type) bool {
	if t.LogicalType() == nil {
		return t.Kind() != parquet.FixedLenByteArray && t.Kind() != parquet.Int96
	}
	switch t.LogicalType().Value.(type) {
	case *format.StringType, *format.EnumType, *format.JsonType, *format.IntType:
		return true
	}
	return false
}

func textIn(v *parquet.Value) string {
	if v.Kind() == parquet.ByteArray {
		return string(v.ByteArray())
	}
	return v.String()
}

// next is the next value, io.EOF behind the last one.
func (r *parquetReader) next() (v *Value, err error) {
	for len(r.pending) == 0 {
		if r.rows == nil && len(r.groups) == 0 {
			return nil, io.EOF
		}
		if err := r.fetch(); err != nil {
			return nil, err
		}
	}
	row := r.pending[0]
	r.pending = r.pending[1:]
	r.number++
	var l line
	for i := range row {
		c := &row[i]
		set := r.set[c.Column()]
		if set == nil || c.IsNull() {
			continue
		}
		if err := set(&l, c); err != nil {
			return nil, fmt.Errorf("row %d: %w", r.number, err)
		}
	}
	if v, err = l.value(); err != nil {
		return nil, fmt.Errorf("row %d: %w", r.number, err)
	}
	return v, nil
}

// fetch reads the next rows.
func (r *parquetReader) fetch() (err error) {
	defer damaged(&err)
	if r.rows == nil {
		r.rows, r.left, r.groups = r.groups[0].Rows(), r.groups[0].NumRows(), r.groups[1:]
	}
	n, err := r.rows.ReadRows(r.batch)
	r.pending, r.left = r.batch[:n], r.left-int64(n)
	if r.left == 0 && (err == nil || errors.Is(err, io.EOF)) {
		err, r.rows = r.rows.Close(), nil
	}
	return err
}

// unfit is an error about a file that is whole.
type unfit struct{ error }

// Unwrap gives the error as it came.
func (u unfit) Unwrap() error { return u.error }

// damaged explains an error of the library, which panics about some damages.
func damaged(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("%v", r)
	}
	if *err == nil || errors.As(*err, &unfit{}) {
		return
	}
	if errors.Is(*err, io.EOF) { // which would be the end of the file
		*err = io.ErrUnexpectedEOF
	}
	*err = fmt.Errorf("the Parquet file is damaged or was cut off, write it again: %w", *err)
}
