package statefile

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	// fileVersion is that of a file without entries of maps, which all releases can read.
	fileVersion = 1
	// entriesVersion is that of a file with entries. A newer one is refused.
	entriesVersion = 2
	// LongestLine is how far the end of a line is looked for: a file with a longer one is none of these.
	LongestLine = 512 << 20
	// readAhead is the buffer for reading and writing.
	readAhead = 1 << 20
)

// Header is the first line of a file.
type Header struct {
	Version     int       `json:"version"`
	Application string    `json:"application"`
	Changelog   string    `json:"changelog"`
	Time        time.Time `json:"time"`
	// Offsets are where each partition of the changelog stood: the file has what was written before.
	Offsets []int64 `json:"offsets"`
}

func (h *Header) check() error {
	if h.Version > entriesVersion {
		return fmt.Errorf("the file has version %d, this program knows up to %d: use a newer one", h.Version, entriesVersion)
	}
	return nil
}

// writer writes a file of values. It keeps nothing of what it gets.
type writer interface {
	begin(*Header) error
	put(*Value) error
	end() error
}

// lineWriter writes lines.
type lineWriter struct {
	out    *bufio.Writer
	buffer []byte
}

func newLineWriter(to io.Writer) *lineWriter {
	return &lineWriter{out: bufio.NewWriterSize(to, readAhead)}
}

func (w *lineWriter) begin(h *Header) error {
	return json.NewEncoder(w.out).Encode(struct {
		Export *Header `json:"export"`
	}{h})
}

func (w *lineWriter) put(v *Value) error {
	w.buffer = append(AppendLine(w.buffer[:0], v), '\n')
	_, err := w.out.Write(w.buffer)
	return err
}

func (w *lineWriter) end() error { return w.out.Flush() }

// lineReader reads a file of lines, and lets a parquetReader read the others.
type lineReader struct {
	from    io.Reader // read through in
	in      *bufio.Reader
	longest int // line that is kept in memory
	number  int // of the line read last
	buffer  []byte
}

// errLongLine is that of a line that no state needs. What follows it can be read.
var errLongLine = errors.New("the line is too long")

func newLineReader(from io.Reader) *lineReader {
	return &lineReader{from: from, in: bufio.NewReaderSize(from, readAhead), longest: LongestLine}
}

// next is the next value, io.EOF behind the last one.
func (r *lineReader) next() (*Value, error) {
	for {
		text, err := r.line()
		if err != nil {
			return nil, err
		}
		if len(text) == 0 {
			continue
		}
		var l line
		if !l.parse(text) {
			l = line{}
			if err := json.Unmarshal(text, &l); err != nil {
				return nil, r.fault(cause(text, err))
			}
		}
		if l.Export != nil && l.Function == "" {
			if err := l.Export.check(); err != nil {
				return nil, r.fault(err)
			}
			continue
		}
		v, err := l.value()
		if err != nil {
			return nil, r.fault(err)
		}
		return v, nil
	}
}

// cause says what a line is that is no object of JSON; an object with a fault in it has the error as it came.
func cause(text []byte, err error) error {
	switch {
	case text[0] == '[':
		return errors.New("it is a JSON array, but each value has to be an object on a line of its own, as jq -c '.[]' writes them")
	case text[0] != '{':
		return fmt.Errorf("it begins with %.12q, but a file has an object of JSON on each line, or is a Parquet file", text)
	case len(text) == 1:
		return errors.New("the object continues in the next line, but each value has to be on one line, as jq -c . writes them")
	case bytes.IndexByte(text, '\r') > 0:
		return errors.New("it has the line ends of old Macs (CR): save the file with those of Unix or Windows")
	}
	return err
}

// parsed is a value, or why there is none.
type parsed struct {
	value *Value
	line  int // 0: the file has none
	err   error
}

// atOnce is how many values are handed on together, and bytesAtOnce ends them earlier. bytesAhead bounds what waits, if each has a value of
// the largest size.
const (
	atOnce      = 1000
	bytesAtOnce = 1 << 20
	bytesAhead  = 256 << 20
)

// ahead reads all values beside whoever takes them, until there is an error or ctx is done. The end is io.EOF.
func (r *lineReader) ahead(ctx context.Context) <-chan []parsed {
	all := make(chan []parsed, min(16, bytesAhead/(r.longest/lineFactor))) // so that it goes on while a transaction ends
	go func() {
		defer close(all)
		next := r.next
		head, _ := r.in.Peek(len(ParquetMagic))                                                          // a shorter file is no Parquet file
		if len(head) > 1 && (head[0] == 0xff && head[1] == 0xfe || head[0] == 0xfe && head[1] == 0xff) { // PowerShell writes UTF-16 behind >
			r.in = bufio.NewReaderSize(transform.NewReader(r.in, unicode.BOMOverride(encoding.Nop.NewDecoder())), readAhead)
		}
		if string(head) == ParquetMagic {
			p := &parquetReader{}
			defer p.close()
			next = p.next
			if err := p.open(r.from, r.in); err != nil {
				next = func() (*Value, error) { return nil, err }
			}
		}
		for ended := false; !ended; {
			batch, size := make([]parsed, 0, atOnce), 0
			for len(batch) < atOnce && size < bytesAtOnce && !ended {
				v, err := next()
				batch = append(batch, parsed{v, r.number, err})
				if ended = err != nil && !errors.Is(err, errLongLine); err == nil {
					size += len(v.Bytes)
				}
			}
			select {
			case all <- batch:
			case <-ctx.Done():
				return
			}
		}
	}()
	return all
}

func (r *lineReader) fault(err error) error {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("line %d, byte %d: %w", r.number, syntax.Offset, err)
	}
	return fmt.Errorf("line %d: %w", r.number, err)
}

// line reads a line without its end, and without the byte order mark that some programs write. It is valid until the next one.
func (r *lineReader) line() ([]byte, error) {
	r.buffer = r.buffer[:0]
	r.number++
	for size := 0; ; {
		part, err := r.in.ReadSlice('\n')
		size += len(part)
		if size <= r.longest {
			r.buffer = append(r.buffer, part...)
		}
		switch {
		case size > LongestLine:
			return nil, r.fault(fmt.Errorf("it is longer than %d MiB: is this a file of state export?", LongestLine>>20))
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case err != nil && (!errors.Is(err, io.EOF) || size == 0):
			return nil, err
		case size > r.longest:
			return nil, errLongLine
		}
		text := r.buffer
		if r.number == 1 {
			text = bytes.TrimPrefix(text, []byte("\ufeff"))
		}
		return bytes.TrimSpace(text), nil
	}
}
