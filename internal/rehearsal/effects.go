package rehearsal

import (
	"cmp"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A channel is what effects are compared within: a function that gets messages, a map, or an egress with its topic. Ids and keys are no part of
// it, because they may be random.
type channel struct {
	what  string // begins the kinds of its differences
	where string
	// request is the name of a web request that is answered. All requests have one place, but an answer is compared only with its own request's.
	request string
}

// channelTo is the channel of messages to a function or to a web client.
func channelTo(what string, fn protocol.TypeName) channel {
	if fn.Namespace == protocol.HTTPNamespace {
		return channel{what, placeOf(fn), fn.Name}
	}
	return channel{what: what, where: placeOf(fn)}
}

// placeOf names a function. Each request of a web client has a function type of its own, and they all get one name.
func placeOf(fn protocol.TypeName) string {
	if fn.Namespace == protocol.HTTPNamespace {
		fn.Name = "REQUEST"
	}
	return fn.String()
}

// The beginnings of kinds.
const (
	message  = "message"
	delayed  = "delayed"
	record   = "record"
	mapEntry = "entry"
)

// An effect is one message, delayed message, cancellation, record or changed entry.
type effect struct {
	// receiver is the same for effects whose order counts.
	receiver string
	// parts are trees, by what follows the channel in the name of their place: nothing for the value, ":id" for the id.
	parts map[string]any
}

// show is an effect for people: whom it is for, and its value.
func (e effect) show() string {
	shown := ""
	for _, part := range []string{":id", ":key", delayPart, datePart, ":token"} {
		if tree, has := e.parts[part]; has && tree != text("") {
			shown += part[1:] + " " + show(tree) + " "
		}
	}
	if value, has := e.parts[""]; has {
		return shown + show(value)
	}
	return shown[:max(len(shown)-1, 0)]
}

// statesIDs reports whether each message of an answer has an id. Some SDKs leave ids and times to
// the worker, and a change to an SDK that states them is no change of the function.
func statesIDs(a *protocol.Answer) bool {
	lacksID := func(argument []byte) bool {
		return len(protocol.WithoutMetadata(argument, protocol.IDKey)) == len(argument)
	}
	return !slices.ContainsFunc(a.Messages, func(m protocol.Message) bool { return lacksID(m.Argument) }) &&
		!slices.ContainsFunc(a.Delayed, func(m protocol.DelayedMessage) bool { return !m.Cancel && lacksID(m.Argument) })
}

func effectsOf(a *protocol.Answer, withIDs bool) map[channel][]effect {
	all := map[channel][]effect{}
	add := func(ch channel, receiver string, parts map[string]any) {
		if headers, has := parts[":headers"].(map[string]any); has && !withIDs {
			delete(headers, protocol.IDKey)
			delete(headers, protocol.SentKey)
		}
		all[ch] = append(all[ch], effect{receiver, parts})
	}
	for _, m := range a.Messages {
		parts := partsOf(m.Argument)
		parts[":id"] = text(m.Target.ID)
		add(channelTo(message, m.Target.Type), m.Target.ID, parts)
	}
	lastCancel, lastForget := map[string]int{}, 0
	for i, m := range a.Delayed {
		if m.Forget {
			lastForget = i
		} else if m.Cancel {
			lastCancel[m.Token] = i
		}
	}
	for i, m := range a.Delayed {
		if m.Forget {
			add(channel{what: delayed, where: "forget"}, "", map[string]any{"": text("the address")})
			continue
		}
		if m.Cancel {
			add(channel{what: delayed, where: "cancellation"}, m.Token, map[string]any{":token": text(m.Token)})
			continue
		}
		parts := partsOf(protocol.WithoutMetadata(m.Argument, protocol.SentKey)) // that time follows from the delay or date, which is judged by itself
		timing, when := timingOf(&m)
		parts[":id"], parts[timing], parts[":token"] = text(m.Target.ID), text(when), text(m.Token)
		parts[":cancelled"] = max(lastCancel[m.Token], lastForget) > i // to cancel and send is not to send and cancel
		add(channelTo(delayed, m.Target.Type), when+" "+m.Target.ID, parts)
	}
	for _, m := range a.Egresses {
		if typename, r, is := kafkaRecord(m.Argument); is {
			parts := map[string]any{"": treeOf("", r.Value), ":key": text(r.Key), ":headers": headersOf(r.Headers)}
			if typename == protocol.TombstoneType {
				delete(parts, "")
			}
			add(channel{what: record, where: m.Egress.String() + "/" + r.Topic}, r.Key, parts)
		} else {
			add(channel{what: record, where: m.Egress.String()}, "", partsOf(m.Argument))
		}
	}
	return all
}

// partsOf takes an encoded TypedValue apart.
func partsOf(argument []byte) map[string]any {
	typename, present, value, err := protocol.ParseTypedValue(argument)
	headers, headersErr := protocol.Metadata(argument)
	if err != nil || headersErr != nil {
		return map[string]any{"": binary(argument)}
	}
	parts := map[string]any{":type": text(typename), ":headers": headersOf(headers)}
	if present || len(value) > 0 {
		parts[""] = treeOf(typename, value)
	}
	return parts
}

// headersOf leaves out the trace, which a rehearsed call does not have, and the date, which is a part of its own. Times are compared in milliseconds.
// The mark of a program's own message says nothing new, and recorded calls of 0.9.0 lack it.
func headersOf(headers []protocol.KafkaHeader) map[string]any {
	tree := map[string]any{}
	for _, h := range headers {
		if h.Key == protocol.TraceParent || h.Key == protocol.TraceState || h.Key == protocol.DueKey || h.Key == protocol.MicrosKey || h.Key == protocol.OwnKey {
			continue
		}
		var value any
		if h.Value != nil {
			value = treeOf("", h.Value)
		}
		earlier, _ := tree[h.Key].([]any)
		tree[h.Key] = append(earlier, value)
	}
	return tree
}

// mostWeighed bounds the pairs of effects whose likeness is measured.
const mostWeighed = 10_000

// A pairing says which effect of one list belongs to which of another one.
type pairing struct {
	a, b    []effect
	partner []int  // in b, for each of a; -1: none
	taken   []bool // of b
}

// pair makes as many pairs as the shorter list has effects: first of equal ones, then of those that are most alike.
func pair(a, b []effect) *pairing {
	p := &pairing{a, b, slices.Repeat([]int{-1}, len(a)), make([]bool, len(b))}
	for i := range min(len(a), len(b)) {
		if same(a[i].parts, b[i].parts) {
			p.join(i, i)
		}
	}
	p.by(func(e effect) string { return show(e.parts) })
	p.byLikeness()
	p.by(func(e effect) string { return e.receiver })
	p.by(func(effect) string { return "" })
	return p
}

func (p *pairing) join(i, j int) { p.partner[i], p.taken[j] = j, true }

// single are the effects that have no partner.
func (p *pairing) single() (ofA, ofB []int) {
	for i, j := range p.partner {
		if j < 0 {
			ofA = append(ofA, i)
		}
	}
	for j, taken := range p.taken {
		if !taken {
			ofB = append(ofB, j)
		}
	}
	return ofA, ofB
}

// by joins single effects with the same key, in their order.
func (p *pairing) by(keyOf func(effect) string) {
	ofA, ofB := p.single()
	waiting := map[string][]int{}
	for _, j := range ofB {
		key := keyOf(p.b[j])
		waiting[key] = append(waiting[key], j)
	}
	for _, i := range ofA {
		if key := keyOf(p.a[i]); len(waiting[key]) > 0 {
			p.join(i, waiting[key][0])
			waiting[key] = waiting[key][1:]
		}
	}
}

func (p *pairing) byLikeness() {
	ofA, ofB := p.single()
	if len(ofA)*len(ofB) > mostWeighed {
		return
	}
	type candidate struct{ i, j, likeness int }
	var all []candidate
	for _, i := range ofA {
		for _, j := range ofB {
			all = append(all, candidate{i, j, likeness(p.a[i].parts, p.b[j].parts)})
		}
	}
	slices.SortStableFunc(all, func(x, y candidate) int { return cmp.Compare(y.likeness, x.likeness) })
	for _, c := range all {
		if p.partner[c.i] < 0 && !p.taken[c.j] {
			p.join(c.i, c.j)
		}
	}
}

// likeness counts the leaves that two trees have in common.
func likeness(a, b any) (n int) {
	switch a := a.(type) {
	case map[string]any:
		other, _ := b.(map[string]any)
		for key, v := range a {
			n += likeness(v, fieldOf(other, key))
		}
	case []any:
		other, _ := b.([]any)
		for i := range min(len(a), len(other)) {
			n += likeness(a[i], other[i])
		}
	default:
		if a == b {
			n = 1
		}
	}
	return n
}

// swapped finds two effects of a for one receiver whose partners come in the other order.
func (p *pairing) swapped() (first, second effect, found bool) {
	last := map[string]int{}
	for i, j := range p.partner {
		receiver := p.a[i].receiver
		if j < 0 || p.b[j].receiver != receiver {
			continue
		}
		if earlier, has := last[receiver]; has && p.partner[earlier] > j {
			return p.a[earlier], p.a[i], true
		}
		last[receiver] = i
	}
	return first, second, false
}
