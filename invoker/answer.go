package invoker

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
)

// headBytes bounds the status line and headers of an answer, with the interim answers before it, and the
// trailers behind it.
const headBytes = 64 << 10

// An encoding is the content-encoding of an answer.
type encoding uint8

const (
	plain encoding = iota
	gzipped
	deflated
	unknownEncoding
)

// An answer reads one HTTP/1.1 answer. It is reset by readHead and used again for the next one.
type answer struct {
	status      int
	old         bool // HTTP/1.0
	keepAlive   bool
	contentType []byte // several headers joined by commas
	location    []byte
	retryAfter  []byte
	wiring      []byte
	encoding    encoding
	length      int64 // as the header says; -1: not said
	chunked     bool
	closes      bool // the server says that it closes the connection
	bundles     bool // the server says that it takes bundles
	streams     bool // the server says that it streams the attempts of steps

	body   body
	budget int    // bytes that the head may still take
	value  []byte // of the header that is being read
}

// readHead reads up to the first byte of the body. Interim answers (1xx) are skipped.
func (a *answer) readHead(r *bufio.Reader) error {
	a.budget, a.body.doubtful = headBytes, false
	for {
		if err := a.readStatus(r); err != nil {
			return err
		}
		if err := a.readHeaders(r); err != nil {
			return err
		}
		if a.status/100 != 1 {
			return a.beginBody(r)
		}
		if a.status == 101 {
			return fmt.Errorf("%w: the server switches protocols, which nobody asked for", errMalformed)
		}
	}
}

// readStatus reads the line HTTP/1.x NNN reason. A minor version above 1 is read as 1 (RFC 9110, section 2.5).
func (a *answer) readStatus(r *bufio.Reader) error {
	line, _, err := readLine(r, &a.budget)
	if err != nil {
		return cmp.Or(foreign(line), err)
	}
	*a = answer{
		contentType: a.contentType[:0], location: a.location[:0], retryAfter: a.retryAfter[:0], wiring: a.wiring[:0], value: a.value[:0],
		length: -1, budget: a.budget, body: a.body,
	}
	const form = "HTTP/1.x NNN"
	if len(line) < len(form) || string(line[:7]) != "HTTP/1." || line[7] < '0' || line[7] > '9' || line[8] != ' ' || (len(line) > len(form) && line[12] != ' ') {
		if other := foreign(line); other != nil {
			return other
		}
		return fmt.Errorf("%w: status line %.60q is not HTTP/1.1", errMalformed, line)
	}
	status, ok := parseDecimal(line[9:12])
	if !ok || status < 100 {
		return fmt.Errorf("%w: status line %.60q has no status", errMalformed, line)
	}
	a.status = int(status)
	a.old = line[7] == '0'
	a.keepAlive = !a.old
	return nil
}

// readHeaders reads up to the empty line behind the last header. A line that begins with a blank continues the header
// before it: its line end counts as a blank (RFC 9112, section 5.2).
func (a *answer) readHeaders(r *bufio.Reader) error {
	var set func(*answer, []byte) error // takes the value being read; nil: nobody needs it
	for first := true; ; first = false {
		line, whole, err := readLine(r, &a.budget)
		if err != nil {
			return noEOF(err)
		}
		if !first && len(line) > 0 && isBlank(line[0]) {
			a.body.doubtful = a.body.doubtful || set != nil
		} else {
			if err := a.endHeader(set); err != nil {
				return err
			}
			if len(line) == 0 {
				return nil
			}
			if set, line, err = a.beginHeader(line); err != nil {
				return err
			}
		}
		if err := a.readValue(r, line, whole, set != nil); err != nil {
			return err
		}
	}
}

// endHeader gives the value that was read to whoever takes it.
func (a *answer) endHeader(set func(*answer, []byte) error) error {
	if set == nil {
		return nil
	}
	return set(a, trim(a.value))
}

