// Package timed has applications whose results depend on time, with their load and its checker. The simulation and the fault suite run them.
//
// All of them collect the records of a case until the case is due, and then publish what they have. A deadline is a case with an order and,
// mostly, a payment. A window is a case with the readings of a sensor. Without faults, the result of a case has every record that was written in
// time. The checker demands the same under faults.
package timed

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// Namespace is the namespace of the functions.
const Namespace = "timed"

// Case names one deadline or one window. Due is in milliseconds since 1970.
type Case struct {
	Function statefun.TypeName
	ID       string
	Due      int64
}

// String names the case in a finding.
func (c Case) String() string {
	return fmt.Sprintf("%s/%s (due at %s)", c.Function, c.ID, time.UnixMilli(c.Due).Format("15:04:05.000"))
}

// Event is the value of an ingress record. No two events have the same Number.
type Event struct {
	Case   Case
	Number int
	For    statefun.TypeName // the functions share topics, and ignore the events of others
}

// result is what a function publishes at the end of a case.
type result struct {
	Case      Case
	Numbers   []int
	At        int64 // the function's clock, in milliseconds since 1970
	Cancelled bool  // the case has ended without its timer
}

// Events is the type of the ingress records.
var Events = statefun.JSON[Event](Namespace + "/event")

var (
	timers    = statefun.JSON[Case](Namespace + "/timer")
	collected = statefun.ValueOf("collected", statefun.JSON[[]Event](Namespace+"/events"))
)

// Function returns the code of all functions of the namespace. The names of the topics begin with prefix.
func Function(egress statefun.TypeName, prefix string) statefun.Function {
	f := functions{egress: egress, topic: prefix + Results}
	return statefun.Function{Type: Namespace + "/*", States: []statefun.State{collected}, Invoke: statefun.ByType(
		statefun.On(Events, f.receive),
		statefun.On(timers, func(ctx *statefun.Context, c Case) error { return f.publish(ctx, result{Case: c}) }),
	)}
}

type functions struct {
	egress statefun.TypeName
	topic  string
}

func (f functions) receive(ctx *statefun.Context, e Event) error {
	if e.For != ctx.Self().Type {
		return nil
	}
	if e.For == till {
		e.For = e.Case.Function
		ctx.Send(e.For.At(e.Case.ID), Events.Of(e))
		return nil
	}
	return f.collect(ctx, e)
}

// collect stores an event, and sets the timer for the first event of a case. An event that comes after the timer opens the case again. So each
// event is in exactly one result, and no state is left in the end.
func (f functions) collect(ctx *statefun.Context, e Event) error {
	const token = "deadline"
	events, err := collected.Get(ctx)
	if err != nil {
		return err
	}
	isOpen := slices.ContainsFunc(events, func(other Event) bool { return other.Case == e.Case })
	collected.Set(ctx, append(events, e))
	switch due := time.UnixMilli(e.Case.Due); {
	case e.For == cancelling && isOpen:
		ctx.Cancel(token)
		return f.publish(ctx, result{Case: e.Case, Cancelled: true})
	case e.For == cancelling:
		ctx.SendAtWithToken(due, ctx.Self(), timers.Of(e.Case), token)
	case !isOpen:
		ctx.SendAt(due, ctx.Self(), timers.Of(e.Case))
	}
	return nil
}

// publish moves the events of a case from the state to its result.
func (f functions) publish(ctx *statefun.Context, r result) error {
	events, err := collected.Get(ctx)
	if err != nil {
		return err
	}
	r.At = time.Now().UnixMilli()
	var others []Event
	for _, e := range events {
		if e.Case == r.Case {
			r.Numbers = append(r.Numbers, e.Number)
		} else {
			others = append(others, e)
		}
	}
	if len(others) > 0 {
		collected.Set(ctx, others)
	} else {
		collected.Remove(ctx)
	}
	value, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode the result of %s: %w", r.Case, err)
	}
	ctx.Egress(f.egress, statefun.KafkaRecord{Topic: f.topic, Key: r.Case.ID, Value: value})
	return nil
}
