package horizon

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// topology is what a module says of the ways from its topics to its functions. It never changes.
type topology struct {
	topics []topic
	// timesOut has the functions for which the timers of a function do not wait. It has an entry, which
	// may be empty, for each function that declares it.
	timesOut map[protocol.TypeName][]protocol.TypeName
	askers   []asker
}

// asker is a function whose timers wait for the messages that other functions may send back.
type asker struct {
	function protocol.TypeName
	repliers []protocol.TypeName
}

func topologyOf(m *module.Module) topology {
	g := topology{topics: topicsOf(m), timesOut: map[protocol.TypeName][]protocol.TypeName{}}
	for _, t := range m.Timers {
		g.timesOut[t.Function] = t.TimesOut
	}
	for _, fn := range g.functions() {
		if repliers := g.repliersOf(fn); len(repliers) > 0 {
			g.askers = append(g.askers, asker{fn, repliers})
		}
	}
	return g
}

// topic is an ingress topic, by the name of its sources.
type topic struct {
	name    string
	targets []protocol.TypeName // empty: only its records say which functions
	reaches []protocol.TypeName
}

func topicsOf(m *module.Module) (all []topic) {
	for i := range m.Ingresses {
		in := &m.Ingresses[i]
		for j := range in.Topics {
			t := &in.Topics[j]
			all = append(all, topic{name: in.SourceName(t.Topic), targets: reading.Targets(in, t), reaches: t.Reaches})
		}
	}
	return all
}

func (t topic) feeds(fn protocol.TypeName) bool {
	return len(t.targets) == 0 || slices.Contains(t.targets, fn)
}

func (t topic) leadsTo(fn protocol.TypeName) bool {
	return t.feeds(fn) || slices.Contains(t.reaches, fn)
}

// repeats reports whether reaches lists a function twice, which says that messages come back to it.
func (t topic) repeats(fn protocol.TypeName) bool {
	return slices.Contains(t.reaches[slices.Index(t.reaches, fn)+1:], fn)
}

// leadsBackTo reports whether the records of the topic can cause replies to a function.
func (t topic) leadsBackTo(fn protocol.TypeName) bool {
	return t.repeats(fn) || t.feeds(fn) && slices.Contains(t.reaches, fn)
}

// functions returns those that the topics name, behind one that stands for all others.
func (g *topology) functions() []protocol.TypeName {
	all := []protocol.TypeName{{}}
	for _, t := range g.topics {
		all = appendNew(appendNew(all, t.targets...), t.reaches...)
	}
	return all
}

func appendNew[T comparable](list []T, more ...T) []T {
	for _, one := range more {
		if !slices.Contains(list, one) {
			list = append(list, one)
		}
	}
	return list
}

func (g *topology) getsMessagesBack(fn protocol.TypeName) bool {
	return len(g.timesOut[fn]) > 0 || slices.ContainsFunc(g.topics, func(t topic) bool { return t.leadsBackTo(fn) })
}

// isTimedOut reports whether the timers of a function are declared not to wait for a sender.
func (g *topology) isTimedOut(sender, by protocol.TypeName) bool {
	return slices.Contains(g.timesOut[by], sender)
}

// awaitedOf returns those of some functions that a function does not time out.
func (g *topology) awaitedOf(functions []protocol.TypeName, by protocol.TypeName) []protocol.TypeName {
	return slices.DeleteFunc(slices.Clone(functions), func(fn protocol.TypeName) bool { return g.isTimedOut(fn, by) })
}

// reaches reports whether the timers of a function wait until the records of a topic are processed.
func (g *topology) reaches(t topic, fn protocol.TypeName) bool {
	return slices.Contains(t.reaches, fn) && (len(t.targets) == 0 || len(g.awaitedOf(t.before(fn), fn)) > 0)
}

// before returns the functions through which the topic may reach a function that it lists.
func (t topic) before(fn protocol.TypeName) []protocol.TypeName {
	if t.leadsBackTo(fn) { // any function behind it may send back
		return slices.Concat(t.targets, t.reaches)
	}
	return slices.Concat(t.targets, t.reaches[:slices.Index(t.reaches, fn)])
}

// between returns the functions for whose messages the timers of a function wait, or nil if a topic
// may reach it through any function.
func (g *topology) between(fn protocol.TypeName) (all []protocol.TypeName) {
	for _, t := range g.topics {
		switch {
		case !g.reaches(t, fn):
		case len(t.targets) == 0:
			return nil
		default:
			all = appendNew(all, g.awaitedOf(t.before(fn), fn)...)
		}
	}
	return all
}

// repliersOf returns the other functions for which the timers of a function wait, if it is in or behind
// a cycle. A module does not say which of them really reply.
func (g *topology) repliersOf(fn protocol.TypeName) (all []protocol.TypeName) {
	for _, t := range g.topics {
		if g.reaches(t, fn) && slices.ContainsFunc(t.before(fn), g.getsMessagesBack) {
			all = appendNew(all, g.awaitedOf(t.before(fn), fn)...)
		}
	}
	return slices.DeleteFunc(all, func(other protocol.TypeName) bool { return other == fn })
}

// timesOutAcross returns a function whose timeouts would suffer if the messages of a topic were sorted
// on the way between two functions. Sorting makes the receiver wait for the sender. If the sender is
// timed out, that would hold the timeouts that wait for the receiver, or what they send to it.
func (g *topology) timesOutAcross(t topic, from, to protocol.TypeName) (fn protocol.TypeName, found bool) {
	for fn := range g.timesOut {
		leaves := from != fn && g.isTimedOut(from, fn) && (to == fn || !g.isTimedOut(to, fn))
		if leaves && (t.leadsTo(fn) || slices.Contains(g.between(fn), to)) {
			return fn, true
		}
	}
	return fn, false
}

// waysAmong returns the ways among the functions that a topic reaches, of which each may send to
// those behind it. The ways between neighbours imply all others, until one of them is not sorted.
func (g *topology) waysAmong(t topic) (all []way) {
	broken := false
	for i, to := range t.reaches {
		for _, from := range slices.Backward(t.reaches[:i]) {
			all = append(all, way{from: from, to: to})
			_, unsorted := g.timesOutAcross(t, from, to)
			broken = broken || unsorted
			if !broken {
				break
			}
		}
	}
	return all
}
