package httpin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/webnames"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A read is a GET of the states that the module names under read. It is an exchange without a message, so it finds the owner as others do. At the
// owner it goes to the store, and not to the loop.

const (
	// readsAtOnce bounds the reads that are in the store. Each holds up to maxBody, and a thread while it waits for the disk.
	readsAtOnce = 64
	// readNumber and readQuery stand for the request in a read that is forwarded. The query names no request, so an owner whose module makes the
	// caller anonymous refuses it. Without a query, that owner could take the GET for a handshake, and make a message of it.
	readNumber = "00000000000000000000000000000000"
	readQuery  = "request=states"
	// etagBytes is how much of the body's hash is in the ETag.
	etagBytes = 16
	// noStateETag is that of an address without states, so that a client can wait for the first value.
	noStateETag = `"none"`
)

// errUnreadable begins the errors of states that no attempt could put into an answer.
var errUnreadable = errors.New("the states cannot be given")

// statesAsked returns the names of the states that a request reads, and none if the request is no read. A forwarded read has the names of the
// worker that the client has asked, which Service.ingressOf has checked.
func (s *server) statesAsked(r *http.Request, function *module.HTTPFunction, f *forwarded) []string {
	switch {
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		return nil
	case f.is():
		return f.states
	case r.URL.RawQuery != "" && r.URL.Query().Has("request"):
		return nil
	}
	return s.service.worker.Readable(s.Listen, function.Function)
}

// letsRead reports whether the ingress lets clients read all of these states. Another worker must not get more, because every client can send
// the header of a forwarded request.
func (s *server) letsRead(function *module.HTTPFunction, states []string) bool {
	return !slices.ContainsFunc(states, func(name string) bool {
		return !slices.Contains(s.service.worker.Readable(s.Listen, function.Function), name)
	})
}

// readHere answers a read from this worker's store.
func (e *exchange) readHere(ctx context.Context, partition int32) (*reply, error) {
	s := e.server.service
	select {
	case s.reading <- struct{}{}:
		s.metrics.reads.Inc()
		defer func() { s.metrics.reads.Dec(); <-s.reading }()
	case <-ctx.Done():
		if err := e.http.Context().Err(); err != nil { // the client has gone
			return nil, err
		}
		return again(outcomeReads, fmt.Sprintf("%d reads wait for the worker's disk already", readsAtOnce)), nil
	}
	object := stateObject{names: e.states, most: e.server.MaxBodyBytes}
	names := storedNames(e.states)
	if e.http.Header.Get(clientHeader) == statusPurpose && slices.Equal(e.states, []string{workflow.StatusState}) {
		names = append(names, workflow.HistoryState)
	}
	err := s.worker.States(ctx, partition, e.to, names, object.visit)
	switch {
	case errors.Is(err, errUnreadable):
		return fault(outcomeUnreadable, http.StatusBadGateway, err.Error()), nil
	case err != nil:
		return nil, err
	case object.text.Len() == 0:
		return noState(), nil
	}
	object.text.WriteByte('}')
	sum := sha256.Sum256(object.text.Bytes()) // of the body, so that all workers agree on it, also after a rescale
	etag := `"` + hex.EncodeToString(sum[:etagBytes]) + `"`
	if wanted := e.http.Header["If-Match"]; len(wanted) > 0 && !hasETag(wanted, etag) {
		return fault(outcomeRead, http.StatusPreconditionFailed, "the states do not have the ETag that If-Match names: read them without that header"), nil
	}
	r := &reply{outcome: outcomeRead, status: http.StatusNotModified, header: http.Header{"Etag": {etag}, "Cache-Control": {"private, no-cache"}}}
	if !knowsETag(e.http.Header["If-None-Match"], etag) {
		r.status, r.body, r.header["Content-Type"] = http.StatusOK, object.text.Bytes(), []string{"application/json"}
	}
	return r, nil
}

func noState() *reply {
	r := fault(outcomeNoState, http.StatusNotFound, "none of the states that clients can read has a value for this id")
	r.header.Set("Etag", noStateETag)
	return r
}

// storedNames are the states of which the answer to a read is made. A run of a workflow stores its end in the place of its status.
func storedNames(names []string) []string {
	i := slices.Index(names, workflow.StatusState)
	if i < 0 || slices.Contains(names, workflow.EndedState) {
		return names
	}
	return slices.Concat(names[:i+1], []string{workflow.EndedState}, names[i+1:])
}

// conditionHeaders make a request depend on an ETag.
var conditionHeaders = []string{"If-Match", "If-None-Match"}

