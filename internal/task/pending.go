package task

import (
	"errors"
	"iter"
	"maps"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// PendingRows writes, reads and counts the copies of messages in the changelog.
type PendingRows struct {
	rows    *rows.Overlay
	count   Rows           // the sums over all queues, with the rows that are not committed
	copied  map[string]int // the rows that have an origin, by topic
	inFront bool           // pushFront has written a row. Until then, rows were written only at cuts
}

// Rows counts the pending rows of a partition.
type Rows struct {
	Pending int   // messages that are copied into the changelog
	Stored  int   // those of them that are only on disk
	Bytes   int64 // of the invocations of all of them, and what tells where they come from
}

// Count counts the pending rows.
func (p *PendingRows) Count() Rows { return p.count }

// Copied tells for each ingress topic how many of its records were copied into pending rows and are not done; one with several targets
// counts for each. Rows of versions that kept no origin are missing.
func (p *PendingRows) Copied() iter.Seq2[string, int] { return maps.All(p.copied) }

// put writes the row of a message that has got its number.
func (p *PendingRows) put(q *Queue, m *message, millis int64) {
	target := q.Address()
	p.countRow(q, m, 1)
	p.rows.Put(pendingKey(target, m.seq), pendingRow(target, m.invocation, m.origin, millis))
}

func (p *PendingRows) delete(q *Queue, m *message) {
	p.rows.Put(pendingKey(q.Address(), m.seq), nil)
	p.countRow(q, m, -1)
}

// countRow counts the pending row of a message, or with -1 no longer.
func (p *PendingRows) countRow(q *Queue, m *message, n int) {
	bytes := int64(n * (len(m.invocation) + m.origin.size(q.Type)))
	q.rows += int32(n)
	p.count.Pending += n
	p.count.Bytes += bytes
	q.use.Rows += bytes
	if m.origin.size(q.Type) > 0 { // else the row does not have it, and would not be taken off
		p.copied[m.origin.Topic] += n
	}
}

// countCopied counts a pending row that stays on disk for the topic that it came from.
func (p *PendingRows) countCopied(envelope []byte) error {
	e, err := protocol.ParseEnvelope(envelope)
	if err != nil {
		return err
	}
	if content, _ := findOrigin(e.Invocation); content != nil {
		if o := parseOrigin(content); o != nil {
			p.copied[o.Topic]++
		}
	}
	return nil
}

// uncommittedFront counts the messages from pushFront that have to stay in memory, because the store
// does not have their rows yet.
func (p *PendingRows) uncommittedFront(q *Queue) (n int) {
	for ; p.inFront && n < len(q.head); n++ {
		if _, collected := p.rows.Uncommitted(pendingKey(q.Address(), q.head[n].seq)); !collected {
			break
		}
	}
	return n
}

// scanStored visits the first rows of a queue that are only in the store. Until the next commit, the
// store also has those that an operator has taken out of the queue.
func (p *PendingRows) scanStored(q *Queue, limit int, visit func(key, value []byte) error) error {
	left := min(limit, int(q.stored))
	if left <= 0 {
		return nil
	}
	_, to := state.PrefixRange(state.PendingPrefix(q.Address()))
	err := p.rows.Store.Scan(pendingKey(q.Address(), q.storedSeq), to, 0, func(key, value []byte) error {
		if p.rows.IsDeleted(key) {
			return nil
		}
		left--
		if err := visit(key, value); err != nil || left > 0 {
			return err
		}
		return rows.ErrEnough
	})
	if errors.Is(err, rows.ErrEnough) {
		return nil
	}
	return err
}

func pendingKey(a protocol.Address, seq uint64) []byte {
	const seqBytes = 8
	return state.AppendPendingKey(make([]byte, 0, rows.KeyRoom(&a)+seqBytes), a, seq)
}

func pendingRow(target protocol.Address, invocation []byte, origin *Origin, arrivedMillis int64) []byte {
	const versionAndTime = 9
	row := make([]byte, 0, versionAndTime+protocol.SizeEnvelope(target, len(invocation)+origin.size(target.Type)))
	row = state.AppendPending(row, state.Pending{Arrived: time.UnixMilli(arrivedMillis)})
	return origin.append(protocol.AppendEnvelope(row, protocol.Envelope{Target: target, Invocation: invocation}), target.Type)
}

func decodePending(key, value []byte) (message, error) {
	_, seq, err := state.ParsePendingKey(key)
	if err != nil {
		return message{}, err
	}
	p, err := state.ParsePending(value)
	if err != nil {
		return message{}, err
	}
	e, err := protocol.ParseEnvelope(p.Envelope)
	if err != nil {
		return message{}, err
	}
	invocation, origin := CutOrigin(e.Invocation)
	return message{invocation: append([]byte(nil), invocation...), origin: origin, seq: seq, arrived: p.Arrived.UnixMilli(), time: p.Arrived.UnixMilli()}, nil
}
