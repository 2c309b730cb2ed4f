package statefun

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// An answerLimit stops the copying of effects once the worker would refuse their answer. Otherwise one
// loop could use up the memory of the process.
type answerLimit struct {
	most    int64 // 0: the limit is not known
	credit  int64 // how much more may be copied before the answer is measured
	refusal error // nil until the answer is too large
}

func limitOf(most int64) answerLimit { return answerLimit{most: most, credit: most} }

// answerBytesOf returns the limit that a worker names in its request, or 0.
func answerBytesOf(r *http.Request) int64 {
	if named := r.Header[protocol.AnswerBytesHeader]; len(named) == 1 {
		most, _ := strconv.ParseInt(named[0], 10, 64)
		return most
	}
	return 0
}

// pieceBytes is about what a copied value adds to the lists of an answer, so that tiny effects count too.
const pieceBytes = 64

// charge counts bytes that are copied.
func (e *effects) charge(n int) {
	e.limit.credit -= int64(n) + pieceBytes
	if e.limit.credit < 0 && e.limit.most > 0 {
		e.measure()
	}
}

// measure goes by the exact size, so it refuses no answer that the worker would take.
func (e *effects) measure() {
	l := &e.limit
	l.credit = l.most / 4
	if l.refusal != nil || int64(protocol.SizeAnswer(&e.answer)) <= l.most {
		return
	}
	l.refusal = fmt.Errorf("%w of %d bytes: send less in one call", protocol.ErrAnswerTooLarge, l.most)
	e.lastTarget, e.lastEgress = checkedName{refusal: l.refusal}, checkedName{refusal: l.refusal}
}
