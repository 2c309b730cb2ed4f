package failures

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

// Timers and watermarks wait for an address whose server is down, and leave out one that fails by
// itself. The cause of its last attempt decides, as it does for expiry (cause.go).
//
// A message that crashes its server, or always gets a 502 or a time-out, looks like an outage too. It
// costs expiry nothing, but would hold the timers of other addresses for ever. So this file also finds
// out when the address is more likely to be at fault than its server.

// server is what a failed attempt shows of the function's server.
type server uint8

const (
	serverUp       server = iota
	serverFailing         // It counts as down, but it or a proxy has got the request, which may be the cause.
	serverNotFound        // There was no connection, which is never the fault of the request.
)

func serverOf(call *invoker.Error, why cause, now time.Time) server {
	switch call.Kind {
	case invoker.KindConnect, invoker.KindConnectTimeout, invoker.KindTLS:
		return serverNotFound
	case invoker.KindInvalidMessage, invoker.KindRequestTooLarge: // Both are answers about this very request.
		return serverUp
	}
	if why.isOutage(call.Began, call.OtherAnswered, now) {
		return serverFailing
	}
	return serverUp
}

// mostPassed is how often other calls may be answered between two attempts of an address before the
// address is at fault. Once is no proof, because servers come back one by one, and may fail again.
const mostPassed = 3

// doubt sums up the failed attempts of an address that have reached a server or a proxy.
type doubt struct {
	first, last int64 // in milliseconds
	passed      int   // those before which another call was answered, since the attempt before
	begunAnew   bool  // first has been moved behind a time without a server
}

// add takes in an attempt. Before is empty for the first one.
func (d *doubt) add(before, attempt *Attempt) {
	if attempt.server == serverNotFound {
		return
	}
	d.last = attempt.At.UnixMilli()
	switch {
	case d.first == 0:
		d.first = d.last
	case before.server == serverNotFound && !d.begunAnew:
		// A server may fail a request both as it stops and as it starts, however long it is away in
		// between. That is excused only once, because a message that crashes its server repeats it.
		d.first, d.begunAnew = d.last, true
	}
	if !before.At.IsZero() && attempt.otherAnswered > before.At.UnixMilli() {
		d.passed++
	}
}

// isServerDown reports whether timers and watermarks have to wait for a failing address.
func (t *Address) isServerDown(timersWait time.Duration) bool {
	return t.Last.server != serverUp && t.doubt.passed < mostPassed && t.doubt.last-t.doubt.first <= timersWait.Milliseconds()
}

// verdict says whether the server of an address is down.
type verdict struct {
	address protocol.Address
	down    bool
}

// takeNews judges the addresses that have failed since its last call, and returns them by partition.
func (b *Book) takeNews(timersWait time.Duration) map[int32][]verdict {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := map[int32][]verdict{}
	for t := range b.news {
		all[t.Partition] = append(all[t.Partition], verdict{t.Address, t.isServerDown(timersWait)})
	}
	b.news = map[*Address]struct{}{}
	b.hasNews.Store(false)
	return all
}

// NoteOutages tells the tasks which of their addresses wait for a server. It costs next to nothing
// while no attempt fails, so each step of the loop can begin with it.
func (h *Handler) NoteOutages() {
	if !h.Book.hasNews.Load() {
		return
	}
	news := h.Book.takeNews(h.TimersWait())
	for t := range h.Tasks {
		for _, v := range news[t.Partition] {
			t.Queues.SetServerDown(v.address, v.down)
		}
	}
}