// beginHeader splits the first line of a header into who takes its value and the beginning of that.
func (a *answer) beginHeader(line []byte) (set func(*answer, []byte) error, value []byte, err error) {
	name, value, ok := bytes.Cut(line, []byte{':'})
	if bare := bytes.TrimRight(name, " \t"); len(bare) < len(name) {
		// Proxies remove blanks before the colon (RFC 9112, section 5.1), so that is what the server means.
		name, a.body.doubtful = bare, true
	}
	if !ok || len(name) == 0 || bytes.ContainsAny(name, " \t") {
		return nil, nil, fmt.Errorf("%w: header line %.60q", errMalformed, line)
	}
	a.value = a.value[:0]
	return a.setter(name), value, nil
}

// readValue reads a line of a header to its end, and keeps it if it is needed.
func (a *answer) readValue(r *bufio.Reader, line []byte, whole, needed bool) (err error) {
	for {
		if i := bytes.IndexByte(line, '\r'); i >= 0 && (whole || i < len(line)-1) {
			a.body.doubtful = true // some take a carriage return alone for the end of a line
		}
		if needed {
			a.value = append(a.value, line...)
		}
		if whole {
			return nil
		}
		if line, whole, err = readLine(r, &a.budget); err != nil {
			return noEOF(err)
		}
	}
}

// setter returns what takes the value of a header, nil for those that do not matter.
func (a *answer) setter(name []byte) func(*answer, []byte) error {
	switch {
	case equalFold(name, "content-length"):
		return (*answer).setLength
	case equalFold(name, "content-type"):
		return (*answer).setContentType
	case equalFold(name, "connection"):
		return (*answer).setConnection
	case equalFold(name, "transfer-encoding"):
		return (*answer).setTransferEncoding
	case equalFold(name, "content-encoding"):
		return (*answer).setEncoding
	case equalFold(name, "location"):
		return (*answer).setLocation
	case equalFold(name, "retry-after"):
		return (*answer).setRetryAfter
	case equalFold(name, "statefun-calls"):
		return (*answer).setBundles
	case equalFold(name, "statefun-attempt"):
		return (*answer).setStreams
	case equalFold(name, "statefun-wiring"):
		return (*answer).setWiring
	default:
		return nil
	}
}

// setLength takes a length, also one that a proxy joined from several equal ones (RFC 9112, section 6.3).
func (a *answer) setLength(value []byte) error {
	for item := range bytes.SplitSeq(value, []byte{','}) {
		item = trim(item)
		n, ok := parseDecimal(item)
		if !ok || (a.length >= 0 && a.length != n) {
			return fmt.Errorf("%w: content-length %.60q", errMalformed, value)
		}
		a.length = n
		a.body.doubtful = a.body.doubtful || len(item) < len(value) || (len(item) > 1 && item[0] == '0')
	}
	return nil
}

func (a *answer) setContentType(value []byte) error {
	if len(a.contentType) > 0 {
		a.contentType = append(a.contentType, ',')
	}
	a.contentType = append(a.contentType, value...)
	return nil
}

// setConnection reads whether the connection stays open. Close has the last word (RFC 9112, section 9.3).
func (a *answer) setConnection(value []byte) error {
	for item := range bytes.SplitSeq(value, []byte{','}) {
		switch item = trim(item); {
		case equalFold(item, "close"):
			a.closes = true
		case equalFold(item, "keep-alive"):
			a.keepAlive = true
		}
	}
	return nil
}

// setTransferEncoding takes chunks alone. A server that repeats what its framework has said has still made chunks once.
// Identity is what HTTP/1.1 called no encoding at first.
func (a *answer) setTransferEncoding(value []byte) error {
	for item := range bytes.SplitSeq(value, []byte{','}) {
		switch item = trim(item); {
		case equalFold(item, "chunked"):
			a.body.doubtful = a.body.doubtful || a.chunked
			a.chunked = true
		case equalFold(item, "identity") && !a.chunked:
			a.body.doubtful = true
		default:
			return fmt.Errorf("%w: transfer-encoding %.60q", errMalformed, value)
		}
	}
	return nil
}

