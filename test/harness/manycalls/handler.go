// Package manycalls lets any function server of a test take many calls in one request.
package manycalls

import (
	"bytes"
	"encoding/binary"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
)

// Type is the content type of a request with many calls, as docs/internals/many-calls.md has it.
const Type = "application/x-statefun-calls"

// Handler gives each call of a request to a handler of plain calls, all at once. If one of them ends its connection, that of the request
// ends, behind the answers of the others.
func Handler(plain http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Statefun-Calls", "1")
		if r.Header.Get("Content-Type") != Type {
			plain.ServeHTTP(w, r)
			return
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return // the worker gave up
		}
		rest, ok := bytes.CutPrefix(body, []byte("\x00SF\x01"))
		if !ok {
			http.Error(w, "the request does not begin as one of many calls", http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", Type)
		answers := make(chan []byte)
		var calls sync.WaitGroup
		for len(rest) > 0 {
			number, length := rest[:4], binary.BigEndian.Uint32(rest[4:])
			message := rest[8 : 8+length]
			rest = rest[8+length:]
			calls.Go(func() { answers <- answer(plain, r, number, message) })
		}
		go func() {
			calls.Wait()
			close(answers)
		}()
		ended := false
		for a := range answers {
			ended = ended || a == nil
			if a != nil {
				_, _ = w.Write(a) // the worker may have given up
				_ = http.NewResponseController(w).Flush()
			}
		}
		if ended {
			panic(http.ErrAbortHandler)
		}
	})
}

// answer makes a plain call of one of many. Nothing comes of it if the handler ended its connection.
func answer(plain http.Handler, r *http.Request, number, message []byte) (frame []byte) {
	defer func() {
		if recover() != nil { // whatever the panic: net/http ends the connection of a plain call too
			frame = nil
		}
	}()
	one := r.Clone(r.Context())
	one.Body, one.ContentLength = io.NopCloser(bytes.NewReader(message)), int64(len(message))
	one.Header.Set("Content-Type", "application/octet-stream")
	w := httptest.NewRecorder()
	plain.ServeHTTP(w, one)
	frame = append(frame, number...)
	frame = binary.BigEndian.AppendUint32(frame, uint32(w.Code))
	frame = binary.BigEndian.AppendUint32(frame, uint32(w.Body.Len()))
	return append(frame, w.Body.Bytes()...)
}
