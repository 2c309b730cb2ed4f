package statefun

import (
	"context"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/statefun/internal/mapcache"
)

// mapReads is how a call gets the entries that its request lacks.
type mapReads struct {
	// reader belongs to a worker in this process. It is used only under the call's lock and within a
	// message's turn, so a goroutine that outlives its function cannot reach it.
	reader protocol.MapReader
	// attempt is the worker's context, which a function cannot replace by Context.WithContext.
	attempt context.Context
	// wanted is the answer of the call, once it has a read.
	wanted mapstate.Wanted
}

// readMap runs read under the call's lock.
func (ctx *Context) readMap(s *stateSpec, read func(*cell) error) error {
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	c, err := ctx.mapCell(s)
	if err == nil {
		err = read(c)
	}
	if err != nil {
		return fmt.Errorf("read map %q: %w", s.name, err)
	}
	return nil
}

// changeMap runs change under the call's lock. An error fails the call.
func (ctx *Context) changeMap(s *stateSpec, change func(*mapcache.Cache) error) {
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	c, err := ctx.mapCell(s)
	if err == nil {
		c.changed, err = true, change(c.entries)
	}
	if err != nil {
		ctx.fail(fmt.Errorf("change map %q: %w", s.name, err))
	}
}

// mapCell is Context.cell for a map. The cell that it returns has entries.
func (ctx *Context) mapCell(s *stateSpec) (*cell, error) {
	if err := ctx.open(); err != nil {
		return nil, err
	}
	w := ctx.call.work
	switch c := w.cell(s.name); {
	case s.asMap.fault != nil:
		return nil, s.asMap.fault
	case w.wanted.Reads != nil:
		// The function has ignored ErrStateNotSent. What it reads now may follow from a wrong value.
		return nil, ErrStateNotSent
	case c != nil && c.spec != nil && c.spec.typename != s.typename:
		return nil, fmt.Errorf("it is of type %s, and used as %s: give each state a name of its own", c.spec.typename, s.typename)
	case c == nil || w.lacksView(c):
		return nil, ctx.call.ask(s)
	case c.typename != s.asMap.viewType:
		return nil, wrongMapType(c.typename, s.typename)
	default:
		c.spec = s
		return c, c.openView()
	}
}

func wrongMapType(sent string, declared TypeName) error {
	if mapstate.IsViewType(sent) {
		sent = mapstate.Type(mapstate.SplitType(sent))
	}
	return fmt.Errorf("it holds a value of type %s, not %s: give the map a new name, and move the data there", sent, declared)
}

// lacksView reports whether the worker takes a map for a plain state. A worker that has maps learns
// the type when it is asked for the state. Any other worker must not get that answer.
func (w *work) lacksView(c *cell) bool {
	lacks := c.typename == "" || mapstate.IsType(c.typename)
	if lacks {
		w.need(protocol.FeatureMapState)
	}
	return lacks
}

// openView parses the view of a map at its first use.
func (c *cell) openView() error {
	if c.entries != nil {
		return nil
	}
	v, err := mapstate.ParseView(c.value)
	if err != nil {
		return fmt.Errorf("%w: parse the entries: %w", errRequest, err)
	}
	c.entries = mapcache.New(v)
	if !c.present { // The instance was forgotten in this call.
		c.entries.Clear()
	}
	return nil
}

// readKeys makes sure that the cell knows the keys.
func (ctx *Context) readKeys(c *cell, keys []string) error {
	read := mapstate.Read{Map: c.spec.name, Keys: c.entries.Unknown(keys)}
	if len(read.Keys) == 0 || ctx.call.work.readDirectly(c, read) {
		return nil
	}
	return ctx.want(read)
}

// readRange returns the entries of a range. The worker does not know what the call has deleted, so
// it must be asked for further entries. A remote function asks for enough at once. A direct read is
// cheap to repeat, so it doubles the surplus and need not count the deletions.
func (ctx *Context) readRange(c *cell, r mapstate.Range) ([]mapstate.Entry, error) {
	entries, rest := c.entries.Range(nil, r)
	restWith := func(surplus int) mapstate.Read {
		return mapstate.Read{Map: c.spec.name, Ranges: []mapstate.Range{{Span: rest.Span, Limit: rest.Limit + surplus, Reverse: rest.Reverse}}}
	}
	for surplus := 0; rest.Limit > 0; surplus = 2*surplus + 1 {
		if !ctx.call.work.readDirectly(c, restWith(surplus)) {
			return nil, ctx.want(restWith(c.entries.Deletions(rest.Span)))
		}
		entries, rest = c.entries.Range(entries, rest)
	}
	return entries, nil
}

// readDirectly reports whether a worker in this process has answered the read.
func (r *mapReads) readDirectly(c *cell, read mapstate.Read) bool {
	if r.reader == nil || r.attempt.Err() != nil { // A worker that has given up on the call may have closed its store.
		return false
	}
	v, ok := r.reader.ReadMap(read)
	if ok {
		c.entries.Learn(v)
	}
	return ok
}

// want makes the call end without effect, whatever the function does with the error.
func (ctx *Context) want(read mapstate.Read) error {
	switch w := ctx.call.work; {
	case w.reader != nil && w.attempt.Err() != nil: // Another round would hide that the time is up.
		err := w.attempt.Err()
		ctx.fail(err)
		return err
	case len(w.missing) == 0: // Otherwise the read may follow from a state that the function did not get.
		w.wanted = mapstate.Wanted{Reads: []mapstate.Read{read}, Messages: ctx.turn + 1}
	}
	return ErrStateNotSent
}

// askForEntries makes the answer one that asks for entries, if the call wants any.
func (w *work) askForEntries() (asks bool) {
	if w.wanted.Reads == nil {
		return false
	}
	w.answer.Incomplete, w.answer.Wanted = true, w.wanted.Append(nil)
	return true
}
