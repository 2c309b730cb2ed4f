package httpin

import (
	"compress/gzip"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/capacity"
)

const (
	// firstBuffer is the memory that a body gets before anything of it has come. It doubles whenever it is full.
	firstBuffer = 4 << 10
	// bodyCopies is how often a request has its body in memory: as it came, as a value, and in its message.
	bodyCopies = 3
	// decoderBytes is the memory of a decoder.
	decoderBytes = 64 << 10
)

var (
	errNoRoom   = errors.New("the memory for clients is used up")
	errTooLarge = errors.New("the body is too large")
)

// readBody reads the body of a request into the exchange, and undoes its compression.
func (s *server) readBody(w http.ResponseWriter, r *http.Request, e *exchange) *reply {
	coding, err := codingOf(r.Header)
	if err != nil {
		refusal := fault(outcomeInvalid, http.StatusUnsupportedMediaType, err.Error())
		refusal.header.Set("Accept-Encoding", "gzip, deflate")
		return refusal
	}
	body, err := s.decode(w, r, coding) // see limitBody
	var over *http.MaxBytesError
	switch {
	case errors.Is(err, errNoRoom):
		return noRoom()
	case errors.Is(err, errTooLarge), errors.As(err, &over):
		return fault(outcomeTooLarge, http.StatusRequestEntityTooLarge,
			fmt.Sprintf("the body has more than %d bytes, which is maxBody of the HTTP ingress", s.MaxBodyBytes))
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fault(outcomeInvalid, http.StatusBadRequest, fmt.Sprintf("the body did not arrive within %s", bodyTimeout))
	case err != nil && coding != "":
		return fault(outcomeInvalid, http.StatusBadRequest, fmt.Sprintf("the body is not complete and valid %s, as its Content-Encoding says", coding))
	case err != nil: // its text may have the worker's address
		return fault(outcomeInvalid, http.StatusBadRequest, "the body breaks off, or its chunks are malformed")
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // else the connection would break while the client waits for its answer
	if coding != "" {                                              // the function, and another worker, get the body as it is now
		r.Header.Del("Content-Encoding")
		r.Header.Del("Content-Length")
	}
	// The message counts for the read budget from when the loop takes it. Until then it takes nothing from the topics.
	if budget := s.service.app.Load().Budget; budget.Used()+int64(len(body)) > budget.Limit() {
		return againOrElsewhere(outcomeMemory, "the worker's read budget is used up by messages that wait")
	}
	e.body = body
	return nil
}

// codingOf is the compression of a body; empty: it has none. Words that name no compression do not count: clients put a charset there.
func codingOf(h http.Header) (coding string, err error) {
	for _, value := range h.Values("Content-Encoding") {
		for word := range strings.SplitSeq(strings.ToLower(value), ",") {
			word = strings.TrimPrefix(strings.TrimSpace(word), "x-")
			switch {
			case slices.Contains([]string{"br", "zstd", "compress", "snappy", "lz4", "bzip2"}, word):
				return "", fmt.Errorf("the Content-Encoding %s is not supported: send gzip, deflate or none", word)
			case word != "gzip" && word != "deflate":
			case coding != "":
				return "", errors.New("the Content-Encoding names several compressions: compress the body once")
			default:
				coding = word
			}
		}
	}
	return coding, nil
}

// decode reads a body, which has to fit maxBody both as it is sent and as it is decoded.
func (s *server) decode(w http.ResponseWriter, r *http.Request, coding string) (_ []byte, err error) {
	held := capacity.Of(r)
	var body io.Reader = http.MaxBytesReader(w, r.Body, s.MaxBodyBytes)
	switch {
	case r.ContentLength > s.MaxBodyBytes:
		return nil, errTooLarge
	case r.ContentLength == 0:
		return nil, nil
	case coding == "" && r.ContentLength > 0:
		return readAll(body, r.ContentLength, held)
	case coding == "":
	case !held.Grow(decoderBytes):
		return nil, errNoRoom
	case coding == "gzip":
		body, err = gzip.NewReader(body)
	default:
		body, err = zlib.NewReader(body)
	}
	if err != nil {
		return nil, err
	}
	return readAll(body, s.MaxBodyBytes, held)
}

// readAll reads up to so many bytes. It takes memory as they come, whatever the client has announced.
func readAll(from io.Reader, most int64, held *capacity.Request) (body []byte, err error) {
	for err == nil {
		if size := int64(len(body)); len(body) == cap(body) {
			more := min(max(size, firstBuffer), most-size) + 1 // the last byte tells whether there are too many
			if !held.Grow(bodyCopies * more) {
				return nil, errNoRoom
			}
			body = append(make([]byte, 0, size+more), body...)
		}
		var n int
		n, err = from.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		if int64(len(body)) > most {
			return nil, errTooLarge
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	return body, nil
}

// holdMore takes memory for something else that the request keeps while it waits, and returns the answer if there is none.
func (e *exchange) holdMore(bytes int) *reply {
	if bytes > 0 && !capacity.Of(e.http).Grow(int64(bytes)) {
		return noRoom()
	}
	return nil
}

// noRoom is the answer when clients hold all that they may.
func noRoom() *reply {
	return unavailable(outcomeCapacity, notAccepted, "the worker's connections or its memory for clients are used up", "; "+tryElsewhere)
}
