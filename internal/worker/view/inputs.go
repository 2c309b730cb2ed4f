package view

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// messagesAtOnce bounds the messages that are read in one step of the worker's loop.
const messagesAtOnce = 100

// Inputs lists the first messages of an address that are not done, at most limit and at most 100.
func (l *Addresses) Inputs(ctx context.Context, a protocol.Address, limit int) (messages []control.Input, err error) {
	var queue []task.Waiting
	var failure error
	owned := false
	if err := l.Ask(ctx, func(t Tasks) {
		if of := t.Task(router.Partition(a.ID, l.Count)); of != nil {
			owned = true
			queue, failure = of.Messages(a, min(limit, messagesAtOnce))
		}
	}); err != nil {
		return nil, err
	}
	if failure != nil {
		return nil, failure
	}
	if !owned {
		return nil, control.ErrNotOwned
	}
	messages = make([]control.Input, 0, len(queue))
	for i := range queue {
		origin := (*control.Origin)(task.PlaceOf(queue[i].Origin))
		in := control.Input{Sequence: i, InCall: queue[i].InCall, Arrived: queue[i].Arrived, Origin: origin, ETag: MessageTag(&queue[i])}
		if err := addMessage(&in, queue[i].Invocation); err != nil {
			return nil, fmt.Errorf("input %d of %s: %w", i, a, err)
		}
		messages = append(messages, in)
	}
	return messages, nil
}

// addMessage adds what an invocation tells: its value, and the function that sent it.
func addMessage(in *control.Input, invocation []byte) error {
	caller, argument, err := protocol.ParseInvocation(invocation)
	if err != nil {
		return err
	}
	if in.Value, err = valueOf(argument); err != nil {
		return err
	}
	if caller != nil {
		in.From = caller.String()
	}
	return nil
}

func valueOf(argument []byte) (v control.Value, err error) {
	v.Type, _, v.Bytes, err = protocol.ParseTypedValue(argument)
	v.Size = len(v.Bytes)
	return v, err
}

// Timers lists the first delayed messages that an address has sent and that are not due, at most limit.
func (l *Addresses) Timers(ctx context.Context, a protocol.Address, limit int) (list []control.Timer, err error) {
	var senders *state.Senders
	if err := l.Ask(ctx, func(t Tasks) {
		if of := t.Task(router.Partition(a.ID, l.Count)); of != nil {
			senders = of.Timers.Senders()
		}
	}); err != nil {
		return nil, err
	}
	if senders == nil {
		return nil, control.ErrNotOwned
	}
	list = []control.Timer{}
	err = senders.Scan(ctx, a.ID, func(key, value []byte) error {
		if len(list) >= limit {
			return errEnough
		}
		timer, err := state.ParseTimer(value)
		if err != nil {
			return err
		}
		at, _, err := state.ParseTimerKey(key)
		if err != nil || timers.IsWaitingMessage(at, &timer) || timers.IsHeldMessage(&timer) || timers.IsNotice(&timer) {
			return err
		}
		found, sender, err := timerOf(&timer)
		if err != nil || sender != nil && *sender != a {
			return err
		}
		found.Due = time.UnixMilli(at)
		list = append(list, found)
		return nil
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return list, err
}

// countHeld counts the committed held messages of an address, up to a limit.
func countHeld(ctx context.Context, senders *state.Senders, a protocol.Address, limit int) (n int, err error) {
	err = senders.Scan(ctx, a.ID, func(_, value []byte) error { // The row of a held message belongs to its receiver.
		timer, err := state.ParseTimer(value)
		if err != nil || !timers.IsHeldMessage(&timer) {
			return err
		}
		e, err := protocol.ParseEnvelope(timer.Envelope)
		if err == nil && e.Target == a {
			n++
		}
		if n == limit {
			return errEnough
		}
		return err
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return n, err
}

// errEnough ends a scan early.
var errEnough = errors.New("enough was read")

func timerOf(timer *state.Timer) (t control.Timer, sender *protocol.Address, err error) {
	e, err := protocol.ParseEnvelope(timer.Envelope)
	if err != nil {
		return t, nil, err
	}
	sender, argument, err := protocol.ParseInvocation(e.Invocation)
	if err != nil {
		return t, nil, err
	}
	t = control.Timer{Token: strings.Clone(timer.Token), Target: e.Target.String()}
	t.Value, err = valueOf(argument)
	t.Value.Bytes = slices.Clone(t.Value.Bytes) // the row is gone when the scan goes on
	return t, sender, err
}

func stateValueOf(name string, v state.Value, expires time.Time) control.StateValue {
	return control.StateValue{Name: name, ETag: ETag(v), Value: control.Value{Type: v.Type, Size: len(v.Bytes), Bytes: v.Bytes}, Expires: known(expires)}
}

// List lists the values by name, together with some expired ones.
func (s *State) List(expired ...control.StateValue) []control.StateValue {
	list := append(make([]control.StateValue, 0, len(s.Values)+len(expired)), expired...)
	for name, v := range s.Values {
		list = append(list, stateValueOf(name, v, s.Expires[name]))
	}
	slices.SortFunc(list, func(a, b control.StateValue) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// ETag tells one value of a state from another.
func ETag(v state.Value) string {
	h := fnv.New128a()
	_, _ = fmt.Fprintf(h, "%d %s", len(v.Type), v.Type)
	_, _ = h.Write(v.Bytes)
	return strconv.FormatInt(int64(len(v.Bytes)), 36) + "-" + fmt.Sprintf("%x", h.Sum(nil))
}

// MessageTag tells one message of an address from another.
func MessageTag(in *task.Waiting) string {
	h := fnv.New128a()
	_, _ = h.Write(in.Invocation)
	return strconv.FormatInt(in.Arrived.UnixMilli(), 36) + "-" + fmt.Sprintf("%x", h.Sum(nil))
}
