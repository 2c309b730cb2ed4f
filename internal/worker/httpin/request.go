package httpin

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// keepWithoutKey is how long an answer stays that no client can ask for by a key: another worker may have to fetch it again.
	keepWithoutKey = time.Minute
	// longestKey bounds an Idempotency-Key.
	longestKey = 255
	// numberBytes is the length of a request's number.
	numberBytes = 16
	// anonymous is the name of a caller who was not asked for a token. No token has an empty name.
	anonymous = ""
	// allowedMethods is the value of the header Allow.
	allowedMethods = "GET, HEAD, POST, PUT"
)

// read makes an exchange of a request, and returns a reply if the request ends here. The exchange is to be freed in any case.
func (s *server) read(w http.ResponseWriter, r *http.Request, caller string, to protocol.Address, function *module.HTTPFunction, f forwarded) (*exchange, *reply) {
	e := &exchange{server: s, http: r, forwarded: f, to: to, began: time.Now()}
	e.wait = s.wait(r.Header, f)
	if !utf8.ValidString(to.ID) {
		return e, fault(outcomeInvalid, http.StatusBadRequest, "the id in the path is no text in UTF-8")
	}
	if err := checkID(r.Header, to.ID); err != nil {
		return e, fault(outcomeInvalid, http.StatusBadRequest, err.Error())
	}
	if caller != anonymous { // which it is only if the request was no read a moment ago: a reload may have come since
		e.states = s.statesAsked(r, function, &f)
	}
	if len(e.states) > 0 {
		e.number, e.watches = readNumber, e.isWatch()
		return e, nil
	}
	e.sender = hash(caller, to.Type.Namespace, to.Type.Name)
	switch {
	case r.Method == http.MethodGet, r.Method == http.MethodHead:
		e.number = r.URL.Query().Get("request")
		if e.number == "" && function.Handshake {
			return e, s.readMessage(w, e, caller, function)
		}
		if !isNumber(e.number) {
			return e, fault(outcomeNotFound, http.StatusNotFound,
				"there is no such request: send a message with POST, and fetch its answer with GET from the Location that you got")
		}
		e.repeated = true
		return e, nil
	case function.ValueType == "":
		return e, notAllowed("GET, HEAD", "clients can only read the states of this function, with GET: messages need a valueType in the HTTP ingress")
	case r.Method == http.MethodPost, r.Method == http.MethodPut:
		return e, s.readMessage(w, e, caller, function)
	case r.Method == http.MethodOptions:
		if origin := r.Header.Get("WebHook-Request-Origin"); origin != "" {
			return e, handshake(origin)
		}
	}
	return e, notAllowed(allowedMethods, "send a message with POST")
}

// notAllowed is the answer to a request with another method than the allowed ones.
func notAllowed(allowed, detail string) *reply {
	refusal := fault(outcomeInvalid, http.StatusMethodNotAllowed, detail)
	refusal.header.Set("Allow", allowed)
	return refusal
}

// readMessage reads the headers and the body, and makes a message of them.
func (s *server) readMessage(w http.ResponseWriter, e *exchange, caller string, function *module.HTTPFunction) *reply {
	r := e.http
	if err := s.checkUnconditional(r, function); err != nil {
		return fault(outcomeInvalid, http.StatusBadRequest, err.Error())
	}
	key, err := idempotencyKey(r, function)
	if err != nil {
		return fault(outcomeInvalid, http.StatusBadRequest, err.Error())
	}
	typename, isJSON, err := e.forwarded.typeOf(r.Header.Get("Content-Type"), function)
	if err != nil {
		return fault(outcomeInvalid, http.StatusUnsupportedMediaType, err.Error())
	}
	// A function that takes whole requests takes forms too, which a web page can send without the consent of this server.
	if takesRequests(function) && !function.Anonymous && !e.forwarded.is() && isCrossOrigin(r) && !s.allowsPage(r) {
		return otherOrigin(r)
	}
	selected, err := selectFrom(r, function)
	if err != nil {
		return fault(outcomeInvalid, http.StatusBadRequest, err.Error())
	}
	if refusal := s.readBody(w, r, e); refusal != nil {
		return refusal
	}
	value, err := valueOf(typename, isJSON, e.body)
	if err != nil {
		return fault(outcomeInvalid, http.StatusBadRequest, err.Error())
	}
	// Headers are no part of the content, because senders sign each attempt anew, with its time.
	if selected.Query == "" {
		e.content = hash(typename, string(value))
	} else {
		e.content = hash(typename, string(value), selected.Query)
	}
	e.assignNumber(caller, key, function)
	metadata := protocol.Identified(e.messageID(key), e.began)
	if takesRequests(function) {
		value = selected.value(value)
	} else {
		metadata = appendPurpose(selected.appendMetadata(metadata), r.Header)
	}
	address, trace := e.address(), traceOf(r.Header)
	argument := protocol.AppendTypedValue(nil, typename, value)
	invocation := make([]byte, 0, trace.Size()+protocol.SizeInvocation(&address, argument, metadata...))
	e.message = &protocol.Envelope{Target: e.to, Invocation: protocol.AppendInvocation(trace.AppendTo(invocation), &address, argument, metadata...)}
	if err := s.service.app.Load().Sizes.CheckEnvelopes([]protocol.Envelope{*e.message}); err != nil {
		return fault(outcomeTooLarge, http.StatusRequestEntityTooLarge, err.Error())
	}
	e.status = web.Taken
	if function.Answer {
		e.status = web.Open
	}
	return nil
}

