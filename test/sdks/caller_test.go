package sdks

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// A caller calls one address as a worker does. It keeps the states, and joins the effects of its calls.
type caller struct {
	t      *testing.T
	target protocol.Address
	states map[string]protocol.StateValue
	offer  []string // the values of the header of features

	entries map[string]map[string][]byte // by the name of the map
	wanted  []mapstate.Read              // in the call at hand; only single keys are answered
	rounds  int                          // how many answers have asked for entries
	timers  [][]byte                     // the values of the delayed messages

	messages, delayed, outputs []string
}

func newCaller(t *testing.T, function string) *caller {
	target := protocol.Address{Type: protocol.TypeName{Namespace: contractNamespace, Name: function}, ID: "a"}
	return &caller{t: t, target: target, states: map[string]protocol.StateValue{}, entries: map[string]map[string][]byte{}, offer: []string{protocol.Features}}
}

func (c *caller) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// call fails the test unless the server takes the batch.
func (c *caller) call(f *function, batch ...[]byte) *caller {
	c.t.Helper()
	if refusal := c.try(f, batch...); refusal != "" {
		c.t.Fatal(refusal)
	}
	return c
}

// try returns the status, Retry-After and the body of a refusal, or nothing after a success.
func (c *caller) try(f *function, batch ...[]byte) (refusal string) {
	c.t.Helper()
	request := protocol.AppendToFunction(nil, c.target, c.sentStates(), batch)
	post, err := http.NewRequestWithContext(c.t.Context(), http.MethodPost, "http://127.0.0.1:"+f.port+"/statefun", bytes.NewReader(request))
	c.must(err)
	post.Header = http.Header{"Content-Type": {"application/octet-stream"}, protocol.FeaturesHeader: c.offer}
	response, err := http.DefaultClient.Do(post)
	c.must(err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	c.must(err)
	if response.StatusCode != http.StatusOK {
		return fmt.Sprintf("%d [%s] %s", response.StatusCode, response.Header.Get("Retry-After"), body)
	}
	answer, err := protocol.ParseAnswer(body)
	c.must(err)
	for _, s := range answer.Missing {
		c.states[s.Name] = protocol.StateValue{Name: s.Name, Type: s.Type}
	}
	if len(answer.Wanted) > 0 {
		wanted, err := mapstate.ParseWanted(answer.Wanted)
		c.must(err)
		c.wanted, c.rounds = append(c.wanted, wanted.Reads...), c.rounds+1
	}
	if answer.Incomplete {
		return c.try(f, batch...)
	}
	c.apply(&answer)
	return ""
}

func (c *caller) sentStates() (states []protocol.StateValue) {
	for _, s := range c.states {
		if mapstate.IsType(s.Type) {
			v := c.view(s.Name)
			s.Type, s.Value, s.Present = mapstate.ViewTypeOf(s.Type), v.Append([]byte{}), true
		}
		states = append(states, s)
	}
	return states
}

func (c *caller) view(name string) mapstate.View {
	var views []mapstate.View
	for _, read := range slices.DeleteFunc(slices.Clone(c.wanted), func(r mapstate.Read) bool { return r.Map != name }) {
		for _, key := range read.Keys {
			v := mapstate.View{Covered: []mapstate.Span{{Start: key, Stop: mapstate.After(key)}}}
			if value := c.entries[name][key]; value != nil {
				v.Entries = []mapstate.Entry{{Key: key, Value: value}}
			}
			views = append(views, v)
		}
	}
	return mapstate.Join(views...)
}

func (c *caller) changeMap(m protocol.Mutation) {
	changes, err := mapstate.ParseChanges(m.Value)
	c.must(err)
	if m.Delete || changes.Clear || c.entries[m.Name] == nil {
		c.entries[m.Name] = map[string][]byte{}
	}
	for _, e := range changes.Entries {
		c.entries[m.Name][e.Key] = e.Value
	}
}

func (c *caller) apply(a *protocol.Answer) {
	c.wanted = nil
	forgets := slices.ContainsFunc(a.Delayed, func(m protocol.DelayedMessage) bool { return m.Forget })
	for name, s := range c.states {
		if forgets && s.Present && !slices.ContainsFunc(a.Mutations, func(m protocol.Mutation) bool { return m.Name == name }) {
			c.t.Errorf("the answer forgets the address, and neither deletes the state %s nor writes it again", name)
		}
	}
	for _, m := range a.Mutations {
		if mapstate.IsType(c.states[m.Name].Type) {
			c.changeMap(m)
			continue
		}
		c.states[m.Name] = protocol.StateValue{Name: m.Name, Type: c.states[m.Name].Type, Value: m.Value, Present: !m.Delete}
	}
	for _, m := range a.Messages {
		c.messages = append(c.messages, fmt.Sprint(m.Target, " ", c.show(m.Argument)))
	}
	for _, m := range a.Delayed {
		due, err := protocol.DueOf(m.Argument)
		c.must(err)
		if !due.IsZero() { // The delay of a date depends on the clock, and serves only older workers.
			m.Delay = 0
		}
		if !m.Cancel {
			c.timers = append(c.timers, m.Argument)
		}
		c.delayed = append(c.delayed, fmt.Sprintf("%s after %s, token %q, cancel %t: %s", m.Target, m.Delay, m.Token, m.Cancel, c.show(m.Argument)))
	}
	for _, m := range a.Egresses {
		c.outputs = append(c.outputs, fmt.Sprint(m.Egress, " ", c.show(m.Argument)))
	}
}

// show sorts the headers by name, because only those with the same name have an order.
func (c *caller) show(argument []byte) string {
	typename, _, value, err := protocol.ParseTypedValue(argument)
	c.must(err)
	headers, err := protocol.Metadata(argument)
	c.must(err)
	slices.SortStableFunc(headers, func(a, b protocol.KafkaHeader) int { return strings.Compare(a.Key, b.Key) })
	return fmt.Sprintf("%s %q %s", typename, value, headers)
}

// effects returns all that the calls have sent and stored.
func (c *caller) effects() string {
	lines := slices.Concat(c.messages, c.delayed, c.outputs)
	for _, name := range slices.Sorted(maps.Keys(c.states)) {
		if s := c.states[name]; s.Present {
			lines = append(lines, fmt.Sprintf("state %s %s %q", name, s.Type, s.Value))
		}
		for _, key := range slices.Sorted(maps.Keys(c.entries[name])) {
			if value := c.entries[name][key]; value != nil {
				lines = append(lines, fmt.Sprintf("entry %s %s %q %q", name, c.states[name].Type, key, value))
			}
		}
	}
	return strings.Join(lines, "\n")
}
