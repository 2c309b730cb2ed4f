package steps

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// A worker that sends Header is told that an attempt starts before the step's code runs. So it can tell
// a crash from an outage behind any proxy. Newlines then keep the proxy open until the report.

const (
	// Header asks for streaming in a request, and offers it in an answer.
	Header = "Statefun-Attempt"
	// StartedHeader has options such as "within=640000, cancellable". Within is in milliseconds.
	StartedHeader = "Statefun-Started"
	// RequestPrefix begins the body of a Request and of a Stop. No call of a function begins so.
	RequestPrefix = `{"step":`
	// ProbeRequest is the body of a probe, which finds out whether a gateway holds answers back.
	ProbeRequest = `{"declarations":1}`
	// ProbeStarted is the StartedHeader of its answer.
	ProbeStarted = "probe"
	// ProbePause is the time from the head of that answer to its end.
	ProbePause = time.Second

	stopPrefix = RequestPrefix + "null"
	beatEvery  = time.Second
)

// Asks reports whether a request is one for Serve.
func Asks(header http.Header, body []byte) bool {
	return bytes.HasPrefix(body, []byte(RequestPrefix)) || header.Get(Header) == "1" && string(body) == ProbeRequest
}

// accept is attach for all kinds of requests but probes.
func (s *Server) accept(ctx context.Context, body []byte) (j *job, isNew bool, err error) {
	if bytes.HasPrefix(body, []byte(stopPrefix)) {
		return endedJob(Report{}.encode()), false, s.stop(body)
	}
	return s.attach(ctx, body)
}

// describe sets the headers of an answer with status 200.
func (j *job) describe(h http.Header) {
	h.Set(Header, "1")
	h.Set("Content-Type", "application/octet-stream")
	h.Set("X-Accel-Buffering", "no") // for nginx
	if j.step == nil {
		return
	}
	within := j.step.Timeout + stuckAfter + margin - time.Since(j.began)
	options := fmt.Sprintf("within=%d", max(within, 0).Milliseconds())
	if j.step.Cancellable {
		options += ", cancellable"
	}
	h.Set(StartedHeader, options)
}

// Serve answers a request for which Asks is true.
func (s *Server) Serve(w http.ResponseWriter, r *http.Request, body []byte) {
	if string(body) == ProbeRequest {
		serveProbe(r.Context(), w)
		return
	}
	j, isNew, err := s.accept(r.Context(), body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusMisdirectedRequest)
		return
	}
	j.describe(w.Header())
	// A gateway that has dropped Header may cut a silent connection, which must not cancel the attempt.
	streams := r.Header.Get(Header) == "1" && j.step != nil
	if streams {
		defer s.detach(j)
	}
	switch isGone := streams && !flush(w); {
	case isNew && isGone: // The worker believes that the attempt has not started.
		s.drop(j)
	case isNew:
		go s.run(j)
	}
	beat := time.NewTicker(beatEvery)
	defer beat.Stop()
	for {
		select {
		case <-j.ended:
			_, _ = w.Write(j.report) // If the worker is gone, it asks again.
			return
		case <-r.Context().Done():
			return
		case <-beat.C:
			if streams {
				_, _ = io.WriteString(w, "\n") // A broken connection also ends the context.
				flush(w)
			}
		}
	}
}

// flush reports whether the connection is still there. If a middleware hides the method, the worker
// warns that answers are held back.
func flush(w http.ResponseWriter) bool {
	err := http.NewResponseController(w).Flush()
	return err == nil || errors.Is(err, http.ErrNotSupported)
}

func serveProbe(ctx context.Context, w http.ResponseWriter) {
	endedJob(nil).describe(w.Header())
	w.Header().Set(StartedHeader, ProbeStarted)
	flush(w)
	select {
	case <-time.After(ProbePause):
		_, _ = io.WriteString(w, "{}") // Nobody reads it.
	case <-ctx.Done():
	}
}

// RoundTrip is Serve for a worker in this process, which needs no probes and no heartbeats.
func (s *Server) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		defer r.Body.Close()
		var err error
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, fmt.Errorf("read the request for a step: %w", err)
		}
	}
	j, isNew, err := s.accept(r.Context(), body)
	switch {
	case err != nil && r.Context().Err() != nil:
		return nil, err
	case err != nil:
		header := http.Header{"Content-Type": {"text/plain; charset=utf-8"}}
		return &http.Response{StatusCode: http.StatusMisdirectedRequest, Header: header, Body: io.NopCloser(strings.NewReader(err.Error()))}, nil
	case isNew:
		go s.run(j)
	}
	response := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: &reportReader{server: s, ctx: r.Context(), job: j}}
	j.describe(response.Header)
	return response, nil
}

// A reportReader is the body of an answer in this process.
type reportReader struct {
	server   *Server
	ctx      context.Context
	job      *job
	read     int64
	isClosed bool
}

// Read waits for the end of the attempt.
func (r *reportReader) Read(p []byte) (int, error) {
	select {
	case <-r.job.ended:
		n, err := bytes.NewReader(r.job.report).ReadAt(p, r.read)
		r.read += int64(n)
		return n, err
	case <-r.ctx.Done():
		return 0, context.Cause(r.ctx)
	}
}

// Close stands for the end of a connection.
func (r *reportReader) Close() error {
	if !r.isClosed {
		r.isClosed = true
		r.server.detach(r.job)
	}
	return nil
}
