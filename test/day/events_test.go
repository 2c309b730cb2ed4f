package day

import (
	"slices"
	"time"
)

// An event happens under load, while some runs wait for their return. It begins and ends with two
// workers and two servers of the site's release, so that events can come in any order. An event
// waits until it has had its effect, and the day then waits for the output of all input so far.
type event struct {
	name   string
	happen func(*day)
}

// The events are in the order of the short form. A new event needs only a row here.
var (
	deployments = []event{
		{"release-workers-first", (*day).releaseWorkersFirst},
		{"release-servers-first", (*day).releaseServersFirst},
		{"release-both-at-once", (*day).releaseBothAtOnce},
		{"rollback", (*day).rollBack},
		{"stop-with-backlog", (*day).stopWithBacklog},
	}
	stepEvents = []event{
		{"killed-workers", (*day).killWorkers},
		{"database-restart", (*day).restartDatabase},
		{"added-server", (*day).addServer},
		{"long-step", (*day).longStep},
		{"crashing-step", (*day).crashingStep},
	}
)

// nextRelease prepares a new edition. Its topic has records before any process knows the edition.
func (d *day) nextRelease() {
	d.prepare(d.release.then(slices.Max(d.release) + 1))
	d.customers.payUpTo(d.release.edition())
}

func (d *day) releaseWorkersFirst() {
	d.nextRelease()
	d.rollWorkers()
	d.expectProblem("code-differs", func() bool {
		letters, _ := d.deadLetters.All()
		return len(letters) > 0
	})
	d.roll(func(i int) { d.replaceServers(i) })
}

func (d *day) releaseServersFirst() {
	d.nextRelease()
	d.roll(func(i int) { d.replaceServers(i) })
	d.rollWorkers()
}

func (d *day) releaseBothAtOnce() {
	d.nextRelease()
	d.roll(d.replaceBoth)
}

func (d *day) rollWorkers() {
	for _, i := range d.random.Perm(2) {
		d.replaceWorker(i)
	}
}

// roll replaces both servers. In between, old and new code serve whole runs behind one address.
func (d *day) roll(replace func(server int)) {
	first := d.random.IntN(2)
	replace(first)
	d.awaitStepOn(0)
	d.awaitStepOn(1)
	d.customers.giveBack(d.placeOrders()...)
	d.awaitSteps("refund", 6)
	replace(1 - first)
}

func (d *day) awaitStepOn(server int) {
	d.until("a step on "+d.servers[server].Name, func() bool { return len(d.effects().on(d.servers[server])) > 0 })
}

// awaitSteps waits for further attempts of a step.
func (d *day) awaitSteps(step string, n int) {
	n += len(d.effects().of(step))
	d.await("attempts of "+step, func() int { return n - len(d.effects().of(step)) })
}

// expectProblem waits until status mentions the words, or until the harm is done that they warn of.
func (d *day) expectProblem(words string, tooLate func() bool) {
	var last status
	d.until("status to mention "+words, func() bool {
		last = d.status()
		return last.mentions(words) || tooLate()
	})
	d.t.Logf("status: %v", last)
	if !last.mentions(words) {
		d.findings.add("status-silent", "status did not mention %q", words)
	}
}

// rollBack first deploys the previous image and module, as helm rollback does. The runs of the
// withdrawn release must wait then. They end on a release that has the old version, and the newer one in earlier.
func (d *day) rollBack() {
	withdrawn, previous := d.release, d.release[:len(d.release)-1]
	if len(previous) == 0 {
		d.t.Fatal("a rollback needs a release before it")
	}
	d.customers.payUpTo(previous.edition())
	runs := d.waitingRuns()
	d.awaitOutput(d.customers.dueOutput()) // the previous release cannot read the newest topic
	d.prepare(previous)
	d.replaceServers(0, 1)
	receipts := d.customers.giveBack(runs...)
	d.rollWorkers()
	d.expectProblem("waits for newer code", func() bool { return d.missing(receipts) == 0 })
	d.prepare(withdrawn.then(previous.edition()))
	d.replaceServers(0, 1)
}

