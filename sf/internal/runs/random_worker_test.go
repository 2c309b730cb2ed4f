package runs_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/runs"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file plays the worker: it makes calls, commits their answers, and compares these with the model.

// A site is an address with what the worker stores for it, and with its model.
type site struct {
	actor
	address protocol.Address
	states  map[string][]byte
	queue   []message
}

// A message has two forms: one for the engine, and one for the model.
type message struct {
	text       string
	invocation []byte
	model      func()
	// mayRetry puts the message first in its call, so that the stored history is the one that it meets.
	mayRetry bool
}

// A pending is a timer, an attempt or a reply of the bank's desk, which comes when chance wants it.
type pending struct {
	effect
	site  *site
	token string
	body  []byte // of an attempt
	reply message
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// fromOutside gives all messages a time before that of any timer, so that signals count in the order of arrival.
func (w *world) fromOutside(v statefun.TypedValue, model func()) message {
	w.messages++
	argument := must(v.AppendBinary(nil))
	_, _, value, _ := protocol.ParseTypedValue(argument)
	metadata := protocol.Identified(fmt.Sprint("test/", w.messages), time.UnixMilli(1))
	return message{text: fmt.Sprintf("%.150q", value), invocation: protocol.AppendInvocation(nil, nil, argument, metadata...), model: model}
}

// call sends a batch, as often as the function asks for further states.
func (w *world) call(to *server, s *site, batch []message) (protocol.Answer, error) {
	var invocations [][]byte
	for _, m := range batch {
		invocations = append(invocations, m.invocation)
	}
	for specs := maps.Clone(w.specs); ; {
		var states []protocol.StateValue
		for _, name := range slices.Sorted(maps.Keys(specs)) {
			states = append(states, protocol.StateValue{Name: name, Type: specs[name], Value: s.states[name], Present: s.states[name] != nil})
		}
		body, err := to.Invoke(w.t.Context(), protocol.AppendToFunction(nil, s.address, states, invocations))
		if err != nil {
			return protocol.Answer{}, err
		}
		answer := must(protocol.ParseAnswer(body))
		if !answer.Incomplete {
			slices.SortFunc(answer.Mutations, func(a, b protocol.Mutation) int { return strings.Compare(a.Name, b.Name) })
			return answer, nil
		}
		for _, missing := range answer.Missing {
			specs[missing.Name] = missing.Type
		}
	}
}

// commit applies an answer, gives the model the same messages, and wants the same effects of both.
func (w *world) commit(s *site, batch []message, answer protocol.Answer, version int) {
	s.version, s.effects = version, nil
	for _, m := range batch {
		w.logf("%s gets %s", s.id, m.text)
		m.model()
		s.goOn()
	}
	for _, m := range answer.Mutations {
		if s.states[m.Name] = m.Value; !m.Delete {
			w.specs[m.Name] = m.Type
			w.count("writes of a journal's first page", m.Name == "journal_1")
			w.count("writes of a journal's second page", m.Name == "journal_2")
		}
	}
	for _, e := range answer.Egresses {
		w.takeEgress(s, e)
	}
	for _, d := range answer.Delayed {
		w.takeDelayed(s, d)
	}
	for _, m := range answer.Messages {
		w.takeMessage(s, m)
	}
	if len(s.effects) > 0 {
		w.fatalf("%s leaves out: %s", s.id, s.effects[0].text)
	}
	w.compareStates(s)
	for _, r := range w.ended {
		w.withdrawAttempts(r)
		w.check(r.audit())
	}
	w.ended = nil
}

// expected takes the effect with a text from those of the model.
func (w *world) expected(s *site, words ...any) effect {
	text := fmt.Sprintln(words...)
	w.logf("\t%s", strings.TrimSpace(text))
	i := slices.IndexFunc(s.effects, func(e effect) bool { return e.text == text })
	if i < 0 {
		w.fatalf("%s has the effect %q, and the model has %v", s.id, text, s.effects)
	}
	e := s.effects[i]
	s.effects = slices.Delete(s.effects, i, i+1)
	return e
}

func viewOf(argument []byte) (m statefun.Message, header func(string) string) {
	_ = m.UnmarshalBinary(argument) // ParseAnswer has checked it.
	return m, func(key string) string { return string(protocol.MetadataValue(argument, key)) }
}

func decoded[T any](text []byte) (value T) {
	must(0, json.Unmarshal(text, &value))
	return value
}

func (w *world) takeEgress(s *site, e protocol.EgressMessage) {
	m, header := viewOf(e.Argument)
	if protocol.IsKafkaOutput(string(m.Type())) {
		w.expected(s, "publish", must(protocol.ParseKafkaProducerRecord(m.Bytes())).Key)
		return
	}
	body := decoded[struct{ JSON json.RawMessage }](m.Bytes()).JSON
	request := decoded[steps.Request](body)
	if header(wire.StopHeader) != "" {
		w.expected(s, "stop", w.bank[request.Key].request)
		return
	}
	expected := w.expected(s, "attempt", request.Attempt, decoded[Order](request.Arguments).Text)
	w.check(w.bank.note(expected.task, request.Key))
	w.attempts = append(w.attempts, &pending{effect: expected, site: s, body: body})
}

func (w *world) takeDelayed(s *site, d protocol.DelayedMessage) {
	i := slices.IndexFunc(w.timers, func(p *pending) bool { return p.site == s && p.token == d.Token })
	switch {
	case d.Cancel && i >= 0:
		w.timers = slices.Delete(w.timers, i, i+1)
		return
	case d.Cancel:
		return
	case i >= 0:
		w.fatalf("%s sets two timers with one token", s.id)
	}
	p := &pending{site: s, token: d.Token}
	if d.Delay < time.Hour {
		p.effect = w.expected(s, "pause", d.Delay, w.bank[d.Token].request)
	} else {
		p.effect = w.expected(s, "timer", d.Delay)
	}
	p.reply = message{text: "the end of " + strings.TrimSpace(p.text), invocation: protocol.AppendInvocation(nil, &s.address, d.Argument), model: func() {
		switch {
		case !s.waitsFor(p.effect):
		case p.task.is("timer"):
			s.run.finish(p.task, "", nil)
		case p.task.pauses:
			s.run.request(p.task)
		}
	}}
	w.timers = append(w.timers, p)
}

func (w *world) takeMessage(s *site, sent protocol.Message) {
	m, header := viewOf(sent.Argument)
	if m.Type() == "shop/Order" {
		w.takeOrder(s, decoded[Order](m.Bytes()).Text, header)
		return
	}
	to, key := w.site(sent.Target.ID), header(protocol.IDKey)
	next := message{text: fmt.Sprint(m.Type(), " of ", s.id), invocation: protocol.AppendInvocation(nil, &s.address, sent.Argument)}
	switch m.Type() {
	case "shop/Seed":
		t := w.expected(s, "child", to.id).task
		w.check(w.bank.note(t, key))
		isRetried := strings.Count(header(wire.CallHeader), ".") > 1
		next.mayRetry, next.model = true, func() { w.startChild(to, t, isRetried) }
	case wire.CancelType:
		w.check(w.bank.note(w.expected(s, "cancelChild", to.id).task, key))
		next.model = func() { to.cancel(false) }
	default:
		value, err := "", error(nil)
		if m.Type() == wire.FailureType {
			err = identityOf(runs.ReadFailure(m.Bytes()))
		} else {
			value = must(statefun.String.From(m))
		}
		next.model = to.finisher(w.expected(s, "reply", value, err), value, err)
	}
	to.queue = append(to.queue, next)
}

func (s *site) finisher(e effect, value string, err error) func() {
	return func() {
		if s.waitsFor(e) {
			s.run.finish(e.task, value, err)
		}
	}
}

// takeOrder plays a function of the bank, for which the id of a message is the key.
func (w *world) takeOrder(s *site, text string, header func(string) string) {
	if header(wire.WaitingHeader) == "" {
		w.check(w.bank.note(w.expected(s, "send", text).task, header(protocol.IDKey)))
		return
	}
	e, key := w.expected(s, "call", text), header(protocol.IDKey)
	w.check(w.bank.note(e.task, key))
	reply, model := statefun.Encoded(wire.FailureType, runs.WriteFailure(errDeclined)), s.finisher(e, "", errDeclined)
	if !w.isUnlucky() {
		receipt := w.bank.carryOut(key)
		reply, model = statefun.String.Of(receipt), s.finisher(e, receipt, nil)
	}
	argument := must(reply.WithHeaders(statefun.Header{Key: wire.ReplyHeader, Value: []byte(header(wire.CallHeader))}).AppendBinary(nil))
	desk := protocol.Address{Type: protocol.SplitTypeName("bank/desk"), ID: "desk"}
	invocation := protocol.AppendInvocation(nil, &desk, argument, protocol.Identified(key+".0", time.UnixMilli(1))...)
	w.attempts = append(w.attempts, &pending{effect: e, site: s, reply: message{text: "the reply to " + text, invocation: invocation, model: model}})
}

// stored reads the states as the commands do.
func (s *site) stored(withSteps bool) *wire.Run {
	run := &wire.Run{}
	for name, typename := range map[string]string{wire.EndedState: wire.EndedType, wire.HistoryState: wire.HistoryType} {
		if s.states[name] != nil && (withSteps || name == wire.EndedState) {
			must(0, run.Add(typename, s.states[name]))
		}
	}
	return must(run, run.ReadPages(func(name string) ([]byte, error) { return s.states[name], nil }))
}

func (w *world) compareStates(s *site) {
	var got string
	want := fmt.Sprintln(s.state, len(s.run.tasks), len(s.inbox), s.run.version)
	if s.states[wire.JournalState] != nil {
		status := decoded[workflow.Status](s.states[wire.StatusState])
		got = fmt.Sprintln(status.State, status.Steps, status.Signals, status.Version)
	} else {
		end := s.stored(false).Ended
		value, err := "", error(nil)
		if end.State == wire.Done {
			value = decoded[string](end.Result.Value)
		} else {
			failure := decoded[struct{ Failure *wire.Message }](s.states[wire.EndedState]).Failure
			err = identityOf(runs.ReadFailure(cmp.Or(failure, end.Result).Value))
		}
		got, want = fmt.Sprintln(end.State, value, err), fmt.Sprintln(s.state, s.run.value, identityOf(s.run.err))
	}
	if got != want {
		w.fatalf("%s is %q, and the model %q", s.id, got, want)
	}
}
