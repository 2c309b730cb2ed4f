package runs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

type spec = *statefun.ValueSpec[[]byte]

// specs are the states that each address of a workflow has.
type specs struct {
	status, journal, inbox, early, ended, history spec

	keepFailed time.Duration
}

func newSpecs(keep, keepFailed time.Duration) specs {
	state := func(name string, t statefun.TypeName, expiration ...statefun.Expiration) spec {
		return statefun.ValueOf(name, statefun.Bytes(t), expiration...)
	}
	return specs{
		status: state(wire.StatusState, wire.StatusType), journal: state(wire.JournalState, wire.JournalType), inbox: state(wire.InboxState, wire.InboxType),
		early:   state(wire.EarlyState, wire.InboxType, statefun.ExpireAfterWrite(keep)),
		ended:   state(wire.EndedState, wire.EndedType, statefun.ExpireAfterWrite(keep)),
		history: state(wire.HistoryState, wire.HistoryType, statefun.ExpireAfterWrite(keepFailed)), keepFailed: keepFailed,
	}
}

// alwaysRead leaves out the history, which is large and seldom needed.
func (s *specs) alwaysRead() []spec { return []spec{s.status, s.journal, s.inbox, s.early, s.ended} }

func pageName(of string, i int) string { return of + "_" + strconv.Itoa(i+1) }

// page returns the state of a page, from 0. Pages are declared when a run needs them, so that short runs
// do not pay for them.
func (s *specs) page(of string, i int) spec {
	if of == wire.HistoryState {
		return statefun.ValueOf(pageName(of, i), statefun.Bytes(wire.PageType), statefun.ExpireAfterWrite(s.keepFailed))
	}
	return statefun.ValueOf(pageName(of, i), statefun.Bytes(wire.PageType))
}

// states are those of an address during a call.
type states struct {
	specs *specs
	ctx   *statefun.Context

	status []byte
	j      *journal // nil unless a run is under way
	damage error    // why j has only its head
	box    inbox
	end    *ended
	ends   []*wire.End // of this call. The worker counts them whenever they are written.

	past                      *journal // the head of the history, or all of it if isPastChanged
	isPastRead, isPastChanged bool

	was   map[spec][]byte
	pages int // how many the stored journal has
}

// read reads all but the journal, and returns the head of that.
func (s *states) read() (head []byte, err error) {
	s.was = make(map[spec][]byte, 5)
	for _, state := range s.specs.alwaysRead() {
		if s.was[state], err = state.Get(s.ctx); err != nil {
			return nil, err
		}
	}
	s.status, head = s.was[s.specs.status], s.was[s.specs.journal]
	box := s.was[s.specs.inbox]
	if box == nil {
		box = s.was[s.specs.early]
	}
	if box != nil {
		err = json.Unmarshal(box, &s.box)
	}
	if end := s.was[s.specs.ended]; end != nil && head == nil && err == nil {
		err = json.Unmarshal(end, &s.end)
	}
	if err != nil {
		return nil, fmt.Errorf("read the states of the run: %w", err)
	}
	return head, nil
}

func (s *states) readJournal(head []byte) (err error) {
	if s.j, err = readHead(head); err != nil {
		return err
	}
	log, err := s.logOf(s.j, 0)
	if err == nil {
		s.damage = s.j.complete(log)
	}
	return err
}

// logOf returns the pages of the stored journal in one piece, from an offset on.
func (s *states) logOf(head *journal, offset int) ([]byte, error) {
	first := 0
	for ; first < len(head.Pages) && offset > 0 && offset >= head.Pages[first]; first++ {
		offset -= head.Pages[first]
	}
	pages, err := s.readPages(wire.JournalState, first, len(head.Pages))
	log := slices.Concat(pages...)
	return log[min(offset, len(log)):], err
}

// askForNextPage declares a page of a long journal before it is needed. A call that asks for it at its
// end loses its run, so each page would cost a replay.
func (s *states) askForNextPage() (err error) {
	if s.pages > 1 {
		_, err = s.specs.page(wire.JournalState, s.pages).Get(s.ctx)
	}
	return err
}

func (s *states) readPages(of string, first, count int) (pages [][]byte, err error) {
	for i := first; i < count; i++ { // It goes on after an error, so that the worker is asked for all pages at once.
		page, failed := s.specs.page(of, i).Get(s.ctx)
		pages, err = append(pages, page), cmp.Or(err, failed)
	}
	return pages, err
}

// replace puts a journal without pages in the place of the last run.
func (s *states) replace(j *journal) {
	s.j, s.end = j, nil
	s.setHistory(nil)
}

func (s *states) setHistory(h *journal) { s.past, s.isPastRead, s.isPastChanged = h, true, true }

