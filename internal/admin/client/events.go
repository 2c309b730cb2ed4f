package client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

const (
	// silentTimeout is after how long a stream is taken for broken. The API says every ten seconds that it goes on.
	silentTimeout = 30 * time.Second

	// awayTimeout is how long a worker may take to come back that was watched, as for its restart.
	awayTimeout = time.Minute

	// awayPause is between two tries to reach it.
	awayPause = time.Second
)

// Events is a stream of events.
type Events struct {
	Since  *time.Time                              // begin with what has happened since then; nil: with what happens from now on
	Follow bool                                    // go on with what happens, also when the worker comes back that was asked
	Each   func(*control.Event) error              // gets them; its error ends the stream
	Away   func(err error, patience time.Duration) // told once when the worker does not answer any more
}

// Watch reads a stream of events until its end, or until ctx is done. No event is lost or read twice when the connection breaks.
func (c *Client) Watch(ctx context.Context, e Events) error {
	query := url.Values{"follow": {strconv.FormatBool(e.Follow)}}
	if e.Since != nil {
		query.Set("since", written(e.Since))
	}
	w := &watch{Client: c, Events: e, request: request{path: "/events", query: query}, until: time.Now().Add(busyTimeout)}
	return w.run(ctx)
}

// watch is a stream under way.
type watch struct {
	*Client
	Events
	request request

	last  string    // id of the last message; empty: there was none
	until time.Time // when to give up a worker that does not answer
	away  bool      // it does not answer, which was told
}

func (w *watch) run(ctx context.Context) error {
	for {
		err := w.read(ctx)
		if ctx.Err() != nil || err == nil && !w.Follow {
			return ctx.Err()
		}
		var e *Error
		if err != nil && (!errors.As(err, &e) || e.Kind != Unavailable || w.last == "" && e.again == 0 || time.Now().After(w.until)) {
			return err
		}
		if err != nil && !w.away {
			w.away = true
			w.Away(err, time.Until(w.until))
		}
		if !backoff.Sleep(ctx, awayPause) {
			return ctx.Err()
		}
	}
}

// read reads what one answer has. It returns nil when the worker has ended it.
func (w *watch) read(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(readTimeout, cancel)
	defer silence.Stop()
	body, err := w.stream(ctx)
	if err != nil {
		return err
	}
	defer body.Close()
	for messages := adminapi.NewEventReader(body); ; {
		m, err := messages.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return w.noAnswer(err, false)
		}
		silence.Reset(silentTimeout)
		w.until, w.away = time.Now().Add(awayTimeout), false
		if m.Event != nil {
			if err := w.Each(m.Event); err != nil {
				return err
			}
		}
		w.last = cmp.Or(m.ID, w.last)
	}
}

// stream opens the stream behind the last message.
func (w *watch) stream(ctx context.Context) (io.ReadCloser, error) {
	out, err := w.newRequest(ctx, w.request)
	if err != nil {
		return nil, err
	}
	if w.last != "" {
		out.Header.Set("Last-Event-ID", w.last)
	}
	resp, err := w.http.Do(out)
	if err != nil {
		return nil, w.noAnswer(err, false)
	}
	switch kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type")); {
	case resp.StatusCode == http.StatusOK && kind == "text/event-stream":
		return resp.Body, nil
	case kind == "application/problem+json":
		defer resp.Body.Close()
		why, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
		return nil, errors.Join(err, w.refused(resp, why))
	}
	resp.Body.Close()
	return nil, w.foreign(resp)
}
