package task

import (
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
)

// This file has the driver's calls, and plays the functions.

const drivenMap = "map"

// statesOf returns what a function declares. Only one map expires, because the passes of the sweep
// over several would begin in any order.
func (d *driver) statesOf(fn protocol.TypeName) []protocol.StateSpec {
	specs := []protocol.StateSpec{{Name: "s", Type: "t/long"}, {Name: drivenMap, Type: textMap}}
	switch {
	case fn == loneAddress.Type:
		return specs[:1]
	case d.lasting:
	case (fn == busyAddress.Type) == (d.seed%7 < 4):
		specs[0].Mode, specs[0].ExpireAfter = protocol.ExpireAfterWrite, time.Second
	default:
		specs[0].Mode, specs[0].ExpireAfter = protocol.ExpireAfterInvoke, 700*time.Millisecond
		specs[1].Mode, specs[1].ExpireAfter = protocol.ExpireAfterWrite, 1500*time.Millisecond
	}
	return specs
}

func (d *driver) take() {
	if len(d.ready) == 0 {
		return
	}
	q := d.ready[0]
	d.ready = d.ready[1:]
	if c := must(d.task.Take(new(Call), q, 1+d.below(6), 100+d.below(300), d.clock())); c != nil {
		d.calls = append(d.calls, c)
		d.request(c)
	}
}

// request prints what a function is sent.
func (d *driver) request(c *Call) {
	needsStore := c.NeedsStore()
	if err := c.Complete(d.store.Get, d.clock()); err != nil {
		d.nextRound(c, err)
		return
	}
	first, latest := c.Times()
	d.note("call", c.Target, first, latest, c.Since(), c.Waited, c.Bytes, c.Retry, c.ByTime(), c.CarriesDelayed(), c.Origin(0).Place(), needsStore)
	d.printf("%q", must(c.Request(nil, protocol.Generation3)))
}

func (d *driver) nextRound(c *Call, err error) {
	if !c.NeedsRound(err) {
		d.t.Fatalf("the call of %s gets no further round: %v", c.Target, err)
	}
	c.NextRound(err)
	d.request(c)
}

func (d *driver) answer() {
	d.calls = slices.DeleteFunc(d.calls, func(c *Call) bool { return !c.Current() })
	if len(d.calls) == 0 {
		return
	}
	c := d.calls[d.below(len(d.calls))]
	specs := d.statesOf(c.Target.Type)
	switch undeclared := len(c.AppendStates(nil)) == 0; {
	case undeclared && d.oneIn(4):
		d.apply(c, &Effects{})
	case undeclared:
		must(d.registry.Register(c.Target.Type, specs))
		c.Again()
		d.request(c)
	case d.oneIn(7):
		d.fail(c)
	case len(specs) > 1 && !c.Retry && d.oneIn(6):
		wanted := mapstate.Wanted{Reads: []mapstate.Read{d.anyRead()}, Messages: 1 + d.below(c.Messages())}
		if c.Want(wanted.Append(nil)) != nil { // The function has asked for entries that it has.
			d.fail(c)
			return
		}
		d.nextRound(c, nil)
	default:
		d.apply(c, d.effects(c))
	}
}

func (d *driver) anyKey() string   { return fmt.Sprint("key-", "uvwxyz"[d.below(6):][:1]) }
func (d *driver) anyToken() string { return []string{"x", "y", "z"}[d.below(3)] }

func (d *driver) anyRead() mapstate.Read {
	return mapstate.Read{Map: drivenMap, Keys: []string{d.anyKey()}, Ranges: []mapstate.Range{{Span: mapstate.All, Limit: 1 + d.below(3), Reverse: d.oneIn(2)}}}
}

