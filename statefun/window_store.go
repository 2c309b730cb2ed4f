package statefun

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
)

// A window is in one of three states, which the Python SDK reads and writes too. The newest open
// windows are a plain state, which comes with each call, so most messages need no further request.
// The other open windows are in a map, because old data can open any number of them. Neither state
// expires, so no wait loses a result. Closed windows are in a map that expires with Windows.Keep.
var (
	windowEntryType = JSON[windowEntry](windowtimer.EntryType)
	recentWindows   = ValueOf(windowtimer.RecentState, JSON[[]windowEntry](windowtimer.RecentType))
	openWindows     = MapBy[windowKey](windowtimer.OpenMap, windowEntryType)
)

// The plain state has room for the windows of one message and spareWindows more, within recentBytes of values.
const (
	spareWindows = 3
	recentBytes  = 16 << 10
)

// A windowKey has the bounds of a window, in milliseconds since 1970.
type windowKey struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
}

// A windowEntry is a stored window.
type windowEntry struct {
	windowKey
	Revision int             `json:"revision"` // of the next result
	Early    bool            `json:"early"`    // a timer for an early result waits
	Value    json.RawMessage `json:"value"`
	Skipped  bool            `json:"skipped,omitempty"`  // the closing timer was skipped, so the value has had no final result
	Replaced int             `json:"replaced,omitempty"` // how many closing timers, besides the last, can still be replayed
	Part     string          `json:"part,omitempty"`     // the id of the first message, if the window began with Parts
}

// A windowStore is the states of one function with windows.
type windowStore struct {
	closed     *MapSpec[windowKey, windowEntry]
	mostRecent int
	// prefetch finds the windows of a batch. It is not declared, because a prefetch does not see the
	// plain state, and so would ask in each call.
	prefetch State
}

func newWindowStore(keep time.Duration, overlap int, keysOf func(*Context, Message) []windowKey) *windowStore {
	var expiration []Expiration
	if keep != 0 {
		expiration = append(expiration, ExpireAfterWrite(keep))
	}
	return &windowStore{
		closed:     MapBy[windowKey]("closed_windows", windowEntryType, expiration...),
		mostRecent: overlap + spareWindows,
		prefetch:   openWindows.WithPrefetch(func(ctx *Context, m Message) ([]windowKey, []Range) { return keysOf(ctx, m), nil }),
	}
}

// loadedWindows are the windows of the plain state, and those that one message needs.
type loadedWindows struct {
	store                *windowStore
	open                 []windowEntry             // the newest last
	fromOpen, fromClosed map[windowKey]windowEntry // what was found in the two maps
}

func (s *windowStore) load(ctx *Context, keys ...windowKey) (*loadedWindows, error) {
	recent, err := recentWindows.Get(ctx)
	if err != nil {
		return nil, err
	}
	l := &loadedWindows{store: s, open: recent}
	return l, l.lookUp(ctx, keys)
}

// lookUp searches the maps for the windows that are not loaded.
func (l *loadedWindows) lookUp(ctx *Context, keys []windowKey) error {
	lacking := slices.DeleteFunc(slices.Clone(keys), func(key windowKey) bool { return l.find(key) != nil })
	if len(lacking) == 0 {
		return nil
	}
	var openErr, closedErr error
	l.fromOpen, openErr = openWindows.LookupMany(ctx, lacking...)
	l.fromClosed, closedErr = l.store.closed.LookupMany(ctx, lacking...)
	if err := cmp.Or(openErr, closedErr); err != nil {
		l.store.wantForBatch(ctx)
		return err
	}
	for _, key := range lacking {
		if e, found := l.fromOpen[key]; found {
			l.open = append(l.open, e)
		}
	}
	return nil
}

// wantForBatch widens a request for entries to both maps and all messages, so that a batch takes one
// further request. It needs no lock, because the program has no Context of this turn.
func (s *windowStore) wantForBatch(ctx *Context) {
	w := ctx.call.work
	if w.wanted.Reads == nil || w.lent {
		return
	}
	keys := ctx.call.expectedRead(ctx.parent, s.prefetch.spec()).Keys
	slices.Sort(keys)
	keys = slices.Compact(keys)
	w.wanted = mapstate.Wanted{
		Reads:    []mapstate.Read{{Map: openWindows.Name(), Keys: keys}, {Map: s.closed.Name(), Keys: keys}},
		Messages: len(w.invocations),
	}
}

// find returns an open window, or nil. The pointer is valid until a window begins or closes.
func (l *loadedWindows) find(key windowKey) *windowEntry {
	for i := range l.open {
		if l.open[i].windowKey == key {
			return &l.open[i]
		}
	}
	return nil
}

// begin opens a new window, or a closed one again.
func (l *loadedWindows) begin(ctx *Context, key windowKey) *windowEntry {
	e, wasClosed := l.fromClosed[key]
	if wasClosed {
		l.store.closed.Remove(ctx, key)
	}
	e.windowKey = key
	l.open = append(l.open, e)
	return &l.open[len(l.open)-1]
}

func (l *loadedWindows) close(ctx *Context, e windowEntry) {
	l.store.closed.Set(ctx, e.windowKey, e)
	l.open = slices.DeleteFunc(l.open, func(other windowEntry) bool { return other.windowKey == e.windowKey })
}

// surplus returns the oldest windows, if there are too many for the plain state.
func (l *loadedWindows) surplus() []windowEntry {
	return l.open[:max(0, len(l.open)-l.store.mostRecent)]
}

// moveOut takes the loaded windows out of their map, and puts the surplus there.
func (l *loadedWindows) moveOut(ctx *Context) {
	for key := range l.fromOpen {
		openWindows.Remove(ctx, key)
	}
	surplus := l.surplus()
	for _, e := range surplus {
		openWindows.Set(ctx, e.windowKey, e)
	}
	l.open, l.fromOpen = l.open[len(surplus):], nil
}

// save writes the open windows. The oldest go into their map, if the plain state has no room for all.
func (l *loadedWindows) save(ctx *Context) {
	l.moveOut(ctx)
	recent, size := l.open, 0
	for _, e := range recent {
		size += len(e.Value)
	}
	for ; size > recentBytes; recent = recent[1:] {
		openWindows.Set(ctx, recent[0].windowKey, recent[0])
		size -= len(recent[0].Value)
	}
	if len(recent) == 0 {
		recentWindows.Remove(ctx)
	} else {
		recentWindows.Set(ctx, recent)
	}
}
