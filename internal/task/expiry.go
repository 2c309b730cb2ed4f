package task

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A value and the time when it expires are two rows with one rule: whoever writes or deletes the value writes or deletes its expiry
// row in the same transaction, by stamp. So that row is always of the last write, or of a call since, whatever the function has declared
// in between, and a value without one does not expire. Older versions leave the row alone when a function without expiration writes
// or deletes. The next write puts that right.

// stamp says when a value expires that was just written; zero: never, or it was deleted. Stamped tells whether there may be an expiry
// row of the value before.
func (t *Task) stamp(a protocol.Address, name string, at time.Time, stamped bool) {
	switch {
	case !at.IsZero():
		t.putExpiry(a, name, at)
		t.expiry.note(a.Type, true)
	case stamped && t.hasStamps(a.Type):
		t.put(expiryKey(a, name), nil)
	}
}

// putExpiry is the one place that writes the expiry row of a state, because the sweep has to know of each.
func (t *Task) putExpiry(a protocol.Address, name string, at time.Time) {
	t.put(expiryKey(a, name), state.AppendExpiry(nil, state.Expiry{At: at}))
	t.expiry.seen = true
	t.expiry.expect(at)
}

// expiresAt is when a state expires that is written or called now; zero: never.
func expiresAt(spec *protocol.StateSpec, now time.Time) (at time.Time) {
	if spec != nil && spec.Mode != protocol.ExpireNone {
		at = now.Add(spec.ExpireAfter)
	}
	return at
}

// expire keeps a value from the call that has expired.
func (k *known) expire(now time.Time) error {
	if k.expiryRow == nil || k.spec.Mode == protocol.ExpireNone {
		return nil // the state had no expiration when it was written, or has none now
	}
	e, err := state.ParseExpiry(k.expiryRow)
	if err != nil {
		return err
	}
	k.present = now.Before(e.At)
	k.expired = !k.present
	return nil
}

// hasOvertaken reports whether a message from before the expiry of a state may still come, as behind
// a web request in a backlog. That message needs the state, so a call that writes nothing leaves it.
// The states of a workflow belong together, and end together.
func (c *Call) hasOvertaken(k *known) bool {
	e, err := state.ParseExpiry(k.expiryRow)
	if err != nil || c.Task.gate == nil || c.HasStateOf(workflow.JournalType) {
		return false
	}
	return e.At.UnixMilli() > c.Task.settled[c.Queue.lane] || c.Queue.Waiting() > 0 || c.Task.earliestTimer(c.Target) < e.At.UnixMilli()
}

// endAtExpiry ends a batch before the first message at whose time a state has expired. The loop
// reads the store for that only if the messages differ in their times.
func (c *Call) endAtExpiry(k *known) {
	if !c.gated || k.spec.Mode == protocol.ExpireNone || c.latest-c.first <= Precision {
		return
	}
	if !k.expiryKnown {
		row, err := c.Task.Store.Get(c.expiryKeyOf(k))
		k.expiryRow, k.expiryKnown = row, err == nil // Complete tries again, and reports an error
	}
	if k.expiryRow == nil {
		return
	}
	e, err := state.ParseExpiry(k.expiryRow)
	if at := e.At.UnixMilli(); err == nil && c.first < at && at <= c.latest {
		c.keep(slices.IndexFunc(c.Queue.head, func(m message) bool { return m.time >= at }))
	}
}

// NextExpiry returns when a state or an entry may expire next. Until it is swept, that time
// lies in the past.
func (t *Task) NextExpiry() (millis int64, is bool) {
	millis = min(t.expiry.earliest, t.mapSweep.nextExpiry())
	return millis, t.expiry.seen && millis != math.MaxInt64
}

// Expiring visits the functions that are known to have state that expires.
func (t *Task) Expiring(visit func(protocol.TypeName)) {
	for fn, stamped := range t.expiry.functions {
		if stamped && fn.Namespace != protocol.HTTPNamespace {
			visit(fn)
		}
	}
}

// mayNeed reports whether a message may still come to a call whose time is before a state's expiry.
func (t *Task) mayNeed(a protocol.Address, expiry time.Time) bool {
	if t.gate == nil {
		return false
	}
	t.expiry.note(a.Type, true)
	return expiry.UnixMilli() > t.settled[t.gate.Lane(a.Type)] || t.unfinishedOf(a) > 0 || t.earliestTimer(a) != math.MaxInt64
}

// sweeper remembers where the search for expired state goes on. The sweep only gives its space back: expire has kept it from all
// calls since.
type sweeper struct {
	seen      bool                       // the partition has, or may have, expiring state
	functions map[protocol.TypeName]bool // see hasStamps
	pass
}

// pass is one search through the expiry rows of a partition. What it has found decides when the next one begins. After the zero value, that is at once.
type pass struct {
	from       []byte // where it goes on; nil: it has ended
	earliest   int64  // in milliseconds: the first expiry of the rows that it has kept, and of those written since it began
	undeclared undeclared
	kept       int // rows that have not expired, or are of undeclared states
	began      time.Time
}

