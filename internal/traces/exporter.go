package traces

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

const (
	// firstRetry and longestRetry bound the pauses between attempts to send a batch, and retryFor how long they go on.
	firstRetry   = time.Second
	longestRetry = 10 * time.Second
	retryFor     = 30 * time.Second

	// answerText is how much of a refusal is logged.
	answerText = 200
)

// exporterConfig is what an exporter is made of.
type exporterConfig struct {
	destination
	resource     []attribute
	version      string
	queue, batch int           // spans
	delay        time.Duration // before a batch is sent that is not full
	log          *slog.Logger
}

// An exporter sends ended spans to the collector, on a goroutine of its own. Whoever ends a span never waits for it: what finds
// the queue full is dropped and counted.
type exporter struct {
	exporterConfig
	client        *http.Client
	spans         chan *span
	sent, dropped prometheus.Counter
	away          bool // the log has said that the collector takes nothing
	refuses       bool // the log has said that the collector refuses spans

	closing chan struct{}
	ctx     context.Context // of requests
	cancel  context.CancelFunc
	ended   chan struct{}
}

func newExporter(c exporterConfig, r prometheus.Registerer) *exporter {
	e := &exporter{
		exporterConfig: c, spans: make(chan *span, c.queue), closing: make(chan struct{}), ended: make(chan struct{}),
		sent: prometheus.NewCounter(prometheus.CounterOpts{Name: "statefun_traces_spans_sent_total", Help: "Spans that the collector accepted."}),
		dropped: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "statefun_traces_spans_dropped_total", Help: "Spans that were dropped because the collector rejected them, was unreachable or too slow.",
		}),
	}
	r.MustRegister(e.sent, e.dropped)
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment}
	if usual, is := http.DefaultTransport.(*http.Transport); is { // a program may have wrapped it
		transport = usual.Clone()
	}
	transport.TLSClientConfig = c.tls
	e.client = &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // the headers may have a key
	}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	go e.run()
	return e
}

// add takes an ended span.
func (e *exporter) add(s *span) {
	select {
	case e.spans <- s:
	default:
		e.dropped.Inc()
	}
}

// close sends what waits, unless it takes longer than that.
func (e *exporter) close(patience time.Duration) {
	close(e.closing)
	defer time.AfterFunc(patience, e.cancel).Stop()
	<-e.ended
	e.cancel()
	e.client.CloseIdleConnections()
}

func (e *exporter) run() {
	defer close(e.ended)
	timer := time.NewTimer(e.delay)
	defer timer.Stop()
	batch := make([]*span, 0, e.batch)
	for {
		select {
		case s := <-e.spans:
			batch = append(batch, s)
			if len(batch) < e.batch {
				continue
			}
		case <-timer.C:
		case <-e.closing:
			e.sendRest(batch)
			return
		}
		e.send(batch)
		clear(batch)
		batch = batch[:0]
		timer.Reset(e.delay)
	}
}

// sendRest sends what waits at the end.
func (e *exporter) sendRest(batch []*span) {
	for {
		select {
		case s := <-e.spans:
			batch = append(batch, s)
			if len(batch) < e.batch {
				continue
			}
			e.send(batch)
			batch = batch[:0]
		default:
			e.send(batch)
			return
		}
	}
}

// send sends a batch, several times if the collector is away for a short time, and drops it after that.
func (e *exporter) send(batch []*span) {
	if len(batch) == 0 {
		return
	}
	body := encodeSpans(e.resource, e.version, batch)
	if e.compress {
		body = zipped(body)
	}
	until := time.Now().Add(retryFor)
	for pause := firstRetry; ; pause = backoff.Next(pause, firstRetry, longestRetry) {
		refused, again, err := e.post(body)
		if err == nil {
			e.count(len(batch), refused)
			if e.away {
				e.away = false
				e.log.Info("the collector accepts traces again", "url", e.shown())
			}
			return
		}
		if !e.away {
			e.away = true
			e.log.Warn("the collector does not accept traces: they are dropped until it does",
				"url", e.shown(), "error", err, "metric", "statefun_traces_spans_dropped_total")
		}
		if again < 0 || time.Now().Add(max(pause, again)).After(until) || !e.sleep(max(pause, again)) {
			e.dropped.Add(float64(len(batch)))
			return
		}
	}
}

// count counts a batch that the collector has answered. What it refused must not be sent again.
func (e *exporter) count(spans int, refused refusal) {
	dropped := min(refused.spans, spans)
	e.sent.Add(float64(spans - dropped))
	e.dropped.Add(float64(dropped))
	if dropped > 0 && !e.refuses {
		e.log.Warn("the collector refuses spans: they are dropped",
			"url", e.shown(), "spans", dropped, "of", spans, "reason", refused.reason, "metric", "statefun_traces_spans_dropped_total")
	}
	e.refuses = dropped > 0
}

// sleep waits between two attempts; it reports false when the exporter is closed.
func (e *exporter) sleep(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-e.closing:
		return false
	}
}

func zipped(body []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write(body) // a Buffer takes everything
	_ = w.Close()
	return b.Bytes()
}

// post makes one attempt. Without an error the collector has taken the spans that it did not refuse. If there is an error, again is how long the
// collector wants to be spared, and -1 if another attempt cannot help.
func (e *exporter) post(body []byte) (refused refusal, again time.Duration, err error) {
	ctx, cancel := context.WithTimeout(e.ctx, e.timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url.String(), bytes.NewReader(body))
	if err != nil {
		return refused, -1, err
	}
	request.Header = e.header.Clone()
	request.Header.Set("Content-Type", "application/x-protobuf")
	if e.compress {
		request.Header.Set("Content-Encoding", "gzip")
	}
	answer, err := e.client.Do(request)
	if err != nil {
		return refused, 0, withoutURL(err)
	}
	defer answer.Body.Close()
	said, _ := io.ReadAll(io.LimitReader(answer.Body, 64<<10)) // so that the connection can be kept
	switch answer.StatusCode {
	case http.StatusOK, http.StatusAccepted, http.StatusNoContent:
		return refusalOf(said), 0, nil
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		again, _ = backoff.ParseRetryAfter(answer.Header.Get("Retry-After"), time.Second, time.Now(), time.Hour)
		return refused, again, errors.New(answer.Status)
	}
	return refused, -1, fmt.Errorf("%s: %.*q", answer.Status, answerText, said)
}

// withoutURL takes the URL out of an error: it may have a key in it.
func withoutURL(err error) error {
	if with, ok := errors.AsType[*url.Error](err); ok {
		return with.Err
	}
	return err
}
