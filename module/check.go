package module

import (
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// where returns file:line, to name a place inside a message.
func (p Position) where() string { return fmt.Sprintf("%s:%d", p.File, p.Line) }

// check looks at what only the documents of all files together can show.
func (r *reader) check() {
	whole := r.whole()
	clean := len(r.problems) == 0
	if len(r.module.Ingresses)+len(r.module.HTTPIngresses)+len(r.module.Schedules) == 0 && !r.lostIngresses {
		r.report(whole, "no ingress is declared: the application would read nothing", orInProgram(r.module, r.add("an ingress", kindIngress)))
	}
	if len(r.module.Endpoints) == 0 && !r.lostEndpoints {
		r.report(whole, "no endpoint is declared: there is no function to call", r.add("a function", kindEndpointV2))
	}
	if clean {
		r.bindRouters()
		checkBatches(r)
	}
	r.identify()
	r.clusters()
	r.nameOwnTopics()
	r.registries()
	r.checkTopics()
	r.checkLogins()
	r.bindEgresses()
	r.module.addDefaultLogin(r.opt.FunctionTokenFile, r.whole())
	r.drainForEgresses()
	r.settleBacklogOrder()
	r.keepDeployed()
	if len(r.module.Endpoints) > 0 && !r.lostEndpoints { // else a target may be that of one that is wrong
		r.checkTargets()
		checkSpelling(r)
	}
	checkRepeatedTargets(r)
}

// add says where a missing part can be added.
func (r *reader) add(part, kind string) string {
	if len(r.loaded) == 0 {
		return "declare " + part + " in the program, or load a module with a document of kind " + kind
	}
	return "add a document of kind " + kind
}

// orInProgram extends the hint for a missing ingress: a generated module is changed in its program.
func orInProgram(m *Module, hint string) string {
	if m.isGenerated() {
		return "this module is generated from a program: in Python, give a function topic=, web= or cron=; in Go, give it sf.In, sf.Web or sf.Cron; or " + hint
	}
	return hint
}

// whole is the position of what is missing: the first file, or the program.
func (r *reader) whole() Position {
	if len(r.loaded) == 0 {
		return r.at
	}
	return Position{File: r.loaded[0]}
}

// identify settles the application id: the option, the document, the groups of the ingresses, or an egress.
func (r *reader) identify() {
	a := &r.module.Application
	if !r.explicit {
		a.Limits, a.GroupProtocol = defaultLimits, GroupClassic
	}
	if r.opt.ApplicationID != "" {
		if err := CheckApplicationID(r.opt.ApplicationID); err != nil {
			r.report(Position{}, err.Error(), "")
		}
		a.ID = r.opt.ApplicationID
	}
	if a.ID == "" {
		r.nameByGroups()
	}
	if a.ID == "" && len(r.egressNames) == 1 { // Among several names, the order of the files must not choose.
		a.ID = idOfGroup(r.egressNames[0])
	}
	if a.ID == "" && (r.parts || r.withoutKafkaIngress()) && len(r.problems) == 0 { // of a file each Kafka ingress must have a group
		hint := "give it one in the program"
		if !r.parts {
			hint = "write id in a document of kind " + kindApplication + ", or give " + r.opt.Reader.Name(wording.ApplicationID)
		}
		r.report(r.whole(), "the application has no id: its topics are named after it", hint)
	}
	if a.DeadLetter.Topic == "" && a.ID != "" {
		a.DeadLetter.Topic = a.ID + deadLetterEnd
	}
}

// withoutKafkaIngress reports whether there are inputs, and none from Kafka: no ingress tells the application's id and cluster then.
func (r *reader) withoutKafkaIngress() bool {
	return len(r.module.HTTPIngresses)+len(r.module.Schedules) > 0 && len(r.module.Ingresses) == 0
}

// checkTopics marks the topics that several ingresses read, and refuses our own topics as ingress topics.
func (r *reader) checkTopics() {
	a := r.module.Application
	read := map[string]IngressTopic{} // of the application's cluster, by name
	for i := range r.module.Ingresses {
		in := &r.module.Ingresses[i]
		if in.OtherCluster != nil {
			continue
		}
		for j := range in.Topics {
			t := &in.Topics[j]
			if first, ok := read[t.Topic]; ok {
				r.share(t, first)
			} else {
				read[t.Topic] = *t
			}
			if a.ID != "" && slices.Contains(a.internal(), t.Topic) {
				r.report(t.Position, fmt.Sprintf("topic %s is one of the worker's own topics", t.Topic), "name another topic, or give another application id")
			}
			if t.Topic == a.DeadLetter.Topic && t.Invalid.Type == InvalidDeadLetter {
				r.report(t.Position, fmt.Sprintf("topic %s is the dead-letter topic: its invalid records would be written back to it forever", t.Topic),
					"set invalidRecordHandling of this topic to skip or fail")
			}
		}
	}
	if a.ID != "" && slices.Contains(a.internal(), a.DeadLetter.Topic) {
		r.report(a.Position, fmt.Sprintf("deadLetter.topic %s is one of the worker's own topics", a.DeadLetter.Topic), "name another topic")
	}
}

// share marks a topic that another ingress reads too. A topic that the program fills has one reader: the worker deletes
// from it what that one is done with.
func (r *reader) share(t *IngressTopic, first IngressTopic) {
	if !t.Own && !first.Own {
		t.Shared = true
		return
	}
	r.report(t.Position, fmt.Sprintf("topic %s is read by two ingresses, first at %s: the program fills it for one of them", t.Topic, first.where()),
		"give all its targets in one place")
}

// checkTargets warns of targets that no endpoint serves. This is no error, because the function may be deployed later, as in StateFun.
// For a Go program it is one: see embedded.ByKey.
func (r *reader) checkTargets() {
	var patterns []string
	for _, e := range r.module.Endpoints {
		patterns = append(patterns, e.Functions.String())
	}
	r.checkHTTPFunctions(patterns)
	r.checkScheduled(patterns)
	r.checkRecorded(patterns)
	for _, t := range r.module.Timers {
		t.check(r, patterns)
	}
	for _, in := range r.module.Ingresses {
		for _, t := range in.Topics {
			r.checkTopicTargets(t, patterns)
			r.checkReaches(t, patterns)
			t.checkWays(r)
		}
		r.checkRoutesTo(in)
		if len(in.Topics) > 0 { // all topics of an ingress have the same routes
			r.checkRoutes(in, in.Topics[0], patterns)
		}
	}
}

// checkRoutesTo refuses what checkTopicTargets only warns of: a program has all its functions with it, while a module file may
// name one that is deployed later.
func (r *reader) checkRoutesTo(in Ingress) {
	var known []string
	for _, e := range r.module.Endpoints {
		known = append(known, e.Functions.String())
	}
	for _, fn := range in.RoutesTo {
		if r.serves(fn) {
			continue
		}
		hint := didYouMean(fn.String(), known)
		if hint == "" {
			hint = "the functions are " + strings.Join(known, ", ")
		}
		r.report(in.Position, fmt.Sprintf("ingress %s sends to %s, which no function of the application serves", in.ID, fn), hint)
	}
}

func (r *reader) checkTopicTargets(t IngressTopic, patterns []string) {
	for i, fn := range t.Targets {
		if fn.Name == "*" && r.serves(fn) {
			r.warn(t.Position, fmt.Sprintf("target %s of topic %s is no pattern here: its records go to one function with the name *", fn, t.Topic), "list each function")
		}
		if r.serves(fn) {
			continue
		}
		at := t.Position
		if inFile := r.targetsAt[t.Position]; i < len(inFile) {
			at = inFile[i]
		}
		r.warn(at, fmt.Sprintf("no endpoint serves target %s of topic %s: invalidRecordHandling applies to its records (%s)",
			fn, t.Topic, t.Invalid.Type), r.nearest(fn.String(), patterns))
	}
}

// checkRepeatedTargets warns of a function that gets the same message twice for each record, as it does after a line was copied.
func checkRepeatedTargets(r *reader) {
	first := deliveries{}
	for i := range r.module.Ingresses {
		in := &r.module.Ingresses[i]
		for j := range in.Topics {
			first.add(r, in, &in.Topics[j])
		}
	}
}

// A delivery is all that decides which message a function gets for a record.
type delivery struct {
	cluster, topic, types string
	id                    RecordPart
	format                Format
	to                    TypeName
}

// deliveries has the first ingress that makes each delivery.
type deliveries map[delivery]TypeName

func (first deliveries) add(r *reader, in *Ingress, t *IngressTopic) {
	for _, fn := range t.Targets {
		d := delivery{strings.Join(in.OtherCluster, ","), t.Topic, fmt.Sprint(t.ValueType, t.TypeFrom, t.Types), t.ID, t.Format, fn}
		switch other, twice := first[d]; {
		case !twice:
			first[d] = in.ID
		case other == in.ID:
			r.warn(t.Position, fmt.Sprintf("topic %s has the target %s twice, which gets each record twice", t.Topic, fn), "name it once")
		default:
			r.warn(t.Position, fmt.Sprintf("ingresses %s and %s both send topic %s to %s, which gets each record twice", other, in.ID, t.Topic, fn),
				"check the topics and targets of both")
		}
	}
}

func (r *reader) checkReaches(t IngressTopic, patterns []string) {
	for _, fn := range t.Reaches {
		switch {
		case fn.Name == "*":
			r.report(t.Position, fmt.Sprintf("topic %s reaches %s, which is a pattern", t.Topic, fn), "list each function")
		case !r.serves(fn):
			r.warn(t.Position, fmt.Sprintf("topic %s reaches %s, which no endpoint serves", t.Topic, fn), r.nearest(fn.String(), patterns))
		}
	}
}

func (r *reader) checkRoutes(in Ingress, t IngressTopic, patterns []string) {
	for i := range t.Routes {
		namespace, name, ok := t.Routes[i].Target()
		fn := protocol.TypeName{Namespace: namespace, Name: name}
		if ok && !r.serves(fn) {
			r.warn(t.Routes[i].Position,
				fmt.Sprintf("no endpoint serves target %s of ingress %s: invalidRecordHandling applies to its records (%s)", fn, in.ID, t.Invalid.Type),
				r.nearest(fn.String(), patterns))
		}
	}
}

// nearest is didYouMean for names of the module, of which there may be many. It gives no more hints when it has looked at a great
// number of them.
func (r *reader) nearest(name string, known []string) string {
	if !mayCompare(r, len(known)) {
		return ""
	}
	return didYouMean(name, known)
}

// mayCompare counts the names that a hint is about to look at, and reports whether that is within the bound.
func mayCompare(r *reader, names int) bool {
	const most = 300_000
	r.compared += names
	return r.compared <= most
}

func (r *reader) serves(fn protocol.TypeName) bool {
	_, one := r.declared.endpoints[Pattern(fn)]
	_, all := r.declared.endpoints[Pattern{fn.Namespace, "*"}]
	return one || all
}
