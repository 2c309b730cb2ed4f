package httpin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// forwardedHeader is on requests from one worker to another, and says what the first one has made of it. It prevents a second hop.
	forwardedHeader = "Statefun-Forwarded"
	// outcomeHeader is on the answer to it, and says how the request has ended. If the other worker cannot tell, the first one asks again.
	outcomeHeader = "Statefun-Outcome"

	// hopTime is how long an answer may take besides the time that the owner waits for the function.
	hopTime = 2 * time.Second
	// heldAnswer is how much of the owner's answer is read before the client gets any of it. Up to this size, an answer that breaks off is asked
	// for again. The rest of a longer answer is passed on as it comes, so that it takes no memory.
	heldAnswer = 32 << 10
)

// forwarded is what a worker says of a request that it forwards. The zero value is a request of a client.
type forwarded struct {
	to     string // the worker that it is for
	number string // of the request
	wait   time.Duration
	path   string   // that the client has asked for, as it was written
	states []string // that a read asks for
	watch  bool     // the read waits for a change

	// These tell the ingress that the client has asked; see Service.ingressOf.
	ingress   string // its index among the ingresses of the module
	valueType string // that it gives to messages for the function
}

func (f *forwarded) is() bool { return f.number != "" }

// base is the path by which the client can fetch the answer.
func (f *forwarded) base(r *http.Request) string {
	if f.is() {
		return f.path
	}
	return r.URL.EscapedPath()
}

// typeOf gives JSON the valueType of the ingress that the client has asked, so that all attempts of a request make the same message, whichever
// module their workers have. Service.ingressOf has checked that type.
func (f *forwarded) typeOf(contentType string, function *module.HTTPFunction) (typename string, isJSON bool, err error) {
	typename, isJSON, err = typeOf(contentType, function)
	if isJSON && f.valueType != "" {
		typename = f.valueType
	}
	return typename, isJSON, err
}

func (f *forwarded) header() string {
	said := url.Values{
		"to": {f.to}, "request": {f.number}, "wait": {f.wait.String()}, "path": {f.path}, "ingress": {f.ingress}, "type": {f.valueType},
		"state": f.states,
	}
	if f.watch {
		said.Set("watch", "true")
	}
	return said.Encode()
}

// forwardedFrom reads what another worker says of a request.
func forwardedFrom(r *http.Request) (f forwarded, err error) {
	header := r.Header.Get(forwardedHeader)
	if header == "" {
		return f, nil
	}
	said, err := url.ParseQuery(header)
	if err == nil {
		f = forwarded{
			to: said.Get("to"), number: said.Get("request"), path: said.Get("path"),
			ingress: said.Get("ingress"), valueType: said.Get("type"), states: said["state"], watch: said.Get("watch") == "true",
		}
		f.wait, err = time.ParseDuration(said.Get("wait"))
	}
	if err != nil || !isNumber(f.number) || !strings.HasPrefix(f.path, "/") || f.wait < 0 {
		return forwarded{}, fmt.Errorf("the header %s is for workers: leave it out", forwardedHeader)
	}
	return f, nil
}

// there lets the owner of the address answer, and returns no answer if that one cannot.
func (e *exchange) there(partition int32, owner control.Member) (*reply, error) {
	s := e.server.service
	r, err := e.hop(s.ending, owner)
	if r == nil && s.ending.Err() != nil { // it is asked once more for what is certain by now
		limited, cancel := context.WithTimeout(context.Background(), closeTimeout/2)
		defer cancel()
		e.wait = 0
		r, err = e.hop(limited, owner)
		err = fmt.Errorf("%w: %w", errStopping, err)
	}
	if r == nil || r.outcome == outcomeMisdirected { // the address of a dead worker may lead to another one by now
		s.owners.forget(partition)
	}
	return r, err
}

