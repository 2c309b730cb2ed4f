package adminapi_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// stream is what a client has of the events.
type stream struct {
	t      *testing.T
	reader *adminapi.EventReader
	id     string // of the last message
	leave  func()
}

// watch opens a stream and reads what comes before the first event that is new.
func watch(t *testing.T, url string, header ...string) (s *stream, past []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	answer, err := client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	if answer.StatusCode != http.StatusOK || answer.Header.Get("Content-Type") != "text/event-stream" {
		t.Fatalf("%s %v", answer.Status, answer.Header)
	}
	s = &stream{t: t, reader: adminapi.NewEventReader(answer.Body), leave: func() { cancel(); answer.Body.Close() }}
	t.Cleanup(s.leave)
	for {
		m, err := s.reader.Next()
		if err != nil {
			t.Fatal(err)
		}
		if s.id = m.ID; m.Event == nil {
			return s, past
		}
		past = append(past, told(m.Event))
	}
}

func told(e *control.Event) string { return e.Worker + " " + e.Text }

// next waits for an event.
func (s *stream) next() string {
	s.t.Helper()
	for {
		m, err := s.reader.Next()
		if err != nil {
			s.t.Fatal(err)
		}
		if m.Event != nil {
			s.id = m.ID
			return told(m.Event)
		}
	}
}

// happens lets something happen to a worker, each time at a time of its own.
func happens(w *controltest.Worker, endpoint string) {
	w.Log.Add(control.Event{Type: control.EventReturning, Endpoint: endpoint})
	time.Sleep(time.Millisecond)
}

func says(worker, endpoint string) string {
	return worker + " endpoint " + endpoint + " answers again and gets more and more calls"
}

func TestTheEventsOfAllWorkersAreOneStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(3)
		a, b := app.Join("a", 0), app.Join("b", 1)
		url := serve(t, a, adminapi.Config{}, access.Config{}) + "/events"
		serve(t, b, adminapi.Config{}, access.Config{})
		for _, w := range []*controltest.Worker{a, b, a, b} {
			happens(w, "old")
		}
		s, past := watch(t, url)
		if len(past) > 0 {
			t.Errorf("what was before is told: %q", past)
		}
		happens(b, "1")
		if got := s.next(); got != says("b", "1") {
			t.Error(got)
		}
		happens(a, "2")
		if got := s.next(); got != says("a", "2") {
			t.Error(got)
		}
		_, past = watch(t, url+"?follow=false&since=1999-01-01T00:00:00Z")
		if want := []string{says("a", "old"), says("b", "old"), says("a", "old"), says("b", "old"), says("b", "1"), says("a", "2")}; !slices.Equal(past, want) {
			t.Errorf("the past is %q, want %q", past, want)
		}

		c := app.Start("c", 2) // later
		serve(t, c, adminapi.Config{}, access.Config{})
		happens(c, "3")
		if got := s.next(); got != says("c", "3") {
			t.Error(got)
		}
		b.Leave()
		if got := s.next(); got != "b left the application: it was told to stop" {
			t.Error(got)
		}
		happens(a, "4")
		if got := s.next(); got != says("a", "4") {
			t.Error(got)
		}
	})
}

// A client that was away gets what it has missed of all workers, once.
func TestAStreamGoesOnWhereItsClientStopped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		a, b := app.Join("a", 0), app.Join("b", 1)
		url := serve(t, a, adminapi.Config{}, access.Config{}) + "/events"
		serve(t, b, adminapi.Config{}, access.Config{})
		happens(a, "old")
		s, _ := watch(t, url)
		begin := s.id
		happens(b, "1")
		s.next()
		middle := s.id
		s.leave()
		happens(a, "2")
		happens(b, "3")
		for id, want := range map[string][]string{
			begin:  {says("b", "1"), says("a", "2"), says("b", "3")},
			middle: {says("a", "2"), says("b", "3")},
		} {
			s, past := watch(t, url, "Last-Event-ID", id)
			if !slices.Equal(past, want) {
				t.Errorf("after %s: %q, want %q", id, past, want)
			}
			if _, rest := watch(t, url+"?follow=false", "Last-Event-ID", s.id); len(rest) > 0 {
				t.Errorf("after %s: %q once more", s.id, rest)
			}
		}
		if a := ask(t, "GET", url, "", "Last-Event-ID", "7"); a.status != http.StatusUnprocessableEntity || !strings.Contains(a.body, "Last-Event-ID") {
			t.Errorf("%d %s", a.status, a.body)
		}
	})
}

