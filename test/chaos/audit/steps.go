package audit

import (
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// The rules of the steps that trips take.
const (
	RuleUncommitted Rule = "uncommitted" // an attempt has acted on a result that its trip has not committed
	RuleStep        Rule = "step"        // a trip lacks a step, or has a result that no attempt of that step had
	RuleStepKey     Rule = "step-key"    // a step has two keys, or two steps have one
)

// AdvicePrefix begins the event with the results of a trip's steps, as the trip remembers them at its end.
const AdvicePrefix = "advice "

// Attempt is one execution of a step.
type Attempt struct {
	// Trip and Index name the step.
	Trip  string `json:"trip"`
	Index int    `json:"index"`
	Key   string `json:"key"`
	// Given is the result of the step before. Result differs in each attempt, and is empty if the attempt has failed.
	Given  string `json:"given"`
	Result string `json:"result"`
}

func (row Row) isPage() bool {
	_, name, err := state.ParseValueKey(row.Key)
	return err == nil && row.Value != nil && strings.HasPrefix(name, "journal_")
}

// checkKeys returns the attempts by their trips.
func (r *TripReport) checkKeys(attempts []Attempt) map[string][]Attempt {
	byTrip, byKey := map[string][]Attempt{}, map[string]Attempt{}
	for _, a := range attempts {
		if other, used := byKey[a.Key]; used && (other.Trip != a.Trip || other.Index != a.Index) {
			r.violate(RuleStepKey, "two steps have one key: %+v and %+v", other, a)
		}
		if slices.ContainsFunc(byTrip[a.Trip], func(other Attempt) bool { return other.Index == a.Index && other.Key != a.Key }) {
			r.violate(RuleStepKey, "step %d of trip %s came again with another key, %s", a.Index, a.Trip, a.Key)
		}
		byKey[a.Key], byTrip[a.Trip] = a, append(byTrip[a.Trip], a)
	}
	return byTrip
}

// checkSteps holds the attempts of a trip against the results that the trip has committed.
func (r *TripReport) checkSteps(id string, trip Trip, events []string, attempts []Attempt) {
	var committed []string
	for _, event := range events {
		if advice, is := strings.CutPrefix(event, AdvicePrefix); is {
			committed = append(committed, strings.Fields(advice)...)
		}
	}
	r.Steps += len(committed)
	if len(committed) > trip.Steps || len(committed) < trip.Steps && trip.Kind != Cancelled {
		r.violate(RuleStep, "%s trip %s has the results %q, want %d", trip.Kind, id, committed, trip.Steps)
	}
	for index, result := range committed {
		if !slices.ContainsFunc(attempts, func(a Attempt) bool { return a.Index == index && a.Result == result }) {
			r.violate(RuleStep, "step %d of %s trip %s has the result %s, which none of its attempts had", index, trip.Kind, id, result)
		}
	}
	for _, a := range attempts {
		if a.Index > len(committed) || a.Index > 0 && a.Given != committed[a.Index-1] {
			r.violate(RuleUncommitted, "step %d of %s trip %s has acted on %s, and the committed results are %q", a.Index, trip.Kind, id, a.Given, committed)
		}
		switch {
		case a.Result == "":
			r.FailedAttempts++
		case a.Index < len(committed) && a.Result != committed[a.Index]:
			r.Replaced++
		}
	}
}
