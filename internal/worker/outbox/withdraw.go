package outbox

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A sender can take back all of its rows that have one mark. There may be thousands, so its transaction gets only one more row: the withdrawal. That row
// is about the rows before it, and is removed together with the last row that has the mark. So each owner of the partition finds both or neither.

// A Mark is a digest that some rows of one sender share. The zero value is no mark.
type Mark [16]byte

// withdrawalStart is that of a record for the topic +, as partStart is, but with an empty key. The mark follows.
const withdrawalStart = "\x01\x01+\x01\x00\x00\x00"

// ParseWithdrawal returns the mark that a payload withdraws.
func ParseWithdrawal(payload []byte) (mark Mark, isWithdrawal bool) {
	rest, isWithdrawal := bytes.CutPrefix(payload, []byte(withdrawalStart))
	if isWithdrawal {
		copy(mark[:], rest)
	}
	return mark, isWithdrawal
}

// marked is what a box has of one mark.
type marked struct {
	rows        int
	withdrawals []Item // without their payloads
}

// Withdraw puts a withdrawal into the next transaction, for each target that has rows with the mark.
func (p *Partition) Withdraw(now time.Time, sender string, mark Mark) {
	for target, b := range p.boxes {
		if b.marks[mark].rows > 0 {
			p.Put(now, sender, target, append([]byte(withdrawalStart), mark[:]...))
		}
	}
}

// noteMark counts a row that has a mark, and remembers a withdrawal.
func (p *Partition) noteMark(target string, item *Item) {
	mark, isWithdrawal := ParseWithdrawal(item.Payload)
	if !isWithdrawal && p.all.MarkOf != nil {
		mark = p.all.MarkOf(item.Sender, item.Payload)
	}
	if mark == (Mark{}) || p.all.counts(target) { // A Lane knows no withdrawals.
		return
	}
	b := p.boxes[target]
	m := b.marks[mark]
	if isWithdrawal {
		m.withdrawals = append(m.withdrawals, Item{Seq: item.Seq, Bytes: item.Bytes})
	} else {
		m.rows++
	}
	b.marks[mark] = m
}

// unmark notes that a row is removed. If it was the last one with its mark, unmark returns the withdrawals that go with it.
func (b *box) unmark(mark Mark) []Item {
	m := b.marks[mark]
	if m.rows > 1 {
		m.rows--
		b.marks[mark] = m
		return nil
	}
	delete(b.marks, mark)
	return m.withdrawals
}

// sweptRows is how many rows a sweeper gives to the loop at once.
const sweptRows = 1000

// A sweeper is the Deliverer for a target that the module lacks. It only removes the rows that are withdrawn. All others wait for the module.
type sweeper struct {
	Config
	markOf  func(sender string, payload []byte) Mark
	since   time.Time
	woken   chan struct{}
	next    uint64 // the first row that was not read
	waiting map[Mark][]Result
}

// Run removes withdrawn rows until ctx is done.
func (s *sweeper) Run(ctx context.Context) {
	for ctx.Err() == nil {
		withdrawn, err := s.read()
		if err != nil && ctx.Err() == nil {
			s.Failed(fmt.Errorf("partition %d: read the rows for egress %s: %w", s.Partition, s.Target, err))
			return
		}
		for some := range slices.Chunk(withdrawn, sweptRows) {
			s.Settled(ctx, some)
		}
		select {
		case <-s.woken:
		case <-ctx.Done():
		}
	}
}

// read reads the new rows, and returns the rows that these withdraw.
func (s *sweeper) read() (withdrawn []Result, err error) {
	last := map[string]Mark{} // of each sender's last row, to which its parts belong
	_, to := state.PrefixRange(state.OutboxPrefix(s.Target))
	err = s.Store.Scan(state.OutboxKey(s.Target, s.next), to, 0, func(key, value []byte) error {
		_, seq, err := state.ParseOutboxKey(key)
		if err != nil {
			return err
		}
		s.next = seq + 1
		row, _ := state.ParseOutbox(value) // A row that cannot be read has no mark, and is kept.
		item := Item{Seq: seq, Bytes: len(key) + len(value)}
		_, isPart := ParsePart(row.Payload)
		if !isPart {
			last[row.Sender] = s.markOf(row.Sender, row.Payload)
		}
		mark := last[row.Sender]
		rows := s.waiting[mark]
		switch of, isWithdrawal := ParseWithdrawal(row.Payload); {
		case isWithdrawal:
			withdrawn = append(withdrawn, s.waiting[of]...)
			delete(s.waiting, of)
		case mark == Mark{}:
		case isPart:
			rows[len(rows)-1].Parts = append(rows[len(rows)-1].Parts, item)
		default:
			s.waiting[mark] = append(rows, Result{Item: item, Mark: mark})
		}
		return nil
	})
	return withdrawn, err
}

// Wake makes Run look for new withdrawals.
func (s *sweeper) Wake() {
	select {
	case s.woken <- struct{}{}:
	default:
	}
}

// Oldest returns when the first row was put that the partition was opened with.
func (s *sweeper) Oldest() (time.Time, bool) { return s.since, !s.since.IsZero() }