type stateName struct {
	function protocol.TypeName
	name     string
}

// Among many states, one expires at any moment. So passes begin a second apart for each keptPerSecond rows that were read in vain, up to longestRest.
const (
	keptPerSecond = 128
	longestRest   = time.Minute
)

func (p *pass) expect(expiry time.Time) { p.earliest = min(p.earliest, expiry.UnixMilli()) }

// nextIsDue reports whether another pass is worth its work.
func (p *pass) nextIsDue(now time.Time, states *Registry) bool {
	if now.Sub(p.began).Abs() < min(time.Duration(p.kept/keptPerSecond)*time.Second, longestRest) {
		return false
	}
	return now.UnixMilli() >= p.earliest || p.undeclared.haveChanged(states)
}

// beginPass begins with the rows that are not committed yet, which may reach the store behind the pass.
func (t *Task) beginPass(from []byte, now time.Time) {
	t.expiry.pass = pass{from: from, earliest: math.MaxInt64, undeclared: undeclared{}, began: now}
	for _, rows := range [][]state.Row{t.committing.rows, t.collecting.rows} {
		for _, r := range rows {
			if r.Value != nil && r.Key[0] == state.KindExpiry {
				e, _ := state.ParseExpiry(r.Value) // putExpiry has written it
				t.expiry.expect(e.At)
			}
		}
	}
}

// note remembers whether a function may have expiry rows.
func (s *sweeper) note(fn protocol.TypeName, stamped bool) {
	if s.functions == nil {
		s.functions = map[protocol.TypeName]bool{}
	}
	s.functions[fn] = stamped
	s.seen = s.seen || stamped
}

// hasStamps reports whether a function may have expiry rows in the partition, also of a state that it declares without expiration now.
// Calls of all others are spared the look for them.
func (t *Task) hasStamps(fn protocol.TypeName) bool {
	if !t.expiry.seen {
		return false
	}
	stamped, known := t.expiry.functions[fn]
	if known {
		return stamped
	}
	from, to := state.PrefixRange(state.FunctionPrefix(state.KindExpiry, fn))
	if err := t.Store.Scan(from, to, 1, func([]byte, []byte) error { stamped = true; return nil }); err != nil {
		return true // the call reads the store too, and says what is wrong with it
	}
	t.expiry.note(fn, stamped)
	return stamped
}

// Sweep deletes expired state of addresses that are in no call, looking at a bounded number of rows, and reports
// whether it came to the end of the partition. It reads nothing while nothing can have expired.
func (t *Task) Sweep(now time.Time) (end bool, err error) {
	from, to := state.KindRange(state.KindExpiry)
	if t.expiry.from == nil {
		if !t.expiry.nextIsDue(now, t.Registry) {
			return true, nil
		}
		t.beginPass(from, now)
	}
	n := 0
	var last []byte
	err = t.Store.Scan(t.expiry.from, to, t.limits.swept, func(key, value []byte) error {
		n++
		last = append(last[:0], key...)
		return t.sweep(key, value, now)
	})
	if err != nil {
		return false, fmt.Errorf("partition %d: sweep expired state: %w", t.Partition, err)
	}
	if n < t.limits.swept {
		t.expiry.from = nil
		return true, nil
	}
	t.expiry.from = append(last, 0)
	return false, nil
}

func (t *Task) sweep(key, value []byte, now time.Time) error {
	if newer, known := t.overlay.get(key); known {
		value = newer
	}
	if value == nil {
		return nil
	}
	e, err := state.ParseExpiry(value)
	if err != nil || now.Before(e.At) {
		t.expiry.kept++
		t.expiry.expect(e.At)
		return err
	}
	address, name, err := state.ParseExpiryKey(key)
	if err != nil {
		return err
	}
	if IsWebRequest(&address) {
		t.sweepWeb(address, key)
		return nil
	}
	if address.Type.Namespace == retryClockNamespace {
		t.expiry.kept++
		return nil
	}
	if t.mayNeed(address, e.At) {
		t.expiry.kept++
		t.expiry.expect(e.At)
		return nil
	}
	rule := t.sweepRuleOf(stateName{address.Type, name}, t.expiry.undeclared)
	if due := rule.due(e.At.UnixMilli()); due > now.UnixMilli() {
		t.expiry.kept++
		t.expiry.earliest = min(t.expiry.earliest, due)
		return nil
	}
	if q := t.find(address); q != nil && q.flight != nil {
		t.expiry.expect(e.At)
		return nil // its answer may renew it
	}
	t.put(append([]byte(nil), key...), nil)
	if !rule.stays { // else the stamp is of an earlier declaration, and the value stays
		t.put(valueKey(address, name), nil)
	}
	return nil
}
