package adminapi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
)

const (
	// maxBody bounds the body of a request. In it a value is in base64, so the value may have three quarters of it.
	maxBody = 4 << 20
	// maxImportBody replaces maxBody for an import, which takes the 16 MiB that a call may write to a state.
	maxImportBody = 24 << 20

	// maxElements bounds the lists, objects and fields in a body, of which 2,000 states with everything that they may have are the most.
	// Each takes hundreds of bytes when it is read, and more when something is wrong with it.
	maxElements = 20_000

	// bodyTimeout is how long a body may take to arrive.
	bodyTimeout = 10 * time.Second
)

// readBody reads the whole body first, so that a slow sender is known before anything is done, and the request can be forwarded.
func readBody(w http.ResponseWriter, r *http.Request, role access.Role) huma.StatusError {
	most := int64(maxBody)
	if r.URL.Path == Prefix+importPath && role >= access.Operate {
		most = maxImportBody
	}
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(bodyTimeout)) // a connection without deadlines is one of a test
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, most))
	_ = control.SetReadDeadline(time.Time{})
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &tooLarge):
		return huma.NewError(http.StatusRequestEntityTooLarge, fmt.Sprintf("the body has more than %d bytes; a value in it may have %d", most, most/4*3))
	case err != nil:
		return huma.Error400BadRequest(fmt.Sprintf("the body did not arrive within %s: %v", bodyTimeout, err))
	}
	if crowded(body) {
		return huma.Error422UnprocessableEntity("the body has too many values: a request may have 2,000 states, or 1,000 addresses or dead letters")
	}
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return nil
}

// crowded reports whether a text in JSON has more than maxElements. It looks at nothing but commas and brackets, so it is done before the
// text is read.
func crowded(text []byte) bool {
	elements, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case !quoted && (c == ',' || c == '[' || c == '{'):
			elements++
		}
	}
	return elements > maxElements
}