// lastEnd returns how the last run has ended, or nil if there is none or a run is under way. A failed run
// is known for longer than its result, so that its start does not run it again.
func (s *states) lastEnd() (*ended, error) {
	if s.j != nil || s.end != nil {
		return s.end, nil
	}
	h, err := s.readHistory(false)
	if h == nil {
		return nil, err
	}
	return &ended{State: h.End.State, At: h.End.At, Asked: h.Asked, Alike: h.Alike, Run: h.Run, First: h.First, Result: packFailure(h.End.Reason)}, nil
}

// readHistory returns nil if there is none, and with an error. Only a whole history has all its entries.
func (s *states) readHistory(whole bool) (*journal, error) {
	if s.isPastChanged || s.isPastRead && !whole {
		return s.past, nil
	}
	head, err := s.specs.history.Get(s.ctx)
	if head == nil || err != nil {
		s.isPastRead = err == nil
		return nil, err
	}
	h, err := readHead(head)
	if err == nil && (h.End == nil || h.Ahead > len(h.Unread)) {
		err = errDamaged
	}
	if err == nil && whole {
		var pages [][]byte
		if pages, err = s.readPages(wire.HistoryState, 0, len(h.Pages)); err == nil {
			err = h.complete(slices.Concat(pages...))
		}
	}
	if err != nil {
		return nil, err
	}
	s.past, s.isPastRead = h, true
	return h, nil
}

// amendHistory changes the history. A damaged one cannot be retried, so it needs no change.
func (s *states) amendHistory(amend func(*journal)) error {
	h, err := s.readHistory(true)
	if h != nil {
		amend(h)
		s.setHistory(h)
	}
	if errors.Is(err, errDamaged) {
		return nil
	}
	return err
}

// write writes the states that have changed, and returns the head of the journal.
func (s *states) write() (head []byte, err error) {
	head = s.was[s.specs.journal]
	if s.damage == nil {
		if head, err = s.store(wire.JournalState, s.j, wire.HeadBytes, s.pages); err != nil {
			return nil, err
		}
	}
	now := map[spec][]byte{s.specs.journal: head, s.specs.status: s.status, s.specs.ended: s.encodeEnd()}
	switch {
	case s.box.count() == 0:
	case s.j == nil: // Signals that wait for a start expire.
		now[s.specs.early] = encode(&s.box)
	default:
		now[s.specs.inbox] = encode(&s.box)
	}
	for _, state := range s.specs.alwaysRead() {
		if now[state] == nil && s.was[state] != nil {
			state.Remove(s.ctx)
		} else if !bytes.Equal(now[state], s.was[state]) {
			state.Set(s.ctx, now[state])
		}
	}
	if s.isPastChanged {
		err = s.writeHistory()
	}
	return head, err
}

func (s *states) encodeEnd() []byte {
	switch {
	case len(s.ends) == 0 && s.end == nil:
		return nil
	case len(s.ends) == 0:
		return s.was[s.specs.ended]
	case s.end == nil: // Another run has begun in this call. The worker still has to learn of the end.
		last := s.ends[len(s.ends)-1]
		return encode(&ended{State: last.State, At: last.At, Run: last.Run, Ends: s.ends})
	}
	s.end.Ends = s.ends
	return encode(s.end)
}

// store moves a head that has grown beyond limit to the pages, and returns the head. It removes the pages
// that the journal had before, and no longer needs. The journal may be nil.
func (s *states) store(of string, j *journal, limit, had int) (head []byte, err error) {
	count := 0
	if j != nil {
		head = j.head()
		if len(head) > limit && len(head)-len(encode(j.Callers)) > limit { // The callers stay in the head.
			err = s.moveToPages(of, j)
			head = j.head()
		}
		count = len(j.Pages)
	}
	for i := count; i < had && err == nil; i++ {
		s.specs.page(of, i).Remove(s.ctx)
	}
	return head, err
}

func (s *states) moveToPages(of string, j *journal) error {
	first := max(len(j.Pages)-2, 0)
	last, err := s.readPages(of, first, len(j.Pages))
	if err != nil {
		return err
	}
	for i, page := range j.moveToPages(last) {
		if i >= len(last) || !bytes.Equal(page, last[i]) {
			s.specs.page(of, first+i).Set(s.ctx, page)
		}
	}
	return nil
}

// historyHeadBytes lets most histories do without pages, which are sent with each call of their address.
const historyHeadBytes = 256 << 10

// writeHistory writes all pages anew, because they have to expire together.
func (s *states) writeHistory() error {
	was, err := s.specs.history.Get(s.ctx)
	if err != nil || was == nil && s.past == nil {
		return err
	}
	var stored struct{ Pages []int }
	_ = json.Unmarshal(was, &stored) // Pages that it does not name expire.
	if s.past != nil {
		s.past.forgetPages()
	}
	head, err := s.store(wire.HistoryState, s.past, historyHeadBytes, len(stored.Pages))
	if head == nil {
		s.specs.history.Remove(s.ctx)
	} else {
		s.specs.history.Set(s.ctx, head)
	}
	return err
}
