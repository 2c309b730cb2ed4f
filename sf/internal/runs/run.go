package runs

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"sync/atomic"
	"time"
	"unicode/utf8"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A run is the code of a workflow on a goroutine of its own. That goroutine and the one of the call take
// turns, so a run needs no lock.
//
// The code parks at a wait, and leaves by runtime.Goexit when the run is closed. A panic could be
// swallowed by a recover of the program, and an error would be taken for the failure of a step.
type run struct {
	*Workflow
	code   *Version
	self   statefun.Address
	logger *slog.Logger
	j      *journal
	guard

	// isLive says that the replay is over: new steps get entries, and have effects.
	isLive bool
	// isHeard says that the lines which the code logs are new.
	isHeard atomic.Bool

	ops     []*Op    // by the index of their entries; nil for a Cancel
	open    []*Op    // those that may still get a result, without the waits for signals
	results []*entry // that the code has yet to pass, in their order
	turn    int      // how many results the code has passed
	now     int64
	size    int // what counts against the limits of the journal
	held    int // the bytes that open steps keep for their next attempts
	sent    int // the bytes that all steps were given
	names   map[string]int
	keys    keyring
	effects []func(*statefun.Context)

	waits []*Op // what the code waits for
	later []*Op // what All waits for after that
	// hasInterruption says that a Scope may have come to be over since endAttempts has looked.
	hasInterruption bool
	cancels         int
	cancelledAt     int                       // the turn of the first Cancel
	unstored        *Error                    // ends all Scopes: see Scope.Err
	failedChildren  map[statefun.Address]bool // a further start runs such a child again
	undoing

	shown   any
	random  *rand.Rand
	outcome *outcome
	// restartAt is the stack of the code's latest call of Restart.
	restartAt *[]uintptr

	changedField func() string // see WatchStruct
	selected     *Op           // the signal that has won the last Select, or nil

	inbox *inbox // that of the address, while it gives the code a result

	narrowings []narrowing // that the journal does not have yet

	resume chan struct{}
	parked chan struct{}          // is closed when the goroutine has ended
	atEnd  atomic.Pointer[func()] // is set by abandon, or else by the end of the goroutine
}

// An Op is a step as the code has begun it.
type Op struct {
	*entry
	scope *Scope
	field string                  // the Name of its Field
	err   error                   // why the step has not begun; it has no entry then
	send  func(*statefun.Context) // its effect; nil once that cannot be needed again
	held  int                     // the bytes that send keeps
	// result is the type of the reply, the signal or the result, and nil if the step gives none.
	result *Type
	// hasOtherValue says that only Version.SameSteps lets the step fit its entry.
	hasOtherValue bool
	isAwaited     bool // The code has given it to Get or Select.
	isRead        bool // It has given it to Get.
	isReceive     bool

	delay  time.Duration // of a timer
	isDate bool
	isPast bool // It is a timeout that was over when it began: see Scope.past.

	callee  statefun.Address
	isChild bool

	step      *Step
	isStopped bool // The worker has been told to end the request.
}

// An outcome is how the code has ended. All fields are nil if it has returned no result.
type outcome struct {
	result, restart *packed
	err             *Error
	invalid         error // The code has refused its start before any step.
}

// blockedAfter is how long the code may take from one wait to the next.
var blockedAfter = 10 * time.Second

// newRun returns a run whose code has not begun.
func (w *Workflow) newRun(self statefun.Address, j *journal, logger *slog.Logger) *run {
	return &run{Workflow: w, self: self, j: j, logger: logger, now: j.Began, size: j.Start.size(), names: map[string]int{}}
}

// replay runs the code to where the journal stands. Unless the run is live, it changes nothing. After an
// error, the run is closed.
func (r *run) replay() (err error) {
	if r.code, err = r.codeOf(r.j); err != nil {
		return err
	}
	if err = r.Cache.blocked.refusal(r.self); err != nil {
		return err
	}
	for _, e := range r.j.Steps {
		if e.Done > 0 {
			r.results = append(r.results, e)
		}
	}
	slices.SortFunc(r.results, byResult)
	r.resume, r.parked = make(chan struct{}), make(chan struct{}, 1)
	go r.body() // close waits for it, unless the code blocks.
	if err = r.awaitReplay(); err != nil {
		r.close()
	}
	return err
}

func (r *run) awaitReplay() error {
	if err := r.await(); err != nil {
		return err
	}
	if e := r.expected(); e != nil {
		return r.atLastUse(wire.Misfit(fmt.Sprintf("the code leaves out %q", e.Name)))
	}
	return nil
}

