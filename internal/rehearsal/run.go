package rehearsal

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/login"
	"github.com/statefun-kafka/statefun-kafka/internal/wording/failedcall"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

// Options say where calls are made, and what counts.
type Options struct {
	// URL is that of the new version, as urlPathTemplate in a module. If there is an Old one, its answers take the place of the recorded ones.
	URL, Old string
	// TLS is for both URLs; nil: the authorities of this machine, and no certificate.
	TLS *tls.Config
	// Login has the token for both URLs; nil: none is sent.
	Login *login.Slot
	// Dial makes connections; nil: the system does.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Ignore has places as a Difference names them, in which a star stands for any text, and kinds. It may also have Unread.
	Ignore []string
	// Concurrency bounds the calls in flight, and Timeout each of them. Pause is the least time between the two runs of a call.
	Concurrency    int
	Timeout, Pause time.Duration
	// Progress is told of each run, by one goroutine at a time. It may be nil.
	Progress func(Runs)
	// Accept gets each call that differs and has a new answer, with that answer, in the order of the Source. It may be nil.
	Accept func(line int, c *recording.Call) error
}

// Runs counts the calls that have been made for the first time, for the second time, and more often.
type Runs struct{ First, Second, Further int }

// A Source gives the next call, which it does not change afterwards, and its line if it has one. It gives io.EOF after the last one.
type Source func() (c *recording.Call, line int, err error)

const (
	// batchCalls and batchBytes bound the calls that are in memory, answerBytes the answers that wait for their second run.
	batchCalls  = 10_000
	batchBytes  = 64 << 20
	answerBytes = 128 << 20
	// mostRuns bounds the runs of a call whose difference may be chance.
	mostRuns = 20
)

// A Rehearsal is run once.
type Rehearsal struct {
	Options
	next, old *endpoint // old may be nil
	asked     ignorable
	report    *Report
	// mostCalls and mostAnswered are batchCalls and answerBytes, but in tests.
	mostCalls    int
	mostAnswered int64

	mu       sync.Mutex
	unsteady map[row]bool // places that differ between the runs of some call
	done     Runs
}

// A trial is one call on its way through a rehearsal.
type trial struct {
	call          *recording.Call
	line, size    int
	before, first *result
	firstAt       time.Time

	found   []finding
	ignored []ignoring
	fails   bool // in a new run
	// lacksEntries says that nothing was compared, because a run has asked for entries.
	lacksEntries bool
}

// New checks the options. It connects to nothing.
func New(o Options) (r *Rehearsal, err error) {
	r = &Rehearsal{Options: o, report: newReport(), unsteady: map[row]bool{}, mostCalls: batchCalls, mostAnswered: answerBytes}
	if r.asked, err = askedToIgnore(o.Ignore); err != nil {
		return nil, fmt.Errorf("what to ignore: %w", err)
	}
	r.next, err = newEndpoint(o.URL, &o)
	if err != nil || o.Old == "" {
		return r, err
	}
	r.old, err = newEndpoint(o.Old, &o)
	return r, err
}

// Admit reports whether a call can be rehearsed. If not, the report will say so, unless it is no call but an operator's change. Run asks
// it of each call; who takes a sample asks before.
func (r *Rehearsal) Admit(c *recording.Call) bool {
	var reason Reason
	switch {
	case c.Outcome == recording.Changed:
		return false
	case !isCall(c.Outcome):
		reason = Unknown
	case c.Masked:
		reason = Masked
	case c.FailedOverStates():
		reason = NoStates
	case !c.Whole():
		reason = TooLarge
	case c.Outcome != recording.Answered && r.old == nil && !isFunctionsFailure(c.Note):
		reason = NoAnswer
	default:
		return true
	}
	r.report.NotRehearsed[reason]++
	return false
}

// isFunctionsFailure reports whether the same code would fail the same call again. Otherwise each outage would come back as "no longer fails".
func isFunctionsFailure(note string) bool {
	f, found := failedcall.Find(note)
	if !found {
		return !failedcall.HasRefusal(note)
	}
	if answer := f.Answer(); answer != nil {
		return !(&invoker.Error{Status: answer.Status}).Busy()
	}
	return !isAway(f.Kind) &&
		!slices.Contains([]string{invoker.KindWriteTimeout, invoker.KindReadTimeout, invoker.KindCallTimeout, invoker.KindClosed, invoker.KindCancelled}, f.Kind)
}

// Run makes and compares all calls of the source. An error of the source is returned as it is.
func (r *Rehearsal) Run(ctx context.Context, source Source) (*Report, error) {
	defer r.next.caller.Close()
	if r.old != nil {
		defer r.old.caller.Close()
	}
	for {
		batch, more, err := r.batch(source)
		for err == nil && len(batch) > 0 {
			batch, err = r.rehearse(ctx, batch)
		}
		if err != nil {
			return nil, err
		}
		if !more {
			return r.finish(), nil
		}
	}
}

func (r *Rehearsal) finish() *Report {
	if !r.asked.unread {
		r.report.Undecided = r.report.NotRehearsed[Unread]
	}
	r.report.sort()
	return r.report
}

func (r *Rehearsal) batch(source Source) (batch []*trial, more bool, err error) {
	for size := 0; len(batch) < r.mostCalls && size < batchBytes; {
		c, line, err := source()
		if errors.Is(err, io.EOF) {
			return batch, false, nil
		}
		if err != nil {
			return nil, false, err
		}
		if r.Admit(c) {
			batch = append(batch, &trial{call: c, line: line, size: sizeOf(c)})
			size += batch[len(batch)-1].size
		}
	}
	return batch, true, nil
}

