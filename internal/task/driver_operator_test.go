package task

import (
	"maps"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
)

// In this file the driver plays web clients and operators.

func (d *driver) askAsWebClient() {
	to := d.anyAddress()
	a := protocol.Address{Type: protocol.TypeName{Namespace: protocol.HTTPNamespace, Name: d.anyToken()}, ID: to.ID}
	stored := web.Stored{}
	if d.oneIn(2) {
		stored = web.Stored{Row: must(d.store.Get(web.Key(a))), Read: true}
	}
	switch d.below(6) {
	case 0:
		d.note("refuse", a, d.task.Web.Refuse(a, "invalid", d.clock()))
	case 1:
		d.noteWeb(d.task.Web.Get(a, stored, d.clock()))
		d.note("committed", d.task.Web.IsCommitted(a))
	default:
		r := &web.Request{Address: a, Status: web.Open, Until: d.clock().Add(5 * time.Second), Keep: time.Second}
		d.noteWeb(d.task.BeginWeb(r, newMessage(to, &a, d.text("request")), stored, d.clock()))
	}
}

func (d *driver) noteWeb(r *web.Request, err error) {
	d.check(err)
	if r != nil {
		d.printf("web %s %d %d %q", r.Address, r.Status, r.Until.UnixMilli(), r.Value)
	}
}

func (d *driver) operate() {
	a, what := d.anyAddress(), d.below(18)
	d.note("operate", a, what)
	switch what {
	case 0:
		d.note(d.task.Queues.Pause(a, "ann"))
	case 1, 2, 3:
		for _, paused := range drivenAddresses {
			d.note(d.task.Queues.Unpause(paused))
		}
	case 4:
		d.note(d.task.Queues.Retry(a), d.task.Queues.RetryAll(d.anyAddress().Type))
	case 5:
		d.task.Queues.Single(a)
	case 6:
		d.note(d.task.FunctionPauses.Set(a.ID, a.Type, d.oneIn(2), "ann"))
	case 7:
		d.check(d.task.Schedules.Set(a.ID, SchedulePosition{Rule: "hourly", Next: d.clock()}))
	case 8:
		d.task.Schedules.Delete(a.ID)
	case 9:
		token := d.anyToken()
		e, found, err := d.task.Timers.Find(a.ID, token)
		d.printf("%q %t %v", e.Invocation, found, err)
		d.check(d.task.Timers.Cancel(a.ID, token))
	case 10, 11:
		d.await()
	default:
		d.task.Queues.Narrow(a)
		d.task.Queues.AbandonCall(a)
		d.edit(a)
	}
}

func (d *driver) await() {
	switch {
	case d.awaited.Left() == 0:
		d.awaited.Add(d.task, func(protocol.TypeName) bool { return true })
	case d.oneIn(2):
		d.awaited.GiveUp()
	default:
		d.note(d.awaited.Holder())
	}
}

// edit changes an address that is in no call.
func (d *driver) edit(a protocol.Address) {
	switch d.below(7) {
	case 0:
		dropped, err := d.task.Skip(a, d.clock())
		d.note("skip", err == nil)
		d.giveUp(dropped)
	case 1:
		d.task.States.SetValue(a, "s", state.Value{Type: "t/long", Bytes: []byte(d.text("value"))}, d.clock())
	case 2:
		d.task.States.ImportValue(a, "undeclared", state.Value{Type: "t/long"}, d.clock())
	case 3:
		d.task.States.DeleteValue(a, []string{"s", drivenMap}[d.below(2)])
	case 4:
		d.check(d.task.States.SetEntry(a, drivenMap, textMap, d.anyKey(), []byte(d.text("entry")), d.clock()))
		d.check(d.task.States.DeleteEntry(a, drivenMap, d.anyKey(), d.clock()))
	default:
		r, own := must(d.task.Remembered(a)), must(d.task.OwnMessages(a))
		d.note("forget", r.States, r.Timers(), own, d.task.Queues.Unsearched(a))
		d.check(d.task.Forget(r))
		if own > 0 {
			d.check(d.task.DropOwnMessages(a))
		}
	}
}

// inspect prints what metrics, the admin API and the gate ask of a task.
func (d *driver) inspect() {
	k := d.task
	k.Queues.LookForOldest(1000)
	expiring, pending := map[string]bool{}, k.Queues.Pending.Count()
	k.States.Expiring(func(fn protocol.TypeName) { expiring[fn.Name] = true })
	d.note("rows", pending.Pending, pending.Stored, pending.Bytes, maps.Collect(k.Queues.Pending.Copied()), k.Queues.Copies(), "expiring", expiring)
	d.note("addresses", k.Queues.Addresses(), k.Queues.FailingAddresses(), k.Queues.Shelved(), "awaited", d.awaited.Left())
	d.note(d.awaited.GivenUp())
	d.note("timers", k.Timers.Holds(), must(k.Timers.OldestDue(d.now)))
	d.note(k.Timers.Upcoming(d.now + 500))
	d.note("schedules", maps.Collect(k.Schedules.All()), must(k.Schedules.Committed()))
	for _, a := range drivenAddresses {
		s, use := k.Status(a), k.Queues.Use(a.Type)
		d.note("status", a, s.Messages, s.CallBegan.UnixMilli(), s.Attempts, s.RetryAt.UnixMilli(), s.Paused, s.Held, k.Queues.Busy(a), k.Queues.Suspect(a))
		d.note("function", use, k.Queues.BacklogOf(a.Type), k.Ordering.Oldest(a.Type), k.Queues.IsMostlyPaused(a.Type))
		d.note("judged", must(k.Ordering.JudgedAt(a, "s", d.clock())).UnixMilli(), k.Timers.IsAhead(a, d.gate.Lane(a.Type), d.now))
		for _, m := range must(k.Messages(a, 5)) {
			d.note("waits", textOf(m.Invocation), m.Arrived.UnixMilli(), m.InCall, PlaceOf(m.Origin))
		}
	}
}
