package runs

import (
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// An address is what the messages of one call share. This file finds out what each message is.
type address struct {
	*Workflow
	self   statefun.Address
	logger *slog.Logger
	states

	run  *run // nil until a message needs the code
	kept *run // from the cache, until then
	// looked is the lookup of one of these, or of an earlier run, or nil.
	looked *lookup
	// verified is how many entries the journal had before this call.
	verified int

	// These are of the message at hand, as is the ctx of the states.
	message   statefun.Message
	id        string
	at        int64
	from      *caller // nil for a record, an operator and the worker
	probe     *probe
	byArrival bool // Signals wait for no probe.
}

// invoke takes one message. The states are read with the first message of a call, and written with the last one.
func (w *Workflow) invoke(ctx *statefun.Context, m statefun.Message) (err error) {
	shared, isLast := statefun.SessionOf(ctx)
	a, isOpen := (*shared).(*address)
	if !isOpen {
		a = &address{Workflow: w, self: ctx.Self(), logger: loggerOf(ctx), states: states{specs: &w.specs, ctx: ctx}}
		*shared = a
		if err := a.open(); err != nil {
			return err
		}
	}
	a.note(ctx, m)
	if err = a.take(m); err == nil {
		err = a.goOn()
	}
	if err == nil && isLast {
		err = a.commit()
	}
	if _, isBug := errors.AsType[*statefun.PanicError](err); isBug { // Whatever the code has panicked with, the message is not at fault.
		statefun.FailCall(ctx, err)
	}
	return err
}

func loggerOf(ctx *statefun.Context) *slog.Logger {
	if logger := statefun.LoggerOf(ctx); logger != nil {
		return logger
	}
	return slog.New(slog.NewTextHandler(os.Stderr, nil))
}

// open reads the states, and finds the run in the cache.
func (a *address) open() error {
	head, err := a.read()
	if err != nil {
		return err
	}
	a.kept, a.looked, err = a.Cache.take(a.self, head, a.logOf)
	switch {
	case err != nil || head == nil:
		return err
	case a.kept != nil:
		a.j = a.kept.j
	default:
		if err := a.readJournal(head); err != nil {
			return err
		}
	}
	a.verified, a.pages = len(a.j.Steps), len(a.j.Pages)
	err = a.askForNextPage()
	if err != nil && a.kept != nil { // The run has not gone on, so the next attempt can use it.
		a.Cache.put(a.kept, a.looked, head)
		a.kept = nil
	}
	return err
}

func (a *address) lookup() *lookup {
	if a.looked == nil || a.looked.run != a.run {
		a.looked = &lookup{run: a.run}
	}
	return a.looked
}

// commit writes the states, and leaves a long run in the cache.
func (a *address) commit() error {
	if a.run != nil {
		if err := a.verify(); err != nil {
			return err
		}
		a.status = encode(a.lookup().status(a.box.count()))
	}
	head, err := a.write()
	if err != nil || a.j == nil || len(a.j.Steps) <= shortRun {
		return err
	}
	for _, r := range []*run{a.run, a.kept} {
		if r != nil {
			a.Cache.put(r, a.looked, head)
		}
	}
	a.run, a.kept = nil, nil
	return nil
}

// Close ends the code of the run, unless it has moved to the cache. The SDK calls it when the call ends.
func (a *address) Close() error {
	a.run.close()
	a.kept.close()
	a.run, a.kept = nil, nil
	return nil
}

func header(m statefun.Message, key string) string {
	value, _ := m.Header(key)
	return string(value)
}

// note reads who has sent a message, and when.
func (a *address) note(ctx *statefun.Context, m statefun.Message) {
	at, isIdentified := ctx.MessageTime()
	a.ctx, a.at, a.id, a.from, a.probe, a.message = ctx, at.UnixMilli(), "", nil, nil, m
	if isIdentified {
		a.id = statefun.MessageIDOf(ctx)
	}
	if a.id == "" { // as for the message of an operator
		a.id = rand.Text()
	}
	sender, isSent := ctx.Caller()
	if !isSent {
		return
	}
	a.from = &caller{Function: string(sender.Type), ID: sender.ID, Message: a.id, Call: header(m, wire.CallHeader)}
	if a.from.isWeb() {
		a.from.Call = header(m, wire.PurposeHeader)
	} else if waiting := header(m, wire.WaitingHeader); waiting != "" && strings.HasSuffix(waiting, shortAddress(sender)) {
		a.from.Waiting = waiting // Otherwise a function has only passed the header on.
	}
}

// isVersionMeant reports whether the version in a message is that of this workflow. A plain function of
// another program may have passed on the header of a message for another one.
func (a *address) isVersionMeant() bool {
	namespace, _, _ := a.Name.Split() // The name was checked at the start.
	return a.from != nil && (a.from.Call != "" || strings.HasPrefix(a.from.Function, namespace+"/"))
}

func (a *address) take(m statefun.Message) error {
	t := m.Type()
	if reason := header(m, wire.UntakenHeader); reason != "" && a.from != nil && a.from.address() == a.self {
		a.giveUpAgain(m, reason)
		return nil
	}
	if a.from != nil && a.asker() == nil && t != wire.WakeType {
		if isReply, err := a.takeReply(m); isReply || err != nil {
			return err
		}
	}
	known := strings.TrimPrefix(header(m, wire.VersionHeader), wire.AnewVersion)
	if version, _ := strconv.Atoi(known); version > 1 && a.isVersionMeant() && version > a.highestVersion() {
		return a.tooOld("the sender of its start knows", version)
	}
	switch {
	case t == statefun.AnswerType.Name() && a.from == nil:
		return a.takeAnswer(m)
	case t == wire.WakeType && a.asker() == nil:
		return a.takeWake(m)
	case t == statefun.TickType.Name() && a.HasSchedule && a.from == nil:
		return a.passTickOn(m)
	case a.VersionFor(t) > 0:
		return a.takeStart(m)
	case a.Signals[t] != nil:
		return a.takeSignal(m)
	case t == wire.StatusType:
		status, err := a.statusNow()
		a.tell(a.from, &packed{Type: wire.StatusType, Value: status})
		return err
	case t == wire.ResultType:
		return a.join(a.from)
	case t == wire.CancelType:
		return a.takeCancel(m)
	case t == wire.RetryType:
		return a.takeRetry(m)
	case t == wire.RestartType:
		return a.takeRestart(m)
	}
	return invalid(fmt.Errorf("%s is neither a start nor a signal of %s: if its Go type was renamed, give that a method TypeName "+
		"that returns the old name", t, a.Name))
}

func invalid(cause error) error {
	if _, is := errors.AsType[*statefun.InvalidMessageError](cause); is {
		return cause
	}
	return &statefun.InvalidMessageError{Err: cause}
}

// passTickOn gives each tick an address of its own, so that a slow run holds up no other, and each failed
// one can be retried.
func (a *address) passTickOn(m statefun.Message) error {
	tick, err := statefun.TickType.From(m)
	if err == nil {
		a.ctx.Send(a.Name.At(tick.Time.UTC().Format(time.RFC3339)), m.TypedValue())
	}
	return err
}

// resume replays the run if no message has needed its code yet. So a run that fits no code can still be
// asked for its status, and ended by force.
func (a *address) resume() error {
	switch {
	case a.run != nil:
	case a.damage != nil:
		return a.damage
	case a.kept != nil:
		a.run, a.kept = a.kept, nil
	default:
		a.run = a.newRun(a.self, a.j, a.logger)
		if err := a.run.replay(); err != nil {
			return err
		}
		return a.run.goLive()
	}
	return nil
}

// openStep returns the step with a tag, or nil if no such step waits.
func (a *address) openStep(tag string) (*Op, error) {
	if a.j == nil || tag == "" {
		return nil, nil
	}
	if a.damage != nil {
		return nil, a.damage
	}
	e := a.j.open(tag)
	if e == nil {
		return nil, nil
	}
	if err := a.resume(); err != nil {
		return nil, err
	}
	return a.run.opOf(e), nil
}

// finish gives the code a result, and sends the effects of the steps that the code then begins.
func (a *address) finish(e *entry, at int64, result *packed) error {
	a.run.inbox = &a.box
	err := a.run.finish(e, at, result)
	if err == nil {
		a.run.inbox = nil // The run may stay in the cache. After an error, its code may still be at work.
		a.lookup().noteResult(e)
		a.flush()
	}
	return err
}

func (a *address) flush() {
	for _, send := range a.run.effects {
		send(a.ctx)
	}
	a.run.effects = nil
}

// takeReply takes the message of a function as a reply, if it is one. A reply that nobody waits for is dropped.
func (a *address) takeReply(m statefun.Message) (isReply bool, err error) {
	t := m.Type()
	tag, isNamed := m.Header(wire.ReplyHeader)
	mayBeReply := t == wire.FailureType || a.Replies[t] != nil
	o, err := a.openStep(string(tag))
	if !isNamed && mayBeReply && a.from.Call == "" && a.j != nil { // With Call, it is a step of another workflow.
		o, err = a.oldestCall(t)
	}
	isOwn := a.Signals[t] != nil || !isNamed && (!mayBeReply || a.VersionFor(t) > 0)
	switch isCall := o != nil && o.is(kindCall); {
	case err != nil:
		return true, err
	case isCall && t == wire.FailureType:
		return true, a.finishInOrder(o, ReadFailure(m.Bytes()).pack(""))
	case isCall && t == o.result.Name:
		reply, err := o.result.asSeen(&packed{Type: string(t), Bytes: slices.Clone(m.Bytes())})
		if err != nil {
			return true, invalid(fmt.Errorf("read the reply to %q: %w", o.Name, err))
		}
		return true, a.finishInOrder(o, o.result.pack(reply.payload()))
	case isCall && !isOwn:
		return true, invalid(fmt.Errorf("the reply to %q is a %s, and its field takes a %s", o.Name, t, o.result.Name))
	case !isNamed && !isOwn:
		a.giveUp(statefun.Encoded(t, m.Bytes()), "it is no signal, and no call waits for this reply of "+a.from.Function)
	}
	return !isOwn, nil
}

// oldestCall finds the call for a reply that names none, as a stored sf.Reply or one of the official SDKs.
func (a *address) oldestCall(reply statefun.TypeName) (*Op, error) {
	if err := a.resume(); err != nil {
		return nil, err
	}
	for _, o := range a.lookup().callsOf(a.from.address()) {
		if o.isOpen() && (reply == wire.FailureType || reply == o.result.Name) {
			return o, nil
		}
	}
	return nil, nil
}

func (a *address) warn(ignored string, attributes ...any) {
	a.logger.Warn("a workflow ignores "+ignored, append([]any{"address", a.self.String()}, attributes...)...)
}

// mostRestarts bounds the runs that begin for one message.
const mostRestarts = 10_000

// goOn ends attempts, hands out signals, and ends the run, until the code waits.
func (a *address) goOn() (err error) {
	for restarts, isBusy := 0, true; a.run != nil && isBusy && err == nil; {
		a.flush()
		switch r := a.run; {
		case r.outcome != nil && restarts == mostRestarts:
			return r.atLastUse(errors.New("the workflow restarts for ever, and never waits"))
		case r.outcome != nil:
			restarts++
			err = a.takeOutcome()
		case r.hasInterruption:
			err = a.endAttempts()
		default:
			isBusy, err = a.receive()
		}
	}
	return err
}