// rehearse takes as many calls of a batch to the report as there is room for answers, and returns the rest.
func (r *Rehearsal) rehearse(ctx context.Context, batch []*trial) (rest []*trial, err error) {
	var held atomic.Int64
	n, err := r.each(ctx, batch, func(ctx context.Context, t *trial) (more bool, err error) {
		if err := r.firstRun(ctx, t); err != nil {
			return false, err
		}
		return held.Add(int64(t.before.size+t.first.size)) < r.mostAnswered, nil
	})
	for _, e := range []*endpoint{r.next, r.old} {
		if err == nil && e != nil {
			err = e.check()
		}
	}
	for _, step := range []func(context.Context, *trial) (bool, error){r.secondRun, r.furtherRuns} {
		if err == nil {
			_, err = r.each(ctx, batch[:n], step)
		}
	}
	for i := 0; err == nil && i < n; i++ {
		if failed := r.next.breaks.unexplained(batch[i].call); failed != nil {
			r.compare(batch[i], []*result{failed})
		}
		if r.old != nil {
			r.old.breaks.unexplained(batch[i].call) // only forgets it: the old version is not on trial
		}
		r.report.add(batch[i])
		err = r.accept(batch[i])
		batch[i] = nil
	}
	return batch[n:], err
}

// each does a step with the first n trials: with all, unless a step fails or wants no more.
func (r *Rehearsal) each(ctx context.Context, trials []*trial, step func(context.Context, *trial) (more bool, err error)) (n int, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var enough atomic.Bool
	var all sync.WaitGroup
	work := func() {
		for ctx.Err() == nil && !enough.Load() {
			i := int(next.Add(1)) - 1
			if i >= len(trials) {
				return
			}
			if more, err := step(ctx, trials[i]); err != nil {
				cancel(err)
			} else if !more {
				enough.Store(true)
			}
		}
	}
	for range r.Concurrency {
		all.Go(work) // waited for below
	}
	all.Wait()
	return min(int(next.Load()), len(trials)), context.Cause(ctx)
}

func (r *Rehearsal) firstRun(ctx context.Context, t *trial) (err error) {
	t.before = recorded(t.call)
	if r.old != nil {
		if t.before, err = r.old.call(ctx, t.call); err != nil {
			return err
		}
	}
	t.first, err = r.next.call(ctx, t.call)
	t.firstAt = time.Now()
	r.count(&r.done.First)
	return err
}

func recorded(c *recording.Call) *result {
	if c.Outcome != recording.Answered {
		return failure(recordedCause(c.Note))
	}
	return &result{answer: c.Answer, began: c.Time.Add(-c.Took), ended: c.Time}
}

func (r *Rehearsal) secondRun(ctx context.Context, t *trial) (more bool, err error) {
	runs := []*result{t.first}
	broke := t.first.failures != nil && t.first.failures[0].where == invoker.KindClosed // It was repeated, and may end a process.
	if !broke && !t.first.wantsEntries() {
		backoff.Sleep(ctx, time.Until(t.firstAt.Add(r.Pause)))
		second, err := r.next.call(ctx, t.call)
		if err != nil {
			return false, err
		}
		runs = append(runs, second)
	}
	r.compare(t, runs)
	r.count(&r.done.Second)
	return true, nil
}

// furtherRuns repeats a call that differs in a place where other calls are unsteady: two throws of a die are the same in one call of six.
func (r *Rehearsal) furtherRuns(ctx context.Context, t *trial) (more bool, err error) {
	for runs := []*result{t.first}; len(runs) < mostRuns-1 && r.mayBeChance(t); {
		run, err := r.next.call(ctx, t.call)
		if err != nil {
			return false, err
		}
		if run.wantsEntries() { // The difference of the other runs stands.
			break
		}
		runs = append(runs, run)
		r.compare(t, runs)
		r.count(&r.done.Further)
	}
	return true, nil
}

func (r *Rehearsal) compare(t *trial, runs []*result) {
	c := comparison{before: t.before, now: runs, asked: r.asked, inputs: t.call.Inputs}
	c.isUnsteady = func(where string) bool { return r.isUnsteady(t, where) }
	c.call(t.call.States)
	t.found, t.ignored, t.fails, t.lacksEntries = c.found, c.ignored, c.failed() != nil, c.lacksEntries
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, i := range t.ignored {
		noise := i.reason == Unsteady || i.reason == Clock && strings.HasSuffix(i.where, delayPart)
		if noise && len(r.unsteady) < batchCalls {
			r.unsteady[row{function: t.call.Target.Type.String(), where: strings.TrimSuffix(i.where, ".*")}] = true
		}
	}
}

func (r *Rehearsal) isUnsteady(t *trial, where string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.unsteady[row{function: t.call.Target.Type.String(), where: where}]
}

// mayBeChance reports whether a call differs in an unsteady place, or inside of one.
func (r *Rehearsal) mayBeChance(t *trial) bool {
	return !t.fails && slices.ContainsFunc(t.found, func(f finding) bool {
		for where := f.where; where != ""; where = where[:max(strings.LastIndexAny(where, ".:"), 0)] {
			if r.isUnsteady(t, where) {
				return true
			}
		}
		return false
	})
}

func (r *Rehearsal) count(runs *int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*runs++
	if r.Progress != nil {
		r.Progress(r.done)
	}
}

func (r *Rehearsal) accept(t *trial) error {
	if r.Accept == nil || len(t.found) == 0 || t.fails {
		return nil
	}
	c := *t.call
	if c.Outcome != recording.Answered { // else the note is no error, but the user's
		c.Note = ""
	}
	c.Outcome, c.Answer = recording.Answered, t.first.answer
	c.Time, c.Took = t.first.ended.Truncate(time.Microsecond), t.first.ended.Sub(t.first.began).Truncate(time.Microsecond)
	r.report.Accepted++
	return r.Accept(t.line, &c)
}