// goLive ends the replay of a run that is under way.
func (r *run) goLive() error {
	if r.outcome != nil {
		return r.atLastUse(wire.Misfit("the code ends where the run still waits"))
	}
	for _, o := range r.stillOpen() { // The call that has ended a Scope has also stopped its steps.
		o.isStopped = o.step != nil && r.wantsStop(o)
	}
	r.isLive, r.hasInterruption = true, false
	r.isHeard.Store(true)
	return nil
}

func (r *run) body() {
	defer r.noteEnd()
	defer func() {
		if value := recover(); value != nil {
			r.notePanic(value)
		} else if r.outcome == nil && !r.isDead.Load() {
			r.blame(r.atLastUse(errors.New("the code of the workflow has ended its goroutine")))
		}
	}()
	r.main()
}

//go:noinline
func (r *run) main() {
	r.noteRoot()
	result, err := r.code.Run(&Scope{run: r}, r.stored(r.code.Start, nil))
	r.checkReturn(err)
	again, restarts := errors.AsType[*restart](err)
	_, isInvalid := errors.AsType[*statefun.InvalidMessageError](err)
	switch {
	case r.unstored != nil && (err == nil || restarts):
		r.outcome = &outcome{err: r.compensate(r.unstored)}
	case restarts && r.cancels > 0: // The new journal would not know of the Cancel.
		r.outcome = &outcome{err: r.compensate(ErrCancelled)}
	case restarts:
		r.outcome = &outcome{restart: again.start}
	case isInvalid && len(r.ops) == 0:
		r.outcome = &outcome{err: describe(err), invalid: err}
	case err != nil:
		r.outcome = &outcome{err: r.compensate(describe(err, r.failures()...))}
	case r.code.Result == nil:
		r.outcome = &outcome{}
	default:
		r.outcome = &outcome{result: r.packOwn("the result", r.code.Result, result)}
	}
}

// stored reads the result of an entry, or for nil the start. If the type no longer takes it, the run waits
// for code that does.
func (r *run) stored(t *Type, e *entry) reflect.Value {
	p := r.j.Start
	if e != nil {
		p = e.Result
	}
	if p.Type != string(t.Name) {
		r.misfit("the journal has a %s where the code takes a %s: raise the workflow's version, and keep the old code", p.Type, t.Name)
	}
	value, err := t.read(p.payload())
	if err != nil {
		r.misfit("a stored value cannot be read as %s: %v. A new type needs a new version of the workflow, and a step with a new name", t.Go, err)
	}
	r.noteSeen(t, e, p, value)
	return value
}

func (r *run) packOwn(what string, t *Type, value reflect.Value) *packed {
	p := t.pack(r.encoded(what, t, value))
	if p.size() > wire.MessageBytes {
		r.abort(fmt.Errorf("%s has %d bytes, and may have %d: publish the data, and say where it is", what, p.size(), wire.MessageBytes))
	}
	return p
}

func (r *run) encoded(what string, t *Type, value reflect.Value) []byte {
	payload, err := t.Encode(value)
	if err != nil {
		r.abort(fmt.Errorf("encode %s: %w", what, err))
	}
	return payload
}

// await lets the code run until it waits or ends.
func (r *run) await() error {
	limit := time.NewTimer(blockedAfter)
	defer limit.Stop()
	select {
	case <-r.parked:
	case <-limit.C:
		r.abandon()
	}
	return r.firstBug()
}

// finish records the result of a step, and lets the code go on.
func (r *run) finish(e *entry, at int64, result *packed) error {
	room := wire.AllResultsBytes
	if o := r.opOf(e); o != nil && o.scope.undoes {
		room = wire.CompensationBytes
	}
	e.Done, e.At, e.Result = r.turn+1, at, result
	if result != nil && r.size+result.size() > room {
		e.Result, e.Full = nil, true
	}
	r.results = append(r.results, r.j.change(e))
	r.resume <- struct{}{}
	return r.await()
}

// opOf returns nil for a Cancel.
func (r *run) opOf(e *entry) *Op {
	if e.Index < len(r.ops) {
		return r.ops[e.Index]
	}
	return nil
}

// close ends the goroutine, and waits for the deferred functions of the code. It does nothing for nil.
func (r *run) close() {
	if r != nil && r.resume != nil && !r.isDead.Swap(true) {
		r.isHeard.Store(false)
		close(r.resume)
		_ = r.await() // The call has its answer already.
	}
}

// wait passes results until one makes isReady true. If the journal has no more, it parks the goroutine.
func (r *run) wait(on []*Op, isReady func() bool) {
	r.waits = on
	for !isReady() {
		if len(r.results) > 0 {
			r.pass(r.results[0])
			r.results = r.results[1:]
			continue
		}
		r.parked <- struct{}{}
		<-r.resume
		if r.isDead.Load() {
			runtime.Goexit()
		}
	}
}

