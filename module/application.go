package module

import (
	"cmp"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/durations"
)

// deadLetterEnd ends the name of the dead-letter topic that the worker makes of the application's id.
const deadLetterEnd = "-dead-letter"

// application reads statefun-kafka.v1/application.
func (r *reader) application(o *object) {
	a := Application{Position: o.at}
	a.ID = o.checked("id", "", CheckApplicationID)
	a.Brokers = read(o, "brokers", "", parseBrokers)
	a.Partitions = int(o.number("partitions", 0))
	a.CommitInterval = o.duration("commitInterval", 0)
	a.TimersWait = read(o, "timersWait", 0, parseTimersWait)
	a.TimersWaitFor = o.oneOf("timersWaitFor", "", timersWaitFor)
	a.BacklogOrder = o.oneOf("backlogOrder", "", backlogOrders)
	a.StandbyReplicas = int(o.number("standbyReplicas", 0))
	a.GroupProtocol = o.oneOf("groupProtocol", GroupClassic, groupProtocols)
	a.Drain = read(o, "drain", nil, parseDrain)
	a.Limits = r.limits(o.child("limits"))
	if d := o.child("deadLetter"); d != nil {
		a.DeadLetter.Topic = d.checked("topic", "", CheckTopic)
		d.done()
	}
	a.Recording = r.recording(o.child("recording"))
	r.declareApplication(a)
}

var timersWaitFor = []string{TimersWaitForFunction, TimersWaitForApplication}

var backlogOrders = []string{BacklogOrderArrival, BacklogOrderTime}

// settleBacklogOrder gives an application without an order of its own the one that an ingress asks
// for. A generated module has no application document, because the user may have one.
func (r *reader) settleBacklogOrder() {
	a := &r.module.Application
	a.BacklogOrder = cmp.Or(a.BacklogOrder, r.ingressOrder)
	switch {
	case a.BacklogOrder != BacklogOrderTime:
	case a.TimersWait < 0:
		r.report(a.Position, "backlogOrder: time does not go with timersWait: 0s, because timers then wait for no record", "remove one of the two")
	case a.TimersWaitFor == TimersWaitForApplication:
		r.report(a.Position, "backlogOrder: time does not go with timersWaitFor: application, because it has to know the ways of the records",
			"remove timersWaitFor, and give the topics the key reaches")
	}
}

func parseTimersWait(text string) (time.Duration, error) {
	wait, err := ParseDuration(text)
	return cmp.Or(wait, -1), err
}

func parseDrain(text string) (*time.Duration, error) {
	d, err := both(ParseDuration, durations.CheckDrain)(text)
	return &d, err
}

// declareApplication takes in an application, of a file or of the program.
func (r *reader) declareApplication(a Application) {
	if a.GroupProtocol == GroupConsumer && a.StandbyReplicas > 0 {
		r.report(a.Position, "standbyReplicas does not go with groupProtocol consumer, "+
			"because the brokers distribute the partitions then and do not know who has their state", "use groupProtocol: classic, or no standbys")
	}
	if r.explicit {
		r.report(a.Position, "the application is declared twice, first at "+r.module.Application.where(), "keep one application document"+r.orOverride())
		return
	}
	r.explicit = true
	r.module.Application = a
}

// programApplication takes in what a program says in place of an application document.
func (r *reader) programApplication(a Application) {
	blame := func(key string, err error) { r.blame(a.Position, "application: "+key, err) }
	if a.ID != "" {
		r.blame(a.Position, "application", CheckApplicationID(a.ID))
	}
	if a.Brokers != "" {
		_, err := parseBrokers(a.Brokers)
		blame("brokers", err)
	}
	if a.DeadLetter.Topic != "" {
		blame("deadLetter.topic", CheckTopic(a.DeadLetter.Topic))
	}
	blame("partitions", CheckNumber("partitions", int64(a.Partitions)))
	blame("standbyReplicas", CheckNumber("standbyReplicas", int64(a.StandbyReplicas)))
	blame("commitInterval", checkTime(a.CommitInterval))
	blame("timersWaitFor", checkWord(cmp.Or(a.TimersWaitFor, TimersWaitForFunction), timersWaitFor))
	blame("backlogOrder", checkWord(cmp.Or(a.BacklogOrder, BacklogOrderArrival), backlogOrders))
	a.GroupProtocol = cmp.Or(a.GroupProtocol, GroupClassic)
	blame("groupProtocol", checkWord(a.GroupProtocol, groupProtocols))
	if a.Drain != nil {
		blame("drain", durations.CheckDrain(*a.Drain))
	}
	a.Limits = a.Limits.complete()
	a.Limits.check(blame)
	a.Recording = a.Recording.complete(blame)
	r.declareApplication(a)
}

// OwnTopic is the name of the topic in which a program keeps what it appends to an ingress. The namespace of the id is
// not in it: an application's ingresses that the program fills differ in their names.
func OwnTopic(applicationID string, id TypeName) string {
	return OwnTopicPrefix(applicationID) + id.Name
}

// OwnTopicPrefix begins the names of all those topics.
func OwnTopicPrefix(applicationID string) string { return applicationID + "-ingress-" }

// internal returns the names of the two topics that only the worker itself may read and write.
func (a Application) internal() []string { return []string{a.ID + "-mailbox", a.ID + "-changelog"} }