// assignNumber gives the request its number, which is the same for all requests with one key.
func (e *exchange) assignNumber(caller, key string, function *module.HTTPFunction) {
	e.keep = keepWithoutKey
	switch f := &e.forwarded; {
	case key != "":
		parts := []string{caller, e.to.Type.Namespace, e.to.Type.Name, e.to.ID, key}
		if function.Anonymous { // all clients share the keys, and a stranger must not use up the key of a delivery with another body
			parts = append(parts, string(e.content[:]))
		}
		number := hash(parts...)
		e.number, e.keep, e.repeated = hex.EncodeToString(number[:numberBytes]), e.server.KeepAnswers, true
	case f.is():
		e.number, e.repeated = f.number, !isNumberOf(f.number, caller, e.to)
	default:
		var random [numberBytes / 2]byte
		_, _ = rand.Read(random[:]) // it never fails
		e.number = numberOf(hex.EncodeToString(random[:]), caller, e.to)
	}
}

// messageID returns the id of the request's message. A key can be used again once its answer is forgotten, and that message needs another id.
// The id cannot be random, though: a function may be called before the commit, and must see the same id if the request is repeated after a
// crash. So the id comes of the content and of the current period of keepAnswers, in which a key makes at most one message. The periods of
// different keys begin at different times.
func (e *exchange) messageID(key string) string {
	id := e.address().Type.String()
	if key == "" {
		return id
	}
	offset, _ := strconv.ParseUint(e.number[:15], 16, 64) // the number has hexadecimal digits only
	period := (uint64(time.Now().UnixNano()) + offset) / uint64(e.keep)
	sum := hash(string(e.content[:]), strconv.FormatUint(period, 10))
	return id + "-" + hex.EncodeToString(sum[:8])
}

// hash is one for all texts, which cannot be told apart by where one ends.
func hash(texts ...string) (sum [sha256.Size]byte) {
	h := sha256.New()
	for _, text := range texts {
		h.Write(binary.AppendUvarint(nil, uint64(len(text))))
		_, _ = io.WriteString(h, text)
	}
	h.Sum(sum[:0])
	return sum
}

// numberOf makes a number for a request without a key. Its second half tells whose it is: every client can say at the admin address, as workers
// do, that a number is new, and must not replace the request of another one by that.
func numberOf(random, caller string, to protocol.Address) string {
	sum := hash(random, caller, to.Type.Namespace, to.Type.Name, to.ID)
	return random + hex.EncodeToString(sum[:numberBytes/2])
}

func isNumberOf(number, caller string, to protocol.Address) bool {
	return number == numberOf(number[:numberBytes], caller, to)
}

func isNumber(text string) bool {
	_, err := hex.DecodeString(text)
	return err == nil && len(text) == 2*numberBytes && strings.ToLower(text) == text
}

// idempotencyKey reads the key by which a client repeats a request; empty: it has none. The draft of the header wants it in quotes, and most
// clients leave them out.
func idempotencyKey(r *http.Request, function *module.HTTPFunction) (string, error) {
	name := "Idempotency-Key"
	if function.KeyHeader != "" && len(r.Header.Values(function.KeyHeader)) > 0 {
		name = function.KeyHeader
	}
	all := r.Header.Values(name)
	switch {
	case len(all) == 0 && r.Method == http.MethodPut:
		return "", errors.New("PUT needs an Idempotency-Key, because clients and proxies repeat it by themselves: send a key, or use POST")
	case len(all) == 0:
		return "", nil
	case len(all) > 1:
		return "", fmt.Errorf("there are several headers %s: send one", name)
	}
	key := strings.TrimSpace(all[0])
	if len(key) >= 2 && key[0] == '"' && key[len(key)-1] == '"' {
		key = strings.NewReplacer(`\"`, `"`, `\\`, `\`).Replace(key[1 : len(key)-1])
	}
	switch {
	case key == "":
		return "", fmt.Errorf("the %s is empty: leave the header out, or send a new key for each new request", name)
	case len(key) > longestKey:
		return "", fmt.Errorf("the %s has %d characters, %d are allowed", name, len(key), longestKey)
	case !utf8.ValidString(key):
		return "", fmt.Errorf("the %s is no text in UTF-8", name)
	}
	return key, nil
}

// wait is how long a client wants to wait for the answer, and may.
func (s *server) wait(h http.Header, f forwarded) time.Duration {
	if f.is() {
		return min(f.wait, s.Wait)
	}
	if wait, asked := preferredWait(h); asked {
		return min(wait, s.Wait)
	}
	return s.Wait
}

// preferredWait reads Prefer: wait=SECONDS, or respond-async. RFC 7240 has a server ignore the preferences that it does not understand.
func preferredWait(h http.Header) (wait time.Duration, asked bool) {
	for preference := range strings.SplitSeq(strings.Join(h.Values("Prefer"), ","), ",") {
		preference, _, _ = strings.Cut(preference, ";")
		name, value, _ := strings.Cut(preference, "=")
		switch strings.ToLower(strings.TrimSpace(name)) {
		case "respond-async":
			asked = true
		case "wait":
			seconds, err := strconv.ParseUint(strings.Trim(strings.TrimSpace(value), `"`), 10, 31)
			if err == nil || errors.Is(err, strconv.ErrRange) { // then seconds is the largest number
				return time.Duration(seconds) * time.Second, true
			}
		}
	}
	return 0, asked
}

// traceOf is the trace that a request belongs to; nil: none.
func traceOf(h http.Header) *protocol.Trace {
	parent := h.Get(protocol.TraceParent)
	if parent == "" {
		return nil
	}
	if t, ok := protocol.ParseTrace(parent, strings.Join(h.Values(protocol.TraceState), ",")); ok {
		return &t
	}
	return nil
}
