package worker

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// callOf is a parsed ToFunction, as a function sees it.
type callOf struct {
	target    protocol.Address
	states    map[string][]byte // present ones
	types     map[string]string // of them
	named     map[string]bool
	arguments [][]byte // values
	typed     [][]byte // the same with their types and headers
	callers   []string
}

func (c *callOf) knows(state string) bool { return c.named[state] }

// fields visits the length-delimited fields of a message.
func fields(b []byte, visit func(n protowire.Number, v []byte) error) error {
	for len(b) > 0 {
		n, kind, size := protowire.ConsumeTag(b)
		if size < 0 {
			return protowire.ParseError(size)
		}
		b = b[size:]
		if kind != protowire.BytesType {
			if size = protowire.ConsumeFieldValue(n, kind, b); size < 0 {
				return protowire.ParseError(size)
			}
			b = b[size:]
			continue
		}
		v, size := protowire.ConsumeBytes(b)
		if size < 0 {
			return protowire.ParseError(size)
		}
		b = b[size:]
		if err := visit(n, v); err != nil {
			return err
		}
	}
	return nil
}

func parseCall(request []byte) (c callOf, err error) {
	c.states, c.types, c.named = map[string][]byte{}, map[string]string{}, map[string]bool{}
	err = fields(request, func(_ protowire.Number, invocation []byte) error {
		return fields(invocation, func(n protowire.Number, v []byte) (err error) {
			switch n {
			case 1:
				c.target, err = protocol.ParseAddress(v)
			case 2:
				err = c.state(v)
			case 3:
				err = c.argument(v)
			}
			return err
		})
	})
	return c, err
}

func (c *callOf) state(b []byte) error {
	name := ""
	return fields(b, func(n protowire.Number, v []byte) error {
		if n == 1 {
			name = string(v)
			c.named[name] = true
			return nil
		}
		typename, _, value, err := protocol.ParseTypedValue(v)
		c.states[name], c.types[name] = value, typename
		return err
	})
}

func (c *callOf) argument(b []byte) error {
	caller := ""
	var value []byte
	err := fields(b, func(n protowire.Number, v []byte) error {
		if n == 1 {
			a, err := protocol.ParseAddress(v)
			caller = a.String()
			return err
		}
		_, _, parsed, err := protocol.ParseTypedValue(v)
		value, c.typed = parsed, append(c.typed, v)
		return err
	})
	c.arguments, c.callers = append(c.arguments, value), append(c.callers, caller)
	return err
}

// missing is the answer of a function that has not been sent a state.
func missing(states ...string) []byte { return missingOf("test/state", states...) }

func missingOf(typename string, states ...string) []byte {
	var context []byte
	for _, s := range states {
		spec := message(nil, 1, []byte(s))
		spec = message(spec, 3, []byte(typename))
		context = message(context, 1, spec)
	}
	return message(nil, 101, context)
}

func message(dst []byte, n protowire.Number, v []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(dst, n, protowire.BytesType), v)
}

// reply builds an InvocationResponse.
type reply struct{ result []byte }

func (r *reply) bytes() []byte { return message(nil, 100, r.result) }

func (r *reply) set(state, value string) { r.setOf("test/state", state, value) }

func (r *reply) setOf(typename, state, value string) {
	m := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), 1)
	m = message(m, 2, []byte(state))
	m = message(m, 3, protocol.AppendTypedValue(nil, typename, []byte(value)))
	r.result = message(r.result, 1, m)
}

func (r *reply) send(to protocol.Address, value string) {
	m := message(nil, 1, protocol.AppendAddress(nil, to))
	m = message(m, 2, protocol.AppendTypedValue(nil, "test/command", []byte(value)))
	r.result = message(r.result, 2, m)
}

func (r *reply) delay(to protocol.Address, value string, millis int, token string) {
	m := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), uint64(millis))
	m = message(m, 2, protocol.AppendAddress(nil, to))
	m = message(m, 3, protocol.AppendTypedValue(nil, "test/command", []byte(value)))
	if token != "" {
		m = message(m, 11, []byte(token))
	}
	r.result = message(r.result, 3, m)
}

func (r *reply) cancel(token string) {
	m := protowire.AppendVarint(protowire.AppendTag(nil, 10, protowire.VarintType), 1)
	m = message(m, 11, []byte(token))
	r.result = message(r.result, 3, m)
}

func (r *reply) egress(id, topic, key, value string) {
	name, err := protocol.ParseTypeName(id)
	if err != nil {
		panic(fmt.Sprintf("egress id %s: %v", id, err))
	}
	record := message(nil, 1, []byte(key))
	record = message(record, 2, []byte(value))
	record = message(record, 3, []byte(topic))
	m := message(nil, 1, []byte(name.Namespace))
	m = message(m, 2, []byte(name.Name))
	m = message(m, 3, protocol.AppendTypedValue(nil, "type.googleapis.com/io.statefun.sdk.egress.KafkaProducerRecord", record))
	r.result = message(r.result, 4, m)
}

// echo writes each message to out under the id of its address, with its place in the count of the address: a lost, a
// doubled or an overtaken message shows.
func echo(_ context.Context, call *callOf, r *reply) error {
	n, _ := strconv.Atoi(string(call.states["count"]))
	for _, a := range call.arguments {
		n++
		r.egress("test/out", "out", call.target.ID, fmt.Sprint(n, ":", string(a)))
	}
	r.set("count", fmt.Sprint(n))
	return nil
}

// gate holds calls of chosen ids until it is opened, or until their context ends.
type gate struct {
	mu      sync.Mutex
	opened  chan struct{}
	holds   map[string]bool
	waiting map[string]int
}

func newGate(ids ...string) *gate {
	g := &gate{opened: make(chan struct{}), holds: map[string]bool{}, waiting: map[string]int{}}
	for _, id := range ids {
		g.holds[id] = true
	}
	return g
}

func (g *gate) open() { close(g.opened) }

// before waits when the call's id is held.
func (g *gate) before(ctx context.Context, id string) error {
	g.mu.Lock()
	held := g.holds[id]
	if held {
		g.waiting[id]++
	}
	g.mu.Unlock()
	if !held {
		return nil
	}
	select {
	case <-g.opened:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// held is how many calls have come to wait, all in all.
func (g *gate) held() (n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, w := range g.waiting {
		n += w
	}
	return n
}

// behind puts a gate before a function.
func (g *gate) behind(f script) script {
	return func(ctx context.Context, call *callOf, r *reply) error {
		if err := g.before(ctx, call.target.ID); err != nil {
			return err
		}
		return f(ctx, call, r)
	}
}

// relay sends messages of the form >ID:VALUE on to ID and echoes them; all other messages it echoes.
func relay(ctx context.Context, call *callOf, r *reply) error {
	for _, a := range call.arguments {
		if message, is := strings.CutPrefix(string(a), ">"); is {
			to, value, _ := strings.Cut(message, ":")
			r.send(functionAt(to), value)
		}
	}
	return echo(ctx, call, r)
}
