package lookback

import (
	"context"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const (
	// listBytes bounds the calls of an answer, of which the first may be larger, and listGaps its gaps.
	listBytes, listGaps = 4 << 20, 1000
	// clocksDiffer is by how much the times of neighbouring pages may be out of order: several workers write them.
	clocksDiffer = 10 * time.Second
	// lookAhead is how long a list searches all partitions together for calls before its To that lie behind younger ones.
	lookAhead = time.Second
)

// list is one answer that is being put together.
type list struct {
	q          *control.CallQuery
	partitions []*partition
	positions  []position // of partitions
	starts     []int64    // for the query's To; nil: not asked for
	ends       []int64    // likewise for its From
	answer     control.CallPage
	bytes      int
}

// Calls returns a page of the calls that a query selects. Partitions take turns transaction by transaction, so a call may be on the page after
// one of another partition that is a moment older. The calls of an address keep their order.
func Calls(ctx context.Context, topic Topic, q control.CallQuery) (control.CallPage, error) {
	s, err := look(ctx, topic)
	if err != nil {
		return control.CallPage{}, err
	}
	l := &list{q: &q}
	if q.ID != nil {
		l.partitions = []*partition{s.partition(s.partitionOf(*q.ID), windowBytes)}
	} else {
		for id := range s.end {
			l.partitions = append(l.partitions, s.partition(int32(id), min(windowBytes, windowsBytes/len(s.end))))
		}
	}
	if l.positions, err = parseCursor(q.After, len(l.partitions)); err != nil {
		return control.CallPage{}, err
	}
	if err := l.fill(ctx); err != nil {
		return control.CallPage{}, err
	}
	if q.ID == nil {
		sortCalls(l.answer.Calls)
	}
	l.answer.Next = cursorOf(l.positions)
	return l.answer, nil
}

// sortCalls puts the newest call first. The calls of an address stay in their order, also where their times say otherwise.
func sortCalls(calls []recording.Call) {
	byAddress := map[protocol.Address][]recording.Call{}
	for _, c := range calls {
		byAddress[c.Target] = append(byAddress[c.Target], c)
	}
	slices.SortStableFunc(calls, func(a, b recording.Call) int { return b.Time.Compare(a.Time) })
	for i := range calls {
		own := byAddress[calls[i].Target]
		calls[i], byAddress[own[0].Target] = own[0], own[1:]
	}
}

func (s *snapshot) partitionOf(id string) int32 {
	return int32(protocol.KeyHash(id) % uint32(len(s.end)))
}

// fill takes one step even if time is over, so that the next answer gets further.
func (l *list) fill(ctx context.Context) (err error) {
	for i := l.turn(); i >= 0; i = l.turn() {
		p, at, full := l.partitions[i], &l.positions[i], false
		if at.stage == unopened {
			err = l.open(ctx, p, at)
		} else {
			full, err = l.step(ctx, p, at)
		}
		if at.stage == finished || p.bytes > p.room && len(l.partitions) > 1 {
			p.forget(0)
		}
		if err != nil || full || len(l.answer.Gaps) >= listGaps || !l.q.Until.IsZero() && time.Now().After(l.q.Until) {
			return err
		}
	}
	return nil
}

// turn is the partition that has the newest page, or of which that is not known yet; -1: all are finished.
func (l *list) turn() int {
	newest := -1
	for i, at := range l.positions {
		switch {
		case at.stage == unopened:
			return i
		case at.stage == reading && (newest < 0 || at.millis > l.positions[newest].millis):
			newest = i
		}
	}
	return newest
}

// open finds the newest page of a partition that may have calls of the query.
func (l *list) open(ctx context.Context, p *partition, at *position) error {
	start, err := l.start(ctx, p)
	switch {
	case err != nil:
		return err
	case start == nil:
		return l.goOn(ctx, p, at, nil)
	}
	*at = position{stage: reading, offset: start.offset, millis: max(start.time.UnixMilli(), 0)}
	return nil
}

// start returns the last page of the first transaction from which on all are well behind the query's To; nil: the list begins at the end.
func (l *list) start(ctx context.Context, p *partition) (start *page, err error) {
	if l.q.To.IsZero() {
		return nil, nil
	}
	if l.starts == nil {
		if l.starts, err = p.topic.Since(ctx, l.q.To.Add(clocksDiffer)); err != nil {
			return nil, err
		}
	}
	d, err := p.divide(ctx, l.q.To.Add(clocksDiffer), l.starts[p.id], lookAhead/time.Duration(len(l.partitions)))
	if err != nil || d.unfinished {
		return nil, err
	}
	offset := d.offset
	if d.late != nil {
		offset = d.late.offset + 1
	}
	for ; ; offset = start.offset + 1 {
		next, err := p.from(ctx, offset)
		if next == nil || start != nil && !next.time.Equal(start.time) {
			return start, err
		}
		start = next
	}
}

// step takes the calls of one page, and reports whether the answer had no room for one of them.
func (l *list) step(ctx context.Context, p *partition, at *position) (full bool, err error) {
	current, err := p.before(ctx, at.offset+1)
	if err != nil {
		return false, err
	}
	if current == nil || current.offset != at.offset { // deleted since the last answer
		g := p.gap(control.GapBeginning, beginning)
		g.To, at.stage = new(time.UnixMilli(at.millis+1).UTC()), finished
		l.addGap(g)
		return false, nil
	}
	entries := current.unpack()
	for ; at.taken < int64(len(entries)); at.taken++ {
		if !l.add(p, &entries[int64(len(entries))-1-at.taken]) {
			return true, nil
		}
	}
	return false, l.goOn(ctx, p, at, current)
}

// goOn moves to the page before one, or to the last page, and tells the gap in between.
func (l *list) goOn(ctx context.Context, p *partition, at *position, later *page) error {
	offset := p.end[p.id]
	if later != nil {
		offset = later.offset
	}
	earlier, err := p.before(ctx, offset)
	if err != nil {
		return err
	}
	if g := p.between(l.q, earlier, later); g != nil {
		l.addGap(g)
	}
	*at = position{stage: finished}
	if earlier == nil {
		return nil
	}
	if earlier.err == nil && earlier.time.Add(clocksDiffer).Before(l.q.From) {
		if over, err := l.isOver(ctx, p, earlier); over || err != nil {
			return err
		}
	}
	*at = position{stage: reading, offset: earlier.offset, millis: max(earlier.time.UnixMilli(), 0)}
	return nil
}

// isOver reports whether all pages before one are older than the query's From. The time of that page does not tell: its clock may be behind.
func (l *list) isOver(ctx context.Context, p *partition, current *page) (over bool, err error) {
	if l.ends == nil {
		if l.ends, err = p.topic.Since(ctx, l.q.From); err != nil {
			return false, err
		}
	}
	return current.offset < l.ends[p.id], nil
}

func (l *list) addGap(g *control.Gap) {
	if (g.To == nil || !g.To.Before(l.q.From)) && (g.From == nil || l.q.To.IsZero() || g.From.Before(l.q.To)) {
		l.answer.Gaps = control.AddGaps(l.answer.Gaps, *g)
	}
}

// add adds a call if the query selects it, and reports false if the answer has no room for it.
func (l *list) add(p *partition, e *recording.Entry) bool {
	call, err := selected(l.q, e)
	if err != nil {
		l.skipped(p, e, control.GapUnreadable, unreadable(err))
	}
	if call == nil {
		return true
	}
	if l.q.Wrote != "" && !wrote(call, l.q) {
		if hidesRecords(call) {
			l.skipped(p, e, control.GapHidden, "calls whose output is masked, or was too large to record, were not searched")
		}
		return true
	}
	size := len(e.Request) + len(e.Answer) + len(e.Note)
	if n := len(l.answer.Calls); n >= l.q.Limit || n > 0 && l.bytes+size > listBytes {
		return false
	}
	l.answer.Calls, l.bytes = append(l.answer.Calls, *call), l.bytes+size
	return true
}

// skipped tells of a call that the query may be about. There may be very many, so each widens the gap of the others.
func (l *list) skipped(p *partition, e *recording.Entry, kind control.GapKind, reason string) {
	g := p.gap(kind, reason)
	g.From, g.To = new(e.Time.UTC()), new(e.Time.UTC())
	if i := slices.IndexFunc(l.answer.Gaps, func(known control.Gap) bool { return known.Reason == reason }); i >= 0 {
		if known := l.answer.Gaps[i].From; kind == control.GapHidden && known.After(e.Time) {
			g.To = known
		}
	}
	l.addGap(g)
}

// selected returns the call of an entry if it is of the query's time, outcome and addresses, else nil. The call keeps nothing of its page in memory.
func selected(q *control.CallQuery, e *recording.Entry) (*recording.Call, error) {
	if e.Time.Before(q.From) || !q.To.IsZero() && !e.Time.Before(q.To) || q.Outcome != 0 && e.Outcome != q.Outcome {
		return nil, nil
	}
	if q.Function != (protocol.TypeName{}) {
		target, err := e.Target()
		if err != nil || target.Type != q.Function || q.ID != nil && target.ID != *q.ID {
			return nil, err
		}
	}
	own := *e
	own.Request, own.Answer = slices.Clone(e.Request), slices.Clone(e.Answer)
	call, err := own.Call()
	if err != nil {
		return nil, err
	}
	if q.Masks != nil {
		call.Mask(q.Masks)
	}
	return &call, nil
}

// wrote reports whether a call has sent a record to the query's topic, with its key.
func wrote(c *recording.Call, q *control.CallQuery) bool {
	return slices.ContainsFunc(c.Answer.Egresses, func(m protocol.EgressMessage) bool {
		r, is := RecordOf(m.Argument)
		return is && r.Topic == q.Wrote && (q.Key == "" || r.Key == q.Key)
	})
}

func hidesRecords(c *recording.Call) bool {
	return c.Partial && c.Outcome == recording.Answered || slices.ContainsFunc(c.Answer.Egresses, func(m protocol.EgressMessage) bool {
		typename, _, was, _ := protocol.ParseTypedValue(m.Argument) // what cannot be read is no record
		return typename == recording.HiddenType && protocol.IsKafkaOutput(string(was))
	})
}

// RecordOf returns the Kafka record or tombstone that the argument of a message to an egress is, if it is one.
func RecordOf(argument []byte) (r protocol.KafkaProducerRecord, is bool) {
	typename, _, value, err := protocol.ParseTypedValue(argument)
	if err != nil || !protocol.IsKafkaOutput(typename) {
		return r, false
	}
	r, err = protocol.ParseKafkaProducerRecord(value)
	return r, err == nil
}
