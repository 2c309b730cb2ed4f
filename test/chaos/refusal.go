package main

import (
	"bytes"
	"hash/fnv"
	"io"
	"net/http"
	"net/http/httptest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// The moods of a function that has not enough of something: time, places or room. A function in a program knows the first only.
const (
	moodWaits = "waits" // each input takes inputTime longer, one after the other, as with a database or a model behind it
	moodBusy  = "busy"  // more than atOnce calls at once are refused
	moodLater = "later" // the same, and refusals say when to come again
	moodPicks = "picks" // calls of half of the ids are refused, as by a rate limit
	moodLarge = "large" // an answer has answerPerInput bytes for each input, which are too many for more than a few
)

const (
	inputTime = 100 * time.Millisecond
	atOnce    = 4
	// largestAnswer is what the module of the command takes; an answer to more than two inputs is larger under moodLarge.
	largestAnswer  = 256 << 10
	answerPerInput = 100 << 10
)

// request is what a mood has to know of a call.
type request struct {
	id     string
	inputs int
}

// The numbers of fields in a request to a function, of the protocol's ToFunction, InvocationBatchRequest and Address.
const (
	fieldInvocation protowire.Number = 100
	fieldTarget     protowire.Number = 1
	fieldInputs     protowire.Number = 3
	fieldID         protowire.Number = 3
	// fieldUnknown is one that an answer does not have: whoever reads it passes over the bytes.
	fieldUnknown protowire.Number = 1000
)

// parseRequest finds the id and counts the inputs.
func parseRequest(body []byte) (r request) {
	each(body, fieldInvocation, func(invocation []byte) {
		each(invocation, fieldTarget, func(target []byte) {
			each(target, fieldID, func(id []byte) { r.id = string(id) })
		})
		each(invocation, fieldInputs, func([]byte) { r.inputs++ })
	})
	return r
}

// each visits the fields of one number in a message; what is no message has none.
func each(message []byte, number protowire.Number, visit func(value []byte)) {
	for len(message) > 0 {
		found, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return
		}
		message = message[n:]
		n = protowire.ConsumeFieldValue(found, kind, message)
		if n < 0 {
			return
		}
		if found == number && kind == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(message)
			visit(value)
		}
		message = message[n:]
	}
}

// scarce answers a call under one of these moods.
func (h *host) scarce(mood string, w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	call := parseRequest(body)
	calls := h.calls.Add(1)
	defer h.calls.Add(-1)
	switch {
	case (mood == moodBusy || mood == moodLater) && calls > atOnce, mood == moodPicks && picked(call.id):
		if mood == moodLater {
			w.Header().Set("Retry-After", "1")
		}
		w.WriteHeader(http.StatusTooManyRequests)
		return
	case mood == moodWaits:
		if !process.Pause(r.Context(), time.Duration(call.inputs)*inputTime) {
			return
		}
	case mood == moodBusy, mood == moodLater:
		if !process.Pause(r.Context(), inputTime) { // or hardly two calls would meet
			return
		}
	case mood == moodLarge:
		h.answerTooMuch(call, w, r)
		return
	}
	h.functions.ServeHTTP(w, r)
}

// picked tells the ids whose calls are refused.
func picked(id string) bool {
	sum := fnv.New32a()
	_, _ = sum.Write([]byte(id)) // never fails
	return sum.Sum32()%2 == 0
}

// answerTooMuch carries a call out and adds bytes to its answer.
func (h *host) answerTooMuch(call request, w http.ResponseWriter, r *http.Request) {
	answer := httptest.NewRecorder()
	h.functions.ServeHTTP(answer, r)
	w.Header().Set("Content-Type", answer.Header().Get("Content-Type"))
	w.WriteHeader(answer.Code)
	body := answer.Body.Bytes()
	if answer.Code == http.StatusOK {
		body = protowire.AppendTag(body, fieldUnknown, protowire.BytesType)
		body = protowire.AppendBytes(body, make([]byte, call.inputs*answerPerInput))
	}
	_, _ = w.Write(body)
}

func functionWaits(h *hazard) { h.mood(moodWaits, 3*time.Second, 8*time.Second) }
func functionPicks(h *hazard) { h.mood(moodPicks, 2*time.Second, 8*time.Second) }
func functionLarge(h *hazard) { h.mood(moodLarge, 3*time.Second, 8*time.Second) }

// functionBusy lets every second of these faults say when to come again.
func functionBusy(h *hazard) {
	mood := moodBusy
	if h.random.IntN(2) == 0 {
		mood = moodLater
	}
	h.note("it is %s", mood)
	h.mood(mood, 3*time.Second, 8*time.Second)
}
