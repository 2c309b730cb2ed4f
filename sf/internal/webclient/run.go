package webclient

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"
)

// DefaultTimeout bounds an exchange whose context has no deadline. Without a bound, an attempt could
// come after the workers have forgotten its key, and double the message.
const DefaultTimeout = 30 * time.Second

const (
	longestWait              = 10 * time.Second       // of one request, so that a frozen worker does not use up all the time
	grace                    = 3 * time.Second        // after the wait, in which a worker can still say how the request stands
	reserve                  = 500 * time.Millisecond // before the deadline, for a 202 that makes the outcome known
	firstPause, longestPause = 50 * time.Millisecond, time.Second
	largestBody              = 256 << 20
)

// defaultClient keeps more connections than that of net/http, because each waiting call holds one.
var defaultClient = &http.Client{Transport: &http.Transport{
	Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 256, IdleConnTimeout: time.Minute,
	HTTP2: &http.HTTP2Config{SendPingTimeout: longestWait, PingTimeout: grace}, // Calls with short deadlines prove no silence.
}}

// errSilent ends an attempt to which a worker should have answered by now.
var errSilent = fmt.Errorf("no response: %w", context.DeadlineExceeded)

// A run is an Exchange with what its attempts have shown.
type run struct {
	Exchange
	key, host, target string
	header            http.Header

	fetch          string // the query for the answer, once the message is committed
	mayHaveArrived bool
	trouble        error // of the last attempt
}

func (r *run) repeat(ctx context.Context) (*Response, error) {
	deadline, _ := ctx.Deadline()
	for pause := firstPause; ctx.Err() == nil; pause = min(2*pause, longestPause) {
		began, wasCommitted, delay := time.Now(), r.fetch != "", pause/2+rand.N(pause/2)
		got, err := r.attempt(ctx, max(min(time.Until(deadline)-reserve, longestWait), 0).Truncate(time.Second))
		switch {
		case err != nil:
			if ctx.Err() == nil || r.trouble == nil && !errors.Is(err, ctx.Err()) {
				r.trouble = err
			}
		case r.isFinal(got):
			return got, nil
		case got.fetch() != "":
			r.fetch, r.mayHaveArrived, r.trouble = got.fetch(), true, nil
			if !wasCommitted || time.Since(began) >= time.Second { // Otherwise the ingress does not wait.
				delay, pause = 0, firstPause/2
			}
		case got.Status == http.StatusNotFound && r.fetch != "" && r.key == "": // Such an answer is kept only briefly.
			r.fetch = ""
		case !got.isTransient():
			return nil, r.lastError(got)
		default:
			r.mayHaveArrived, r.trouble = r.mayHaveArrived || !got.provesNoEffect(), errors.New(got.Reason())
			after := got.retryAfter()
			if after > 0 && after >= time.Until(deadline) {
				return nil, r.outOfTime(fmt.Errorf("the Retry-After of %s lies beyond the deadline", after))
			}
			delay = max(delay, after)
		}
		select {
		case <-ctx.Done():
		case <-time.After(delay):
		}
	}
	return nil, r.outOfTime(ctx.Err())
}

func (r *run) isFinal(got *Response) bool {
	if r.Type == "" {
		return got.Status == http.StatusOK || got.Status == http.StatusNotFound && got.isProblem() && got.Header.Get("ETag") != ""
	}
	return got.Type() != "" || r.NoAnswer && (got.Status == http.StatusNoContent || got.fetch() != "")
}

// attempt makes one request, and notes whether a worker may have got one whose response is lost.
func (r *run) attempt(ctx context.Context, wait time.Duration) (*Response, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, wait+grace, errSilent)
	defer cancel()
	var isTraced atomic.Bool // A transport of the program may report nothing.
	var connections atomic.Int32
	var last atomic.Pointer[net.Conn]
	request, err := r.request(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { isTraced.Store(true) },
		GotConn: func(got httptrace.GotConnInfo) { connections.Add(1); last.Store(&got.Conn) },
	}), wait)
	if err != nil {
		return nil, err
	}
	got, err := r.send(request)
	// Package net/http itself repeats a request with a key on a second connection, if the first one breaks.
	if connections.Load() > 1 || err != nil && (connections.Load() > 0 || !isTraced.Load()) {
		r.mayHaveArrived = true
	}
	// HTTP/2 would use the silent connection again, and the idle ones may lead to the same lost machine.
	if conn := last.Load(); err != nil && conn != nil && *conn != nil && errors.Is(context.Cause(ctx), errSilent) {
		_ = (*conn).Close() // Other requests on it are repeated with their keys.
		cmp.Or(r.HTTP, defaultClient).CloseIdleConnections()
	}
	return got, err
}

func (r *run) request(ctx context.Context, wait time.Duration) (*http.Request, error) {
	method, header, body := http.MethodGet, r.header.Clone(), io.Reader(nil)
	if r.NoAnswer {
		header.Set("Prefer", "respond-async")
	} else if r.Type != "" {
		header.Set("Prefer", fmt.Sprint("wait=", int(wait.Seconds())))
	}
	if r.Type != "" && r.fetch == "" {
		method, body = http.MethodPost, bytes.NewReader(r.Body)
		header.Set("Content-Type", "application/vnd."+string(r.Type))
		if r.key != "" {
			header.Set("Idempotency-Key", strconv.Quote(r.key)) // For printable ASCII, Go's quotes are those of HTTP.
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, r.target+r.fetch, body)
	if err == nil {
		request.Header = header
	}
	return request, err
}

func (r *run) send(request *http.Request) (*Response, error) {
	client := *cmp.Or(r.HTTP, defaultClient)
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	response, err := client.Do(request)
	if withURL, is := errors.AsType[*url.Error](err); is {
		return nil, withURL.Err
	} else if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(http.MaxBytesReader(nil, response.Body, largestBody))
	if err != nil {
		return nil, fmt.Errorf("read the answer: %w", err)
	}
	return &Response{Status: response.StatusCode, Header: response.Header, Body: body, run: r}, nil
}