// hop makes the request to another worker. It breaks the request off when this worker is ending, or the group gives the partition to somebody else.
func (e *exchange) hop(ending context.Context, owner control.Member) (r *reply, err error) {
	s := e.server.service
	hop := s.hop.Load()
	if hop == nil || owner.Admin == "" {
		return nil, fmt.Errorf("worker %s has the address, and has not said yet how others reach it; if this lasts, set %s, and %s to where they do",
			owner.Name, wording.AdminAddr, wording.AdminAdvertise)
	}
	if err := e.checkRepeatable(); err != nil {
		return nil, err
	}
	wait := max(time.Until(e.began.Add(e.wait)), 0)
	ctx, cancel := context.WithCancel(e.http.Context())
	limit := time.AfterFunc(max(wait, commitTime)+hopTime, cancel) // longer than this worker would wait for itself
	end := func() { limit.Stop(); cancel() }
	defer func() {
		if r == nil || r.rest == nil {
			end()
			return
		}
		limit.Reset(sendTimeout)
		r.written = end
	}()
	defer context.AfterFunc(ending, cancel)()
	defer e.watchOwner(ctx, owner, cancel)()
	f := forwarded{
		to: owner.Name, number: e.number, wait: wait, path: e.forwarded.base(e.http),
		ingress: strconv.Itoa(slices.Index(s.servers, e.server)), valueType: e.server.functions[e.to.Type].ValueType,
	}
	if len(e.states) > 0 {
		f.states, f.watch, f.valueType = e.states, e.watches, ""
	}
	out, err := e.outgoing(ctx, owner, &f)
	if err != nil {
		return nil, err
	}
	e.server.warnOfPlain(out.URL)
	s.metrics.forwarded.Inc()
	before := e.known.perhaps
	e.repeated, e.known.perhaps = true, true // unless the way or the owner proves that this attempt has no effect
	r, harmless, err := e.ask(*hop, out, owner.Name)
	if harmless {
		e.known.perhaps = before
	}
	return r, err
}

// ask sends a request to its owner and reads the answer. It reports whether it is proven that the request has no effect.
func (e *exchange) ask(hop http.RoundTripper, out *http.Request, owner string) (r *reply, harmless bool, err error) {
	var sought, connected atomic.Bool // net/http may try several connections, and its error tells of the last one only
	trace := &httptrace.ClientTrace{GetConn: func(string) { sought.Store(true) }, GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	answer, err := hop.RoundTrip(out.WithContext(httptrace.WithClientTrace(out.Context(), trace)))
	if err != nil {
		unsent := !connected.Load() && (sought.Load() || isNotConnected(err))
		return nil, unsent, fmt.Errorf("worker %s has the address and does not answer: %w", owner, err)
	}
	r = &reply{outcome: answer.Header.Get(outcomeHeader), status: answer.StatusCode, header: answer.Header}
	r.body, err = io.ReadAll(io.LimitReader(answer.Body, heldAnswer))
	r.parseDetail()
	maps.DeleteFunc(r.header, func(name string, _ []string) bool { return isOfConnection(name) })
	if err == nil && len(r.body) == heldAnswer && r.isOfRow() {
		r.rest, r.length = answer.Body, answer.ContentLength
		return r, false, nil
	}
	answer.Body.Close()
	switch {
	case err != nil:
		return nil, false, fmt.Errorf("worker %s has the address, and its answer breaks off: %w", owner, err)
	case r.outcome == "": // a proxy may have passed the request on before it failed
		return nil, false, fmt.Errorf("worker %s has the address, and status %d at its admin address is not from its HTTP ingress", owner, r.status)
	case r.outcome == outcomeUnknown:
		e.known.accepted = e.known.accepted || r.status == http.StatusAccepted
		return nil, false, fmt.Errorf("worker %s does not have the address any more, or cannot commit", owner)
	case r.outcome == outcomeMoving:
		return nil, true, fmt.Errorf("worker %s does not take the request: %s", owner, r.reason)
	case r.outcome == outcomeNotFound && len(e.states) > 0: // the client would take a 404 to mean that the states have no values
		return nil, true, fmt.Errorf("worker %s has the address and does not serve its function: give all workers the same module", owner)
	}
	return r, !r.isOfRow(), nil
}

// warnOfPlain says once that workers forward tokens in plain text: the admin address has TLS of its own.
func (s *server) warnOfPlain(to *url.URL) {
	if s.guard.OnlyLocal() || to.Scheme != "http" || access.IsLoopback(to.Host) {
		return
	}
	s.service.plain.Do(func() {
		s.service.log.Warn("the tokens of web clients cross the network between workers without encryption", "admin", to.Host, "remedy", wording.AdminTLSCert.String())
	})
}

// isNotConnected tells that a request was never sent.
func isNotConnected(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}
