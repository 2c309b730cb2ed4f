package sf

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"maps"
	"net/http"
	"strings"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// sentKeys remembers digests of the application's recent requests with a key. A service takes a second
// request with one key for a repetition, so it answers as before, and does nothing.
type sentKeys struct {
	seed maphash.Seed

	mu       sync.Mutex
	requests map[uint64]sentRequest // by the service and the key
}

type sentRequest struct{ target, content, message uint64 }

// mostSentKeys bounds the memory. A mistake in the code comes again, so no key need be kept for long.
const mostSentKeys = 10_000

// shareSentKeys gives all functions of the application the same sentKeys.
func (f *function) shareSentKeys() {
	if f.sentKeys == nil {
		all := &sentKeys{seed: maphash.MakeSeed(), requests: map[uint64]sentRequest{}}
		for _, each := range f.builder.functions {
			each.sentKeys = all
		}
	}
}

// checkKey lets an equal request pass, which is what a key is for. It fails the call for what is surely
// another request. Another body alone may come of a message that its producer has repeated with a new time.
func (ctx *Context) checkKey(service statefun.TypeName, r statefun.Request, body []byte) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead { // They change nothing.
		return
	}
	s := ctx.turn.function.sentKeys
	path, _, _ := strings.Cut(r.Path, "?")
	at := maphash.Comparable(s.seed, [2]string{string(service), r.Key})
	now := sentRequest{
		target:  maphash.Comparable(s.seed, [2]string{cmp.Or(r.Method, http.MethodPost), path}),
		content: maphash.Comparable(s.seed, [2]string{r.Path, string(body)}),
		message: maphash.String(s.seed, statefun.MessageIDOf(ctx.sdk)),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	earlier, isOfTurn := ctx.turn.keys[at]
	isKnown := isOfTurn
	if !isOfTurn {
		earlier, isKnown = s.requests[at]
	}
	isRepeatedCall := !isOfTurn && earlier.message == now.message // The earlier call has had no effect.
	const advice = " with the Key of another request, so the service may ignore it: give each request its own Key, or none"
	switch {
	case !isKnown || isRepeatedCall || earlier.target == now.target && earlier.content == now.content:
	case earlier.target != now.target || isOfTurn && ctx.turn.function.batchOf == nil:
		_ = ctx.failAtMistake(fmt.Sprintf("sends a request to %s%s. The Key is %.100q", service, advice, r.Key))
	default:
		ctx.warnOfMistake("has sent a request to "+string(service)+advice, "key", r.Key)
	}
	if ctx.turn.keys == nil {
		ctx.turn.keys = map[uint64]sentRequest{}
	}
	ctx.turn.keys[at] = now
}

// keepKeys follows a handler that has returned no error. The requests of a call that fails never leave,
// so their keys stay free, as for the message that corrects an invalid one.
func (t *turn) keepKeys() {
	if t.keys == nil || t.hasFailed.Load() {
		return
	}
	s := t.function.sentKeys
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.requests) >= mostSentKeys {
		clear(s.requests)
	}
	maps.Copy(s.requests, t.keys)
}
