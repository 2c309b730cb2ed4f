package runs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A rehearsed is a retry whose code has run to its first wait. Its effects still wait in the run.
type rehearsed struct {
	*cut
	history *journal
	run     *run
	kept    int // how many entries come from the history
	preview wire.RetryPreview
}

// takeRetry lets a failed or cancelled run go on. A refusal must not fail the call, behind which all
// other messages would wait.
func (a *address) takeRetry(m statefun.Message) error {
	var retry wire.Retry
	if err := json.Unmarshal(m.Bytes(), &retry); err != nil {
		return invalid(fmt.Errorf("read the Retry: %w", err))
	}
	if a.from != nil && a.from.Function == wire.Previewer.Type.String() {
		p, err := a.rehearse(&retry)
		p.run.close()
		a.tell(a.from, &packed{Type: wire.PreviewType, Value: encode(p.preview)})
		return err
	}
	refusal, err := a.retry(&retry)
	if refusal != "" {
		a.fail(a.asker(), wire.ReasonNotRetried+refusal, statusConflict)
	} else {
		a.tell(a.asker(), nil)
	}
	return err
}

// retry retries the run, or says why not.
func (a *address) retry(retry *wire.Retry) (refusal string, err error) {
	p, err := a.rehearse(retry)
	refusal = p.preview.Refusal
	if p.preview.NeedsAcceptance {
		refusal = fmt.Sprintf("%q was attempted, and gets another idempotency key if its request has changed: "+
			"if its work may be done twice, retry with --accept-key-change", p.preview.KeysMayChange[0])
	}
	if refusal == "" && err == nil {
		return "", a.beginAgain(&p)
	}
	p.run.close()
	if err == nil {
		a.warn("a Retry", "reason", refusal)
	}
	return refusal, err
}

// takeRestart begins a new run from the start of the history. The signals that the old run has received
// do not come again: a payment among them may have been refunded.
func (a *address) takeRestart(m statefun.Message) error {
	var restart wire.Restart
	if err := json.Unmarshal(m.Bytes(), &restart); err != nil {
		return invalid(fmt.Errorf("read the Restart: %w", err))
	}
	h, err := a.readHistory(true)
	if err == nil {
		err = a.obstacleToRestart(&restart, h)
	}
	switch {
	case errors.Is(err, statefun.ErrStateNotSent):
		return err
	case err != nil:
		a.warn("a Restart", "reason", refusalFor(err))
		a.fail(a.asker(), wire.ReasonNotRetried+refusalFor(err), statusConflict)
		return nil
	}
	// With the name of the first run, the list of runs and a retried parent take it for the same job.
	run := digest(fmt.Sprintf("%s@%d", h.Run, h.Epoch), 12)
	j := &journal{Run: run, First: cmp.Or(h.First, h.Run), Epoch: h.Epoch + 1, Asked: h.Asked, Alike: h.Alike, Start: h.Start, Anew: run}
	j.Waiting = h.Waiting // Its parent may join it again, and undo its steps.
	if err := a.begin(j); err != nil {
		return err
	}
	a.tell(a.asker(), nil)
	return a.restoreSignals(h, nil)
}

func (a *address) obstacleToRestart(restart *wire.Restart, h *journal) error {
	if err := a.obstacleTo(&wire.Retry{Run: restart.Run, Epoch: restart.Epoch, Force: restart.Force}, h); err != nil {
		return err
	}
	if a.VersionFor(statefun.TypeName(h.Start.Type)) == 0 {
		return fmt.Errorf("no version of the code starts with a %s", h.Start.Type)
	}
	if why := h.notUndone(); why != "" && !restart.Force {
		return errors.New(why + ", or use force")
	}
	return nil
}

func (j *journal) notUndone() string {
	for _, e := range j.Steps {
		if e.Undo && e.asks() && (e.Done == 0 || e.hasFailed()) {
			return fmt.Sprintf("%q has not succeeded, so what it undoes may be done twice: retry that step first", e.Name)
		}
	}
	return ""
}

// obstacleToAnew says why a restarted caller cannot begin this workflow anew. It must not take over work
// that it may have undone.
func (a *address) obstacleToAnew(anew string) (string, error) {
	switch {
	case anew == "" || a.j != nil && a.j.Anew == anew:
		return "", nil
	case a.j != nil:
		return "a run from before the restart of its caller is under way: cancel it, or await its end", nil
	}
	h, err := a.readHistory(true)
	if h == nil || h.Anew == anew {
		return "", err
	}
	return h.notUndone(), err
}

