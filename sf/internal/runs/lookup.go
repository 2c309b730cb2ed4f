package runs

import (
	"container/list"
	"iter"
	"slices"
	"sort"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A lookup finds the open steps of a run that waits. No message may walk through all of them, or a wide
// run would take a time that grows with the square of its width.
//
// It reads the new steps when it is asked, so replays do not pay for it. It stays in the cache with its
// run, and must be told of each result.
type lookup struct {
	run  *run
	read int // it knows the steps below this index

	timers, dates byDue // The latter has only the timers with a date.
	calls         map[statefun.Address][]*Op
	limited       map[*entry][]*Op // the steps of Start, by each of their timeouts

	later     []*Op     // run.later, as it was at the last look
	laterOpen list.List // of *Op
	places    map[*Op]*list.Element

	suspects []*Op   // the steps that may have come to be over by themselves
	endedBy  endings // at the last look at all steps
}

// catchUp reads the steps that have begun since the last look.
func (l *lookup) catchUp() {
	if l.calls == nil {
		l.calls, l.limited = map[statefun.Address][]*Op{}, map[*entry][]*Op{}
	}
	open := l.run.open
	for _, o := range open[sort.Search(len(open), func(i int) bool { return open[i].Index >= l.read }):] {
		switch {
		case o.step != nil:
			for _, t := range o.scope.timeouts {
				l.limited[t.entry] = append(l.limited[t.entry], o)
			}
		case !o.isOpen():
		case o.is(kindCall):
			l.calls[o.callee] = append(l.calls[o.callee], o)
		case o.isDate:
			l.dates.add(o)
			l.timers.add(o)
		default:
			l.timers.add(o)
		}
	}
	l.read = len(l.run.ops)
}

// noteResult takes an entry that the code has passed.
func (l *lookup) noteResult(e *entry) {
	l.dropLater(l.run.opOf(e))
	if e.is(kindTimeout) {
		l.catchUp()
		l.suspects = append(l.suspects, l.limited[e]...)
		delete(l.limited, e)
	}
}

func isClosed(o *Op) bool { return !o.isOpen() }

func fromFirstOpen(ops []*Op) []*Op {
	for len(ops) > 0 && isClosed(ops[0]) {
		ops = ops[1:]
	}
	return ops
}

// A byDue has timers in the order in which they end, and some that have ended.
type byDue []*Op

func (b byDue) countUpTo(millis int64) int {
	return sort.Search(len(b), func(i int) bool { return b[i].Due > millis })
}

func (b *byDue) add(o *Op) { *b = slices.Insert(*b, b.countUpTo(o.Due), o) }

// timersUpTo returns the open timers that are due by a time. The list is valid until the next look.
func (l *lookup) timersUpTo(millis int64) []*Op {
	l.catchUp()
	count := l.timers.countUpTo(millis)
	open := slices.DeleteFunc(l.timers[:count], isClosed)
	l.timers = l.timers[count-len(open):]
	return l.timers[:copy(l.timers, open)]
}

// earlierDate returns the first open timer whose date is before a time, or nil. A run that catches up
// sets such timers after later ones have fired.
func (l *lookup) earlierDate(due int64) *Op {
	l.catchUp()
	l.dates = fromFirstOpen(l.dates)
	if len(l.dates) > 0 && l.dates[0].Due < due {
		return l.dates[0]
	}
	return nil
}

// callsOf returns the calls of an address from the oldest open one on.
func (l *lookup) callsOf(callee statefun.Address) []*Op {
	l.catchUp()
	l.calls[callee] = fromFirstOpen(l.calls[callee])
	return l.calls[callee]
}

// openLater returns the open steps for which All has yet to wait, in their order.
func (l *lookup) openLater() *list.List {
	was, now := l.later, l.run.later
	l.later = now
	if passed := len(was) - len(now); len(now) > 0 && passed >= 0 && &was[passed] == &now[0] { // It is the same All.
		for _, o := range was[:passed] {
			l.dropLater(o)
		}
		return &l.laterOpen
	}
	l.laterOpen.Init()
	l.places = make(map[*Op]*list.Element, len(now))
	for _, o := range now {
		if o.waitsForResult() && l.places[o] == nil && !slices.Contains(l.run.waits, o) {
			l.places[o] = l.laterOpen.PushBack(o)
		}
	}
	return &l.laterOpen
}

func (l *lookup) dropLater(o *Op) {
	if place := l.places[o]; place != nil {
		l.laterOpen.Remove(place)
		delete(l.places, o)
	}
}

// endings are what can end the steps of any Scope. No run has the zero value.
type endings struct {
	ofRun                 *run
	cancels               int
	isUnstored, isFailing bool
}

func (r *run) endings() endings { return endings{r, r.cancels, r.unstored != nil, r.isFailing} }

// mayBeOver yields in their order the steps that may have come to be over since the last look. The code
// may go on meanwhile.
func (l *lookup) mayBeOver() iter.Seq[*Op] {
	return func(yield func(*Op) bool) {
		r, suspects := l.run, l.suspects
		next, end, atStart := 0, len(r.ops), r.endings()
		l.suspects = nil
		slices.SortFunc(suspects, func(a, b *Op) int { return a.Index - b.Index })
		for i := 0; i < len(suspects) && l.endedBy == r.endings(); i++ {
			next = suspects[i].Index + 1
			if !yield(suspects[i]) {
				return
			}
		}
		if l.endedBy == r.endings() {
			return
		}
		l.endedBy = atStart
		for _, o := range slices.Clone(r.stillOpen()) {
			if next <= o.Index && o.Index < end && !yield(o) {
				return
			}
		}
	}
}
