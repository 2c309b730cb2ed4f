package task

import (
	"math"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// What a function declares today decides whether a stored date still counts. A function that answers
// without declaring a state may never declare it, because the name was made at run time or has left
// the code. Or it declares the state only in the calls that use it, and now without an expiration.
// The worker cannot tell these apart, so it names the state and waits before it deletes a value.

const (
	// undeclaredGrace is how long after its date a value stays whose state no call has declared.
	undeclaredGrace = 24 * time.Hour
	// mostNamed bounds the undeclared states that a worker names, as functions may make names up.
	mostNamed = 1000
)

// A sweepRule says what becomes of the values of a state whose dates have passed.
type sweepRule struct {
	waits bool          // The function has not answered yet, so nothing is known.
	stays bool          // The state does not expire any more, so only the date goes.
	grace time.Duration // between the date and the deletion
}

// due returns when a value with that date is swept. Both are in milliseconds.
func (r sweepRule) due(date int64) int64 {
	if r.waits {
		return math.MaxInt64
	}
	return date + r.grace.Milliseconds()
}

// sweepRule lets the pages of a workflow's history expire as the history does. The workflow declares
// them only when it needs them, which after a restart may be never.
func (r *Registry) sweepRule(s stateName) sweepRule {
	if spec := r.find(s.function, s.name); spec != nil {
		return sweepRule{stays: spec.Mode == protocol.ExpireNone}
	}
	head, _, _ := strings.Cut(s.name, "_")
	if spec := r.find(s.function, head); spec != nil && spec.Type == workflow.HistoryType {
		return sweepRule{stays: spec.Mode == protocol.ExpireNone}
	}
	return sweepRule{waits: !r.answered[s.function], grace: undeclaredGrace}
}

// undeclared has the expired states that a pass has met without a declaration, with their rules then.
type undeclared map[stateName]sweepRule

func (u undeclared) haveChanged(states *Registry) bool {
	for s, rule := range u {
		if states.sweepRule(s) != rule {
			return true
		}
	}
	return false
}

// sweepRuleOf returns the rule for a state that has expired, and adds an undeclared state to met.
func (t *Task) sweepRuleOf(s stateName, met undeclared) sweepRule {
	r := t.Registry
	rule := r.sweepRule(s)
	if rule.grace == 0 {
		return rule
	}
	if _, known := met[s]; !known { // If the rule changes during a pass, the earlier rows need another pass.
		met[s] = rule
	}
	if !rule.waits && !r.named[s] && len(r.named) < mostNamed && t.Undeclared != nil {
		r.named[s] = true
		t.Undeclared(s.function, s.name)
	}
	return rule
}
