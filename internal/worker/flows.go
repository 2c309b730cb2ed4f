package worker

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// flows count the messages that go from a topic or a function to another one, from which the console draws the application. Only the
// loop touches them.
type flows struct {
	counted *prometheus.CounterVec
	known   map[flow]prometheus.Counter
	last    flow // mostly the next message goes the same way
	counter prometheus.Counter
}

// flow is a way of messages. A topic stands in the name of a type without a namespace; no function is called so.
type flow struct{ from, to protocol.TypeName }

// mostFlows bounds the ways that are told apart. Functions may name any other one.
const mostFlows = 1024

func newFlows(counted *prometheus.CounterVec) flows {
	return flows{counted: counted, known: map[flow]prometheus.Counter{}}
}

func topic(name string) protocol.TypeName { return protocol.TypeName{Name: name} }

// expect counts from 0 on what the module says, so that it can be drawn before anything flows.
func (f *flows) expect(m *module.Module) {
	for i := range m.Ingresses {
		in := &m.Ingresses[i]
		for j := range in.Topics {
			t := &in.Topics[j]
			for _, target := range append(append([]protocol.TypeName{}, t.Targets...), in.RoutesTo...) {
				f.add(topic(t.Topic), target, 0)
			}
		}
	}
	for i := range m.HTTPIngresses {
		for _, one := range m.HTTPIngresses[i].Functions {
			f.add(webClients, one.Function, 0)
		}
	}
}

// webClients stand for all of them. No topic has a space in its name.
var webClients = topic("web clients")

func (f *flows) add(from, to protocol.TypeName, messages int) {
	if way := (flow{from, to}); way != f.last || f.counter == nil {
		f.last, f.counter = way, f.of(way)
	}
	f.counter.Add(float64(messages))
}

func (f *flows) of(way flow) prometheus.Counter {
	c := f.known[way]
	if c == nil && len(f.known) < mostFlows && len(place(way.from)) <= longestFunction && len(place(way.to)) <= longestFunction {
		c = f.counted.WithLabelValues(place(way.from), place(way.to))
		f.known[way] = c
	}
	if c == nil {
		return f.counted.WithLabelValues("other", "other")
	}
	return c
}

// arrived counts the messages of ingress records.
func (f *flows) arrived(source string, messages []protocol.Envelope) {
	from := topic(source[strings.LastIndexByte(source, ':')+1:]) // without the ingress, see module.Ingress.SourceName
	for len(messages) > 0 {
		to, n := messages[0].Target.Type, 1
		for n < len(messages) && messages[n].Target.Type == to {
			n++
		}
		f.add(from, to, n)
		messages = messages[n:]
	}
}

// answered counts what a function has sent, without delayed messages.
func (f *flows) answered(a *calls.Answer) {
	from := a.Target.Type
	for i := range a.Effects.Messages {
		to := &a.Effects.Messages[i].Target
		if task.IsWebRequest(to) { // each is of another type
			f.add(from, webClients, 1)
			continue
		}
		f.add(from, to.Type, 1)
	}
	for _, r := range a.Records {
		f.add(from, topic(r.Topic), 1)
	}
	for i := range a.Parcels {
		f.add(from, topic(a.Parcels[i].Target), 1)
	}
}

// place is a function as namespace/name, or a topic, whose name has no slash.
func place(t protocol.TypeName) string {
	if t.Namespace == "" {
		return t.Name
	}
	return t.String()
}
