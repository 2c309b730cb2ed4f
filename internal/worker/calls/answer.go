package calls

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/traces"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
)

// An Answer is what came of a call: effects that were checked as far as the call's goroutine can, states that the function
// asks for, or why there is neither.
type Answer struct {
	*dispatch.Call
	Effects task.Effects
	Records []*kgo.Record // for egresses, in the transaction
	Outbox  []OutboxEntry // for sinks and egresses on other clusters; delivered after the commit
	Asks    bool          // the function asks for states that it was not sent
	Missing []protocol.StateSpec
	Renews  bool // Missing is what the function declares now, in place of all that was known
	Err     error
	Ended   time.Time
	Body    []byte // as the function sent it
	Size    int    // bytes of the answer's body, which its effects share, and those that schemas add

	Mismatches []Mismatch // for the dead-letter topic, in the transaction

	Bulky        bool // the function writes much while others write little, see Inbox
	BeginsChains bool // it answers records with messages for other functions, see Inbox

	measured bool      // see CheckLarge
	grown    int       // bytes of Size that schemas have added
	checked  time.Time // when its records were held against their topics: the clock costs as much as the check
	written  time.Time // when the first record was written with a schema
}

// ErrRefused marks an answer that was refused as a whole.
var ErrRefused = errors.New("answer refused")

// check builds the effects of an answer and finds what must be refused, so that nothing of a refused answer is ever
// in a transaction: half of its effects would be committed. The part that needs the task is left to it.
func (c *Calls) check(a *Answer, parsed *protocol.Answer) error {
	a.Effects.Mutations = parsed.Mutations
	for i := range parsed.Mutations {
		m := &parsed.Mutations[i]
		if 2*len(m.Name)+len(m.Type)+len(m.Value)+len(a.Target.ID)+recordsize.RowOverhead > c.Sizes.Largest() {
			return fmt.Errorf("state %q has %d bytes, the changelog allows %d per record", m.Name, len(m.Value), c.Sizes.Largest())
		}
	}
	var memory slab
	if n := len(parsed.Messages); n > 0 {
		a.Effects.Messages = make([]protocol.Envelope, n)
	}
	ids := c.identity(a, parsed)
	for i := range parsed.Messages {
		m := &parsed.Messages[i]
		e, err := c.envelope(a, m.Target, sent{ids: ids, argument: m.Argument}, &memory)
		if err != nil {
			return err
		}
		a.Effects.Messages[i] = e
	}
	if err := c.checkDelayed(a, parsed.Delayed, ids, &memory); err != nil {
		return err
	}
	return c.checkEgress(a, parsed.Egresses)
}

// sent is what a function sends to another one.
type sent struct {
	ids      *identity // nil: messages have no ids
	argument []byte
	delayed  bool
	delay    time.Duration
}

// envelope makes a message that fits a pending row, whose key repeats the address, and a mailbox record.
func (c *Calls) envelope(a *Answer, target protocol.Address, m sent, memory *slab) (e protocol.Envelope, err error) {
	if _, served := c.Serves(target.Type); !served && !task.IsWebRequest(&target) {
		return e, fmt.Errorf("message to %s: no endpoint of the module serves this function", target)
	}
	sender := &a.Target
	argument, metadata := m.ids.message(m.argument, m.delay)
	size := protocol.SizeInvocation(sender, argument, metadata...)
	if metadata != nil && size+recordsize.EnvelopeOverhead(target) > c.Sizes.Largest() { // better without an id than not at all
		metadata, size = nil, protocol.SizeInvocation(sender, argument)
	}
	trace := c.traceOf(a, size)
	if m.delayed && target == a.Target && trace != nil {
		trace = traces.ToItself(trace)
	}
	e = protocol.Envelope{Target: target, Invocation: protocol.AppendInvocation(trace.AppendTo(memory.take(trace.Size()+size)), sender, argument, metadata...)}
	if len(e.Invocation)+recordsize.EnvelopeOverhead(e.Target) > c.Sizes.Largest() {
		return e, fmt.Errorf("message to %s has %d bytes, mailbox and changelog allow %d per record", target, len(e.Invocation), c.Sizes.Largest())
	}
	return e, nil
}

func (c *Calls) checkDelayed(a *Answer, delayed []protocol.DelayedMessage, ids *identity, memory *slab) error {
	for i := range delayed {
		d := &delayed[i]
		out := task.Delayed{Delay: d.Delay, Token: d.Token, Cancel: d.Cancel}
		if !d.Cancel {
			e, err := c.envelope(a, d.Target, sent{ids, d.Argument, true, d.Delay}, memory)
			if err != nil {
				return fmt.Errorf("delayed %w", err)
			}
			out.Envelope = protocol.AppendEnvelope(nil, e)
		}
		if n := len(out.Token) + len(a.Target.ID) + len(out.Envelope); n+recordsize.RowOverhead > c.Sizes.Largest() {
			return fmt.Errorf("delayed message with its cancellation token has %d bytes, the changelog allows %d per record", n, c.Sizes.Largest())
		}
		a.Effects.Delayed = append(a.Effects.Delayed, out)
	}
	return nil
}