func (d *driver) effects(c *Call) *Effects {
	e := &Effects{}
	if c.Target != loneAddress && d.oneIn(2) {
		d.useMap(c, e)
	}
	if d.oneIn(3) {
		e.Mutations = append(e.Mutations, protocol.Mutation{Name: "s", Type: "t/long", Value: []byte(d.text("value")), Delete: d.oneIn(5)})
	}
	for d.oneIn(2) {
		e.Delayed = append(e.Delayed, d.anyTimer(c))
	}
	for d.oneIn(4) {
		e.Messages = append(e.Messages, d.message(c.Target, d.anyAddress(), "message"))
	}
	for _, invocation := range c.Invocations() {
		if client := web.Caller(c.Target, invocation); client != nil && !d.oneIn(4) {
			e.Messages = append(e.Messages, newMessage(*client, &c.Target, d.text("answer")))
		}
	}
	return e
}

func (d *driver) useMap(c *Call, e *Effects) {
	view, ok := c.ReadMap(d.anyRead())
	d.printf("reads %t %q", ok, view.Append(nil))
	changes := &mapstate.Changes{Clear: d.oneIn(10)}
	for range d.below(4) {
		changes.Entries = append(changes.Entries, mapstate.Entry{Key: d.anyKey(), Value: [][]byte{nil, {}, []byte(d.text("entry"))}[d.below(3)]})
	}
	e.Mutations, e.Changes = []protocol.Mutation{{Name: drivenMap, Type: mapstate.ChangesTypeOf(textMap)}}, map[int]*mapstate.Changes{0: changes}
}

func (d *driver) anyTimer(c *Call) timers.Delayed {
	switch {
	case d.seed%2 == 0 && d.oneIn(15):
		return timers.Delayed{Cancel: true, Forget: true}
	case d.oneIn(6):
		return timers.Delayed{Cancel: true, Token: d.anyToken()}
	}
	typename := "t/text"
	if d.windows {
		typename = windowtimer.Timer
	}
	m := newMessageOfType(c.Target, &c.Target, typename, d.text("timer"))
	if d.oneIn(4) {
		m = d.message(c.Target, d.anyAddress(), "timer")
	}
	one := timers.Delayed{Delay: time.Duration(d.below(1200)) * time.Millisecond, To: m.Target, Envelope: protocol.AppendEnvelope(nil, m)}
	if _, latest := c.Times(); !d.oneIn(3) {
		one.Due = time.UnixMilli(latest - 100).Add(one.Delay)
	}
	if d.oneIn(3) {
		one.Token = d.anyToken()
	}
	return one
}

func (d *driver) apply(c *Call, e *Effects) {
	if c.Check(e) != nil {
		d.note("refused", c.Target)
		d.fail(c)
		return
	}
	d.note("answer", c.Target)
	for _, invocation := range c.Invocations() {
		d.done = append(d.done, textOf(invocation))
	}
	d.check(c.Apply(e, d.clock()))
	for _, m := range e.Messages {
		_, m.Time = c.Times()
		d.task.Deliver(m, d.now)
	}
}

func (d *driver) fail(c *Call) {
	how := d.below(9)
	d.note("fail", c.Target, how)
	switch how {
	case 0:
		c.Return()
	case 1:
		if !c.Halve() {
			d.giveUp(c.Drop())
		}
	case 2:
		d.giveUp(c.Drop())
	case 3:
		c.Rest()
		d.ready = append(d.ready, c.Queue)
	case 4:
		c.SetAside()
		d.task.Queues.Recall(c.Target)
	default:
		c.Failed(time.UnixMilli(d.now + int64(d.below(400))))
	}
}

// giveUp ends messages without their function. Some come back, as replayed dead letters do.
func (d *driver) giveUp(dropped []Dropped) {
	for _, m := range dropped {
		d.note("dropped", textOf(m.Invocation), PlaceOf(m.Origin))
		d.done = append(d.done, textOf(m.Invocation))
		d.task.Web.GiveUp(&m.Envelope, d.clock())
		if web.Caller(m.Target, m.Invocation) != nil && d.oneIn(2) {
			d.task.Deliver(m.Envelope, d.now)
		}
	}
}
