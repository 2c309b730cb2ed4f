package console_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// connection is one whose other end sends nothing more until the deadline that is set.
type connection struct {
	*httptest.ResponseRecorder
	deadline time.Time
}

func (c *connection) SetReadDeadline(at time.Time) error {
	c.deadline = at
	return nil
}

func (c *connection) Read([]byte) (int, error) {
	if c.deadline.IsZero() {
		return 0, errors.New("it waits for ever")
	}
	return 0, os.ErrDeadlineExceeded
}

// Everybody who reaches the address may send the form for the log-in. It takes neither much memory nor a connection for long.
func TestALogInIsSmallAndQuick(t *testing.T) { synctest.Test(t, testALogInIsSmallAndQuick) }

func testALogInIsSmallAndQuick(t *testing.T) {
	pages := serve(t, controltest.New(1).Join("a", 0), access.Config{})
	large := url.Values{"token": {strings.Repeat("x", 1<<20)}}.Encode()
	slow := &connection{ResponseRecorder: httptest.NewRecorder()}
	for _, tt := range []struct {
		body   io.Reader
		status int
		reason string
	}{{strings.NewReader(large), http.StatusRequestEntityTooLarge, "may have"}, {slow, http.StatusBadRequest, "timeout"}} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/login", tt.body)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		slow.ResponseRecorder = httptest.NewRecorder()
		pages.ServeHTTP(slow, r)
		if slow.Code != tt.status || !strings.Contains(slow.Body.String(), tt.reason) || !slow.deadline.IsZero() {
			t.Errorf("%d %s, deadline %v", slow.Code, slow.Body, slow.deadline)
		}
	}
}