func (a *answer) setEncoding(value []byte) error {
	was := a.encoding
	switch {
	case equalFold(value, "identity"), len(value) == 0:
		return nil
	case equalFold(value, "gzip"), equalFold(value, "x-gzip"):
		a.encoding = gzipped
	case equalFold(value, "deflate"):
		a.encoding = deflated
	default:
		a.encoding = unknownEncoding
	}
	if was != plain {
		a.encoding = unknownEncoding
	}
	return nil
}

func (a *answer) setLocation(value []byte) error {
	a.location = append(a.location[:0], value...)
	return nil
}

func (a *answer) setRetryAfter(value []byte) error {
	a.retryAfter = append(a.retryAfter[:0], value...)
	return nil
}

func (a *answer) setWiring(value []byte) error {
	a.wiring = append(a.wiring[:0], value...)
	return nil
}

func (a *answer) setStreams(value []byte) error {
	a.streams = string(value) == "1"
	return nil
}

// setBundles takes the version that this program knows.
func (a *answer) setBundles(value []byte) error {
	a.bundles = string(value) == "1"
	return nil
}

// beginBody decides how the end of the body will be known.
func (a *answer) beginBody(r *bufio.Reader) error {
	a.body = body{r: r, budget: headBytes, doubtful: a.body.doubtful}
	b := &a.body
	switch {
	case a.status == 204 || a.status == 304:
		b.ended = true
		// Some servers send the empty body that they announce.
		b.doubtful = b.doubtful || a.chunked || a.length > 0
	case a.chunked:
		b.chunked = true
		// Both lengths, or chunks that HTTP/1.0 does not know: whoever stands between may believe the other.
		b.doubtful = b.doubtful || a.length >= 0 || a.old
	case a.length >= 0:
		b.left = a.length
		b.ended = a.length == 0
	default:
		b.toClose = true
		a.closes = true
	}
	return nil
}

// reusable says whether the connection stands at the beginning of another answer.
func (a *answer) reusable() bool {
	return a.keepAlive && !a.closes && a.body.ended && !a.body.doubtful && a.body.r.Buffered() == 0
}

// readLine reads up to a line feed and returns the line without its end. whole is false when the line is
// longer than the reader's buffer; then it is the beginning of the line. An io.EOF means that not one byte came. With any error it is
// what came of the line.
func readLine(r *bufio.Reader, budget *int) (line []byte, whole bool, err error) {
	line, err = r.ReadSlice('\n')
	*budget -= len(line)
	if *budget < 0 {
		return nil, false, fmt.Errorf("%w: the headers are longer than %d bytes", errMalformed, headBytes)
	}
	switch {
	case errors.Is(err, bufio.ErrBufferFull):
		return line, false, nil
	case errors.Is(err, io.EOF) && len(line) > 0:
		return line, false, io.ErrUnexpectedEOF
	case err != nil:
		return line, false, err
	}
	line = line[:len(line)-1]
	if n := len(line); n > 0 && line[n-1] == '\r' {
		line = line[:n-1]
	}
	return line, true, nil
}

// endsBare says whether a whole line from readLine ended in a line feed alone.
func endsBare(line []byte) bool { return line[:len(line)+1][len(line)] == '\n' }

// skipLine skips the rest of a line that readLine did not return whole.
func skipLine(r *bufio.Reader, whole bool, budget *int) (err error) {
	for !whole && err == nil {
		_, whole, err = readLine(r, budget)
	}
	return noEOF(err)
}

// noEOF turns an end of file in the middle of something into the error for that.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func isBlank(c byte) bool { return c == ' ' || c == '\t' }

// trim cuts blanks off a value. A carriage return that ends no line counts as one (RFC 9112, section 2.2).
func trim(value []byte) []byte { return bytes.Trim(value, " \t\r") }

// parseDecimal reads a number of digits alone, which is stricter than strconv.
func parseDecimal(b []byte) (int64, bool) {
	if len(b) == 0 || len(b) > 18 {
		return 0, false
	}
	var n int64
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	return n, true
}

// equalFold compares b with a lower-case ASCII text and allocates nothing.
func equalFold(b []byte, lower string) bool {
	if len(b) != len(lower) {
		return false
	}
	for i, c := range b {
		if c >= 'A' && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != lower[i] {
			return false
		}
	}
	return true
}