// stopWithBacklog stops all processes, while records pile up, timers fall due and clients try again.
func (d *day) stopWithBacklog() {
	backlog := 15
	if *long {
		backlog = 45
	}
	d.stopWorkers(d.random.Perm(2)...)
	d.stopServers(0, 1)
	d.customers.giveBack(d.placeOrders()...)
	backlog += len(d.customers.dueOutput())
	d.await("a backlog", func() int { return backlog - len(d.customers.dueOutput()) })
	d.startServers(0, 1)
	d.startWorkers(0, 1)
}

// killWorkers kills each worker when the first of some new orders is charged, and their returns
// have just been sent.
func (d *day) killWorkers() {
	for _, i := range d.random.Perm(2) {
		ids := d.placeOrders()
		d.until("the charge of "+ids[0], func() bool { return len(d.effects().about(ids[0]).of("charge")) > 0 })
		receipts := d.customers.giveBack(append(ids, d.placeOrders()...)...)
		time.Sleep(time.Duration(d.random.IntN(100)) * time.Millisecond) // so that the kill meets requests at any stage
		d.workers[i].Kill()
		d.workers[i] = nil
		d.startWorkers(i)
		d.awaitOutput(receipts)
	}
}

// awaitBalance is for events that count attempts, because a takeover may repeat an attempt.
func (d *day) awaitBalance() {
	d.until("each worker to have half of the partitions", func() bool { return d.status().balanced() })
}

// longStep holds a step for 5 s longer than nginx waits for a silent server.
func (d *day) longStep() {
	d.awaitBalance()
	finish := d.steer("engraver-is-busy")
	id := d.customers.place("engrave", 1)
	attempts := func() int { return len(d.effects().about(id).of("engrave")) }
	d.until("the long step", func() bool { return attempts() > 0 })
	time.Sleep(65 * time.Second)
	if now := d.status(); now.mentions("engrave") {
		d.findings.add("false-alarm", "a healthy long step is among the %v", now)
	}
	finish()
	d.awaitOutput(d.customers.giveBack(id))
	if n := attempts(); n > 1 {
		d.findings.add("long-step-repeated", "the step of %s began %d times, with attempts=1", id, n)
	}
}

// crashingStep has two orders whose step kills each server that runs it. Both steps must fail, and
// the runs beside them must not.
func (d *day) crashingStep() {
	const allowed = 2 * 2 // orders, and the losses of scan in shop.py
	d.awaitBalance()
	before := len(d.effects().of("scan"))
	crashes := func() int { return len(d.effects().of("scan")) - before }
	defer d.steer("scanner-crashes")()
	receipts := d.customers.giveBack(d.customers.place("scan", 1), d.customers.place("scan", 2))
	// Each crash counts as progress, because it costs a restart and a time-out of nginx.
	d.await("the crashing steps to fail", func() int {
		missing, crashesLeft := d.missing(receipts), allowed-crashes()
		if missing == 0 || crashesLeft < 0 {
			return 0
		}
		return missing + crashesLeft
	})
	d.t.Logf("status after %d crashes: %v", crashes(), d.status())
	if n := crashes(); n == 0 || n > allowed {
		d.findings.add("crashes-miscounted", "two steps with attempts=1 and losses=2 began %d times", n)
	}
}

// restartDatabase demands that no attempt fails which begins when PostgreSQL is back.
func (d *day) restartDatabase() {
	must(d.t, d.database.Stop())
	d.awaitSteps("book:failed", 2)
	must(d.t, d.database.Start(d.t.Context()))
	defer d.steer("database-is-back")()
	d.customers.giveBack(d.waitingRuns()...)
	d.awaitSteps("refund", 6)
	if len(d.effects().of("book:stale")) > 0 {
		d.replaceServers(0, 1) // the attempts are a finding; this lets the day go on
	}
}

// addServer runs a third server until it has had steps.
func (d *day) addServer() {
	d.startServers(spareServer)
	d.await("steps on the added server", func() int { return 5 - len(d.effects().on(d.servers[spareServer])) })
	d.stopServers(spareServer)
}
