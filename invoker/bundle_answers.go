package invoker

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// roomPatience is how long an answer may wait for room while others come behind it on the same connection.
const roomPatience = 100 * time.Millisecond

// answersPiece is how many bytes the small answers of a bundle share. The worker copies all that it
// keeps beyond the transaction, so the limits of calls and transactions bound the pieces that are alive.
const answersPiece = 2 << 10

// bundleReaders read many small answers with one read.
var bundleReaders = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 32<<10) }}

// readAnswers reads the answers as they come. The read time-out is for silence: each answer must have begun by then.
func (b *Bundle) readAnswers(cn *conn, silence time.Time) error {
	body := &cn.answer.body
	body.limit = math.MaxInt64 // each answer has the limit of its own
	r := bundleReaders.Get().(*bufio.Reader)
	r.Reset(body)
	cn.beforeRead = func() {
		// Bytes that the server has announced are on their way, and belong to answers that are ready too. Bundles would become ever smaller
		// if answers that were written together were delivered apart.
		if body.left <= 0 || body.left > 2*bundleBytes {
			b.flush()
		}
	}
	defer func() {
		cn.beforeRead = nil
		r.Reset(nil)
		bundleReaders.Put(r)
	}()
	for b.unsettled > 0 {
		cn.deadline = silence
		head, err := r.Peek(answerHead)
		if err != nil {
			return err
		}
		cn.deadline = b.deadline
		if err := b.readAnswer(cn, r, head); err != nil {
			return err
		}
	}
	if !body.ended || r.Buffered() > 0 {
		cn.hurry()
		if _, err := r.Peek(1); !errors.Is(err, io.EOF) {
			return nil
		}
	}
	cn.keep = cn.answer.reusable()
	return nil
}

// answerHead is the bytes before each answer: its number, the seconds to wait, its status and its length.
const answerHead = 12

// readAnswer reads one answer, whose head is the next thing in r, and settles its call.
func (b *Bundle) readAnswer(cn *conn, r *bufio.Reader, head []byte) error {
	number, length := binary.BigEndian.Uint32(head), int64(binary.BigEndian.Uint32(head[8:]))
	after, status := time.Duration(binary.BigEndian.Uint16(head[4:]))*time.Second, int(binary.BigEndian.Uint16(head[6:]))
	if _, err := r.Discard(answerHead); err != nil {
		return err
	}
	if number >= uint32(b.calls) || b.settled[number] {
		return fmt.Errorf("%w: it answers call %d, which was not sent or has an answer", errMalformed, number)
	}
	c, at := b.caller, int(number)
	switch {
	case status < 200 || status > 599:
		return fmt.Errorf("%w: call %d has status %d", errMalformed, number, status)
	case status == protocol.AnswerTooLargeStatus, status == http.StatusOK && length > c.rules.answerBytes:
		b.fail(at, &Error{Kind: KindAnswerTooLarge, Err: tooLarge(c.rules.answerBytes)})
		return skip(r, length)
	case status != http.StatusOK:
		text := make([]byte, min(length, textBytes(status)))
		if _, err := io.ReadFull(r, text); err != nil {
			return err
		}
		failure := refusal(status, c.endpoint.HideURLSecrets(oneLine(text)), min(after, longestRetryAfter), after > 0)
		if status == http.StatusRequestEntityTooLarge {
			failure = &Error{Kind: KindRequestTooLarge, Status: status, Err: ErrTooLarge}
		}
		c.noteWiring(cn, failure)
		b.fail(at, failure)
		return skip(r, length-int64(len(text)))
	case length > freeBytes:
		return b.readLarge(r, at, length)
	}
	body := b.memory.Take(int(length), answersPiece)
	if _, err := io.ReadFull(r, body); err != nil {
		return err
	}
	c.bodies.read(len(body))
	b.settle(Outcome{Number: at, Answered: true, Body: body})
	return nil
}

// readLarge reads an answer that needs room. If there is none soon, the call is sent by itself, where it holds up no others, and so
// are those that follow.
func (b *Bundle) readLarge(r *bufio.Reader, number int, length int64) error {
	b.flush() // earlier answers hold room until they are applied
	room := share{bodies: b.caller.bodies, ctx: context.Background(), deadline: time.Now()}
	if b.target.bundling.taken.Load() { // else one has waited in vain already
		room.deadline = room.deadline.Add(roomPatience)
	}
	defer room.close()
	body := []byte{}
	for int64(len(body)) < length {
		if len(body) == cap(body) {
			size := min(length, max(trustBytes, 2*int64(cap(body))))
			if err := room.grow(size); err != nil {
				b.target.bundling.refuse(time.Now())
				b.fail(number, nil)
				return skip(r, length-int64(len(body)))
			}
			body = append(make([]byte, 0, size), body...)
		}
		n, err := r.Read(body[len(body):cap(body)])
		if body = body[:len(body)+n]; err != nil {
			return err
		}
	}
	room.become(len(body))
	b.settle(Outcome{Number: number, Answered: true, Body: body})
	return nil
}

func skip(r io.Reader, n int64) error {
	_, err := io.CopyN(io.Discard, r, n)
	return err
}