func TestAWorkerThatIsDownIsNamedAndHoldsUpNobody(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		a, b := app.Join("a", 0), app.Join("b", 1)
		url := serve(t, a, adminapi.Config{}, access.Config{}) + "/events"
		b.Advertise(nowhere())
		began := time.Now()
		s, past := watch(t, url)
		if len(past) != 1 || !strings.HasPrefix(past[0], "b cannot be followed, so its events are missing: ") {
			t.Errorf("%q", past)
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("it took %s", took)
		}
		happens(a, "1")
		if got := s.next(); got != says("a", "1") {
			t.Error(got)
		}
		happens(b, "2")
		serve(t, b, adminapi.Config{}, access.Config{})
		if got := s.next(); got != says("b", "2") {
			t.Errorf("after it has come back: %s", got)
		}
	})
}

// The end of the server must not wait for those who watch.
func TestStreamsEndWithTheWorkerOrTheServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		a := app.Join("a", 0)
		api, base := serveAPI(t, a, adminapi.Config{}, access.Config{})
		s, _ := watch(t, base+"/events")
		api.EndStreams()
		if m, err := s.reader.Next(); !errors.Is(err, io.EOF) {
			t.Errorf("%+v, %v", m, err)
		}

		b := controltest.New(1).Join("b", 0)
		url := serve(t, b, adminapi.Config{}, access.Config{}) + "/events"
		s, _ = watch(t, url)
		b.Log.End()
		if m, err := s.reader.Next(); !errors.Is(err, io.EOF) {
			t.Errorf("%+v, %v", m, err)
		}
		if a := ask(t, "GET", url, ""); a.status != http.StatusServiceUnavailable {
			t.Errorf("%d %s", a.status, a.body)
		}
	})
}

func TestStreamsAreFewAndLeavePlaceForOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		url := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		for range 16 {
			watch(t, url+"/events")
		}
		if a := ask(t, "GET", url+"/events", ""); a.status != http.StatusServiceUnavailable || a.header.Get("Retry-After") == "" {
			t.Errorf("one stream too many: %d %s", a.status, a.body)
		}
		if a := ask(t, "GET", url+"/functions", ""); a.status != http.StatusOK {
			t.Errorf("another read: %d %s", a.status, a.body)
		}
		if a := ask(t, "HEAD", url+"/functions", ""); a.status != http.StatusOK {
			t.Errorf("%d %s", a.status, a.body)
		}
	})
}

// deaf is a client that reads nothing.
type deaf struct {
	net.Conn
	header http.Header
}

func (d deaf) Header() http.Header { return d.header }
func (d deaf) WriteHeader(int)     {}
func (d deaf) Flush()              {}

// Nothing is kept for a client that does not read.
func TestAClientThatDoesNotReadIsLeftAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := controltest.New(1).Join("a", 0)
		guard, err := access.New(access.Config{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		api, err := adminapi.New(adminapi.Config{Worker: a, Access: guard})
		if err != nil {
			t.Fatal(err)
		}
		ours, theirs := net.Pipe()
		defer theirs.Close()
		defer ours.Close()
		r := httptest.NewRequest(http.MethodGet, "http://localhost"+adminapi.Prefix+"/events", nil)
		r.RemoteAddr = "127.0.0.1:1"
		began := time.Now()
		api.ServeHTTP(deaf{ours, http.Header{}}, r)
		if took := time.Since(began); took != 10*time.Second {
			t.Errorf("it was waited for %s", took)
		}
	})
}