// pass gives the code the next result.
func (r *run) pass(e *entry) {
	switch {
	case e.is(kindCancel) && e.Index == len(r.ops):
		r.ops, r.cancels, r.hasInterruption = append(r.ops, nil), r.cancels+1, true
		r.cancelledAt = cmp.Or(r.cancelledAt, e.Done)
	case e.Index >= len(r.ops):
		r.misfit("the code leaves out %q", r.expected().Name)
	default:
		r.noteResult(r.ops[e.Index])
	}
	r.turn, r.now, r.size = e.Done, max(r.now, e.At), r.size+e.Result.size()
}

func (r *run) noteResult(o *Op) {
	r.held, o.held, o.send = r.held-o.held, 0, nil
	switch {
	case o.is(kindTimeout):
		r.hasInterruption = true
	case o.step != nil && o.hasFailed() && o.failure().Is(errUnstored):
		r.unstored, r.hasInterruption = cmp.Or(r.unstored, o.failure()), true
	case o.isChild && o.hasFailed():
		if r.failedChildren == nil {
			r.failedChildren = map[statefun.Address]bool{}
		}
		r.failedChildren[o.callee] = true
	}
}

func (r *run) hasPassed(e *entry) bool { return e.Done > 0 && e.Done <= r.turn }

// expected returns the next entry that the code has not begun, or nil.
func (r *run) expected() *entry {
	if len(r.ops) < len(r.j.Steps) {
		return r.j.Steps[len(r.ops)]
	}
	return nil
}

// stillOpen returns a list that is valid until the code goes on.
func (r *run) stillOpen() []*Op {
	r.open = slices.DeleteFunc(r.open, func(o *Op) bool { return r.hasPassed(o.entry) || o.Left })
	return r.open
}

// begin gives a step its entry. In a replay, the entry must be the next one in the journal. Text is the
// name of the step without a number.
func (r *run) begin(o *Op, text string, in input) *Op {
	if err := r.refusal(o, text); err != nil {
		return r.refuse(o, err)
	}
	r.names[text]++
	name, e, isNewSite := numbered(text, r.names[text]), r.expected(), r.noteSite()
	switch {
	case e == nil && r.isLive:
		r.narrow()
		e = &entry{Name: name, Turn: r.turn, Input: in.text(), Undo: o.scope.undoes}
		r.keys.assign(r.j, e, r.keyPrefix+text)
		r.j.add(e)
		r.hasNewSite = r.hasNewSite || isNewSite
		if o.send != nil {
			r.effects = append(r.effects, o.send)
		}
	case e == nil || e.Turn > r.turn:
		r.misfit("the code begins %q where the run began nothing", name)
	case e.Name != name || e.Turn != r.turn:
		r.misfit("the code begins %q where the run began %q", name, e.Name)
	case in.matches(e.Input):
	case r.code.SameSteps:
		o.hasOtherValue = true
	default:
		r.misfit("%q gets another value than in the run", name)
	}
	o.entry, r.ops, r.size = e, append(r.ops, o), r.size+len(name)+wire.StepBytes
	r.sent += len(in.payload)
	r.bindUndos(o)
	if e.isOneWay() || e.is(kindReceive) {
		o.send = nil
		return o
	}
	o.held = len(in.payload)
	r.open, r.held = append(r.open, o), r.held+o.held
	return o
}

// refuse ends a step that cannot begin. It has still followed the Undo that was added for it.
func (r *run) refuse(o *Op, err error) *Op {
	o.err = err
	if o.field != "" {
		r.bindUndos(o)
	}
	return o
}

// refusal says why a step does not begin in its Scope.
func (r *run) refusal(o *Op, text string) error {
	s, room := o.scope, wire.JournalBytes
	switch {
	case !utf8.ValidString(text):
		r.abort(fmt.Errorf("the id or the key in %q is not UTF-8", text))
	case r.isFailing && !s.undoes:
		r.abort(errors.New("a function of Undo uses the Context of the workflow, which is over: use the Context that the function gets"))
	case s.undoes:
		room = wire.CompensationBytes
	}
	if err := s.over(); err != nil {
		return err
	}
	if err := s.past(); err != nil && !o.isReceive {
		return err
	}
	if r.size > room {
		return &Error{reason: fmt.Sprintf("%sit has over %d MiB. Use Restart, or split the work among several workflows", wire.ReasonJournalFull, room>>20)}
	}
	return nil
}