// checkUnconditional refuses a message whose sender takes the ETag of a read for a lock. The worker cannot compare it, because other messages
// may change the states before this one has its turn. Where nothing can be read, the worker gives out no ETag, and the headers mean nothing to it.
func (s *server) checkUnconditional(r *http.Request, function *module.HTTPFunction) error {
	for _, name := range conditionHeaders {
		if len(r.Header[name]) > 0 && !webnames.HeaderPasses(function.Headers, name) && len(s.service.worker.Readable(s.Listen, function.Function)) > 0 {
			return fmt.Errorf("the worker cannot check %s for a message: leave the header out, put what you expect into the message, and let the function compare", name)
		}
	}
	return nil
}

// hasETag reports whether the lines of If-Match name exactly this ETag.
func hasETag(lines []string, etag string) bool {
	tags := strings.Split(strings.Join(lines, ","), ",")
	return isAnyETag(lines) || slices.ContainsFunc(tags, func(tag string) bool { return strings.TrimSpace(tag) == etag })
}

// knowsETag reports whether the lines of If-None-Match name an ETag in any spelling. A proxy that compresses an answer makes its ETag weak or
// appends a word such as -gzip, and a shell takes its quotes away. Without a match no read would wait, and its client would ask without a pause.
func knowsETag(lines []string, etag string) bool {
	return isAnyETag(lines) || slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, strings.Trim(etag, `"`)) })
}

// isAnyETag reports whether such lines stand for all states that have a value.
func isAnyETag(lines []string) bool {
	return slices.ContainsFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "*" })
}

// stateObject collects states as a JSON object, without its closing brace.
type stateObject struct {
	names     []string // of the states that the client may read
	hasStatus bool
	text      bytes.Buffer
	most      int64 // bytes of the whole object
}

// visit takes a state of storedNames, or a history. Its errors wrap errUnreadable.
func (o *stateObject) visit(name string, v state.Value) error {
	if slices.Contains(o.names, name) {
		o.hasStatus = o.hasStatus || name == workflow.StatusState
		return o.add(name, v)
	}
	if o.hasStatus || v.Type != workflow.EndedType && v.Type != workflow.HistoryType { // the next run is under way, or this is a plain function
		return nil
	}
	statusOf := workflow.StatusOfEnd
	if v.Type == workflow.HistoryType {
		statusOf = workflow.StatusOfHistory
	}
	status, err := statusOf(v.Bytes)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	if status == nil {
		return nil
	}
	o.hasStatus = true
	return o.add(workflow.StatusState, state.Value{Type: workflow.StatusType, Bytes: status})
}

// add appends a state. Its errors wrap errUnreadable.
func (o *stateObject) add(name string, v state.Value) error {
	if mapstate.IsType(v.Type) {
		return fmt.Errorf("%w: state %q is a map: take it out of read in the HTTP ingress, and let the function answer with its entries", errUnreadable, name)
	}
	if o.text.Len() == 0 {
		o.text.WriteByte('{')
	} else {
		o.text.WriteByte(',')
	}
	o.addText(name)
	o.text.WriteByte(':')
	if !o.addValue(v) {
		return fmt.Errorf("%w: the value of state %q, of type %s, is neither JSON nor UTF-8: take it out of read in the HTTP ingress, or store it as JSON",
			errUnreadable, name, v.Type)
	}
	if int64(o.text.Len()) >= o.most {
		return fmt.Errorf("%w: with state %q the answer has more than %d bytes: raise maxBody of the HTTP ingress, or name fewer states under read",
			errUnreadable, name, o.most)
	}
	return nil
}

// addValue appends a value as state files show it, and reports whether JSON can hold the value. Types that are known to be binary are always in
// base64, or a page would get a number, a text or an error, depending on the bytes.
func (o *stateObject) addValue(v state.Value) bool {
	switch {
	case values.IsWrapped(v.Type):
		text, err := values.Decode(v.Type, v.Bytes)
		if err != nil || !utf8.ValidString(text) {
			return false
		}
		if v.Type == values.String || isNotFinite(text) {
			o.addText(text)
		} else {
			o.text.WriteString(text)
		}
	case strings.HasSuffix(v.Type, "/bytes"), strings.HasPrefix(v.Type, "type.googleapis.com/"):
		o.addText(base64.StdEncoding.EncodeToString(v.Bytes))
	case !utf8.Valid(v.Bytes):
		return false
	case json.Compact(&o.text, v.Bytes) != nil: // which keeps all digits of numbers, and appends nothing if it fails
		o.addText(string(v.Bytes))
	}
	return true
}

func (o *stateObject) addText(text string) {
	quoted, _ := json.Marshal(text) // a text always has JSON
	o.text.Write(quoted)
}
