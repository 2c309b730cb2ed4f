package runs

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// A cut is a history as it was before the result of one step. PlanRetry of internal/protocol/workflow has
// the same rule, to announce what will repeat.
type cut struct {
	j        *journal
	results  []*entry  // of the steps that were under way at the cut, and have succeeded since
	received []*packed // the signals that return to the inbox
	// forgotten has by their keys the attempted steps that the code has to begin again.
	forgotten map[string]*entry
	renewed   string // the place of the step that gets a new key
	// redone names the steps that have succeeded, and that a retry from another step than the failed one repeats.
	redone []string
}

// cutHistory leaves the history as it is.
func cutHistory(h *journal, retry *wire.Retry) (*cut, error) {
	name := cmp.Or(retry.Step, h.End.Step)
	from := slices.IndexFunc(h.Steps, func(e *entry) bool { return e.Name == name })
	if from < 0 && name != "" {
		return nil, fmt.Errorf("it has no step %q", name)
	}
	c, turn := &cut{j: h.nextEpoch(), forgotten: map[string]*entry{}}, h.cutAt(from)
	// Behind a function of Undo, the run calls all the others in any case. But a cut at its first message or
	// at its sleep can lie before the failure, so a step of such a function has to stay.
	isKeptUndo := func(e *entry) bool { return e.Turn < turn && strings.HasPrefix(e.Key, undoPrefix) }
	goesOnUndoing := slices.ContainsFunc(h.Steps, isKeptUndo)
	firstUnsent := h.firstUnsent(turn)
	for _, e := range h.Steps {
		hasSucceeded := e.hasRequest() && (e.isOneWay() || e.Done > 0 && !e.hasFailed())
		if name != h.End.Step && hasSucceeded && !e.Undo && (e.Turn >= turn || e.Index == from) && (e.Index != from || !retry.NewKey) {
			c.redone = append(c.redone, e.Name)
		}
		switch isOpenAtCut := e.Done == 0 || e.Done >= turn; {
		case e.isTakenBack() && e.Index >= firstUnsent:
		case e.Turn >= turn && e.Undo && e.hasRequest() && !goesOnUndoing:
			return nil, fmt.Errorf("%q may have undone an earlier step: to do all work again with new keys, use workflows restart", e.Name)
		case e.Turn >= turn:
			c.forget(h.key(e), e)
		case e.is(kindCancel) && isOpenAtCut:
		case isOpenAtCut:
			c.j.add(&entry{Name: e.Name, Turn: e.Turn, Input: e.Input, Undo: e.Undo, Key: e.Key, OwnKey: e.OwnKey})
			if e.asks() && e.Done > 0 && !e.hasFailed() && e.Index != from {
				c.results = append(c.results, e)
			}
		default:
			c.j.add(new(*e))
		}
	}
	if retry.NewKey && from >= 0 {
		c.renew(h, h.Steps[from])
	}
	slices.SortFunc(c.results, byResult)
	for _, e := range slices.SortedFunc(slices.Values(h.Steps), byResult) {
		if e.is(kindReceive) && e.Done >= turn && e.Result != nil {
			c.received = append(c.received, e.Result)
		}
	}
	return c, nil
}

// nextEpoch returns a journal of the same run without steps.
func (j *journal) nextEpoch() *journal {
	next := &journal{
		Format: j.Format, Rules: j.Rules, Version: j.Version, Run: j.Run, First: j.First, Began: j.Began, Asked: j.Asked, Start: j.Start,
		Epoch: j.Epoch + 1, Renewed: maps.Collect(maps.All(j.Renewed)), Reverted: j.Reverted, Waiting: j.Waiting, Anew: j.Anew,
		Alike: j.Alike,
	}
	if j.Spent != nil {
		next.Spent = &spent{maps.Collect(maps.All(j.Spent.Keys))}
	}
	return next
}

// cutAt returns the first turn whose steps are forgotten by a retry from the step with an index.
func (j *journal) cutAt(from int) (turn int) {
	if from < 0 {
		return 0
	}
	e := j.Steps[from]
	turn = cmp.Or(e.Done, e.Turn+1)
	if e.isOneWay() {
		turn = e.Turn
	}
	// A retried run knows of no Cancel, unless it goes on undoing.
	if i := slices.IndexFunc(j.Steps, func(e *entry) bool { return e.is(kindCancel) }); i >= 0 && (!e.Undo || !e.hasRequest()) {
		return min(turn, j.Steps[i].Done)
	}
	return turn
}

func (c *cut) forget(key string, e *entry) {
	if e.hasRequest() {
		c.j.spend(key, e)
	}
	if e.asks() && e.place() != c.renewed {
		c.forgotten[key] = e
	}
}

func (c *cut) renew(h *journal, e *entry) {
	c.renewed = e.place()
	c.j.renew(h.key(e), e.place())
	delete(c.forgotten, h.key(e))
	if e.Index < len(c.j.Steps) {
		c.j.Steps[e.Index].OwnKey = ""
	}
}

// forgetLastTurn lets the code begin the open steps of the last turn anew. So a fix may change their
// values, or put other steps before them. It reports whether there were any.
func (c *cut) forgetLastTurn() (hasChanged bool) {
	j, turn := c.j, 0
	for _, e := range j.Steps {
		turn = max(turn, e.Done)
	}
	for _, e := range slices.Backward(j.Steps) {
		hasResult := slices.ContainsFunc(c.results, func(old *entry) bool { return old.Index == e.Index })
		if e.Turn != turn || !e.isOpen() || e.isOneWay() || hasResult {
			break
		}
		changed := *e
		changed.Undo = false // With another value, even a compensation gets another key here, where an operator is asked.
		c.forget(j.key(e), &changed)
		j.Steps, hasChanged = j.Steps[:e.Index], true
		delete(j.changed, e.Index)
	}
	return hasChanged
}

// unproven returns the names of the attempted steps that the code has not begun again with their keys.
func (c *cut) unproven() (names []string) {
	left := maps.Clone(c.forgotten)
	for _, e := range c.j.Steps {
		delete(left, c.j.key(e))
	}
	for _, e := range slices.SortedFunc(maps.Values(left), func(a, b *entry) int { return a.Index - b.Index }) {
		names = append(names, e.Name)
	}
	return names
}