// rehearse changes nothing. Its error says that the call has to be repeated with further states.
func (a *address) rehearse(retry *wire.Retry) (p rehearsed, err error) {
	if p.history, err = a.readHistory(true); err == nil {
		err = a.obstacleTo(retry, p.history)
	}
	if err == nil {
		p.cut, err = cutHistory(p.history, retry)
	}
	if err == nil {
		err = a.replayCut(&p, retry)
	}
	if errors.Is(err, statefun.ErrStateNotSent) {
		return p, err
	}
	if err != nil {
		p.preview = wire.RetryPreview{Refusal: refusalFor(err)}
	}
	return p, nil
}

// refusalFor rewords the error for a run of newer code. Other messages wait for that code, but a Retry is gone.
func refusalFor(err error) string {
	if why, isNewer := errors.AsType[newerRunError](err); isNewer {
		return "retry it again when all servers have the run's code: " + string(why)
	}
	return err.Error()
}

func (a *address) obstacleTo(retry *wire.Retry, h *journal) error {
	switch {
	case retry.Force && a.from.isWeb():
		return errors.New("a web client cannot force it")
	case a.j != nil:
		return errors.New("a run is under way")
	case h == nil:
		return errors.New("no failed run is kept at this address")
	case retry.Run != "" && (retry.Run != h.Run || retry.Epoch != h.Epoch):
		return errors.New("another run has ended since")
	case h.End.Cancel && !retry.Force:
		return errors.New("a Cancel has come for it, so it takes force")
	}
	return nil
}

// replayCut runs the code to its first wait behind the cut, and finds out which keys may change.
//
// A forgotten step keeps its key if the code begins it with the same value. Unchanged code does that,
// unless the value comes of a result that has changed too. Changed code may have renamed the step, or
// changed its value, so an operator has to accept that.
func (a *address) replayCut(p *rehearsed, retry *wire.Retry) error {
	whole := a.newRun(a.self, p.history, a.logger)
	isChanged := whole.replay() != nil || slices.ContainsFunc(whole.ops, func(o *Op) bool { return o != nil && o.hasOtherValue })
	whole.close()
	if isChanged && a.fitOf(p.j) != nil {
		p.forgetLastTurn()
	}
	if p.j.Spent != nil && len(p.j.Spent.Keys) > mostSpent {
		return fmt.Errorf("its retries would have repeated over %d steps: use workflows restart", mostSpent)
	}
	p.kept, p.run = len(p.j.Steps), a.newRun(a.self, p.j, a.logger)
	p.run.isLive = true
	if err := p.run.replay(); err != nil {
		return err
	}
	if err := p.run.checkOpenValues(p.results); err != nil {
		return err
	}
	if unproven := p.unproven(); isChanged {
		p.preview.KeysMayChange = unproven
	} else {
		p.preview.Compensations = unproven
	}
	if len(p.preview.KeysMayChange) == 0 {
		p.preview.KeysMayChange = p.redone
	}
	p.preview.NeedsAcceptance = len(p.preview.KeysMayChange) > 0 && !retry.AcceptKeyChange
	return nil
}

// fitOf says why the code cannot repeat the open steps of a journal as they are. It changes nothing.
func (a *address) fitOf(j *journal) error {
	copied := *j
	copied.Steps, copied.changed = nil, nil
	for _, e := range j.Steps {
		copied.add(new(*e))
	}
	r := a.newRun(a.self, &copied, a.logger)
	r.isLive = true
	defer r.close()
	if err := r.replay(); err != nil {
		return err
	}
	return r.checkOpenValues(nil)
}

// checkOpenValues refuses to send a step again under its key, but with another value.
func (r *run) checkOpenValues(answered []*entry) error {
	for _, o := range r.stillOpen() {
		if o.hasOtherValue && o.asks() && !slices.ContainsFunc(answered, func(e *entry) bool { return e.Index == o.Index }) {
			return fmt.Errorf("%q gets another value than in the run: retry from an earlier step", o.Name)
		}
	}
	return nil
}

// beginAgain sends the open steps again, and gives the code the later results that stay.
func (a *address) beginAgain(p *rehearsed) error {
	r, answered := p.run, map[int]bool{}
	a.replace(r.j)
	a.run, a.verified = r, 0
	r.isHeard.Store(true)
	for _, e := range p.results {
		answered[e.Index] = true
	}
	for _, o := range r.stillOpen() {
		if o.Index >= p.kept || answered[o.Index] || !o.isOpen() { // Changed code may end before it has passed all results.
			continue
		}
		if o.isTimer() && !o.isDate {
			o.Due = a.at + o.delay.Milliseconds()
		}
		o.send(a.ctx)
	}
	a.flush()
	for _, old := range p.results {
		if e := a.j.Steps[old.Index]; r.outcome == nil {
			e.Failures, e.Took = old.Failures, old.Took
			if err := a.finish(e, old.At, old.Result); err != nil {
				return err
			}
		}
	}
	return a.restoreSignals(p.history, p.received)
}
