package rehearsal

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// longestLine bounds a line. It has room for the largest answer that a worker takes, and as much of states, in base64.
const longestLine = 128 << 20

// A Reader reads a file of saved calls.
type Reader struct {
	lines   *bufio.Scanner
	longest int
	number  int // of the line read last
}

// NewReader reads UTF-8, or UTF-16 with a byte order mark, as PowerShell writes it.
func NewReader(from io.Reader) *Reader { return newReader(from, longestLine) }

func newReader(from io.Reader, longest int) *Reader {
	lines := bufio.NewScanner(transform.NewReader(from, unicode.BOMOverride(encoding.Nop.NewDecoder())))
	lines.Buffer(nil, longest)
	return &Reader{lines: lines, longest: longest}
}

// Next returns the next call, which is the caller's, and io.EOF after the last one. Other errors name their line.
func (r *Reader) Next() (*recording.Call, error) {
	for {
		text, err := r.line()
		if err != nil {
			return nil, err
		}
		if len(text) == 0 {
			continue
		}
		c, err := parseLine(text)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", r.number, err)
		}
		return c, nil
	}
}

// Line is the number of the line that Next has read last.
func (r *Reader) Line() int { return r.number }

// line is valid until the next one is read.
func (r *Reader) line() ([]byte, error) {
	r.number++
	if r.lines.Scan() {
		return bytes.TrimSpace(r.lines.Bytes()), nil
	}
	switch err := r.lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return nil, fmt.Errorf("line %d: it is longer than %d bytes: is this a file of calls --save?", r.number, r.longest)
	case err != nil:
		return nil, fmt.Errorf("line %d: %w", r.number, err)
	}
	return nil, io.EOF
}

func parseLine(text []byte) (*recording.Call, error) {
	switch {
	case text[0] == '[':
		return nil, errors.New("it is a JSON array, but each call has to be an object on a line of its own, as jq -c '.[]' writes them")
	case text[0] != '{':
		return nil, fmt.Errorf("it begins with %.12q, but a file of calls has an object of JSON on each line", text)
	case len(text) == 1:
		return nil, errors.New("the object continues in the next line, but each call has to be on one line, as jq -c . writes them")
	case !utf8.Valid(text): // package json would replace those bytes
		return nil, errors.New("it is not in UTF-8: save the file with that encoding")
	}
	var saved savedCall
	var syntax *json.SyntaxError
	var mistyped *json.UnmarshalTypeError
	switch err := json.Unmarshal(text, &saved); {
	case errors.As(err, &syntax):
		return nil, fmt.Errorf("byte %d: %w", syntax.Offset, err)
	case errors.As(err, &mistyped):
		return nil, fmt.Errorf("byte %d: this key cannot have a JSON %s", mistyped.Offset, mistyped.Value)
	case err != nil:
		return nil, err
	}
	c, err := saved.call()
	if err = cmp.Or(err, misspelt(text)); err != nil {
		return nil, err
	}
	return c, nil
}

// listKeys may be left out of a line, so a typing error in one would be blamed on the function.
var listKeys = []string{"states", "writes", "messages", "delayed", "records"}

// misspelt finds a key that is nearly one of those, in a line that lacks it. Other keys are the user's own.
func misspelt(line []byte) error {
	var keys map[string]json.RawMessage
	_ = json.Unmarshal(line, &keys) // it has been read as an object
	for key := range keys {
		if slices.Contains(ownKeys, strings.ToLower(key)) {
			continue
		}
		if near := module.Nearest(key, listKeys); near != "" && keys[near] == nil {
			return fmt.Errorf("there is no key %.40q: did you mean %q?", key, near)
		}
	}
	return nil
}

// An Update copies a file of calls, and replaces some of them. Other lines stay as they are, and a line that is replaced keeps its states, its
// inputs, and the keys that the user has added to it.
type Update struct {
	from *Reader
	to   *bufio.Writer
}

// NewUpdate reads the file by itself, beside the Reader that the calls come from.
func NewUpdate(from io.Reader, to io.Writer) *Update {
	return &Update{NewReader(from), bufio.NewWriter(to)}
}

// ownKeys are those of savedCall.
var ownKeys = strings.Fields("function id time took protocol outcome note masked omitted partial states inputs writes messages delayed records")

// Replace puts a call in the place of a line. Lines have to come in their order.
func (u *Update) Replace(line int, c *recording.Call) error {
	text, err := u.copyUpTo(line)
	var keys map[string]json.RawMessage
	if err == nil {
		err = json.Unmarshal(text, &keys)
	}
	if err != nil {
		return fmt.Errorf("replace line %d: %w", line, err)
	}
	o, added := headOf(c), []string{}
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(keys))) { // states, then inputs
		switch name := strings.ToLower(key); {
		case name == "states" || name == "inputs":
			o = o.raw(key, keys[key])
		case !slices.Contains(ownKeys, name):
			added = append(added, key)
		}
	}
	o = o.answer(&c.Answer)
	for _, key := range slices.Backward(added) {
		o = o.raw(key, keys[key])
	}
	_, err = u.to.Write(append(o.end(), '\n'))
	return err
}

// End copies the rest.
func (u *Update) End() error {
	if _, err := u.copyUpTo(math.MaxInt); !errors.Is(err, io.EOF) {
		return err
	}
	return u.to.Flush()
}

// copyUpTo copies what is before a line, and gives that line.
func (u *Update) copyUpTo(line int) ([]byte, error) {
	for {
		text, err := u.from.line()
		if err != nil || u.from.number == line {
			return text, err
		}
		if _, err := fmt.Fprintf(u.to, "%s\n", text); err != nil {
			return nil, err
		}
	}
}
