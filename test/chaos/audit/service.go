package audit

import (
	"net/http"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
)

// The rules of an HTTP service that functions ask about some of their entries.
const (
	RuleServiceLost  Rule = "service-lost"  // a committed request had no effect
	RuleServiceFalse Rule = "service-false" // the service got what was never committed, or something else
	RuleServiceKey   Rule = "service-key"   // a request came under two keys, or two came under one
	RuleServiceOrder Rule = "service-order" // the requests of an address took effect in another order than it sent them
	RuleAnswer       Rule = "answer"        // a request has not one answer, that of the service, at its sender and in order
)

var theService = receiver{lost: RuleServiceLost, wrong: RuleServiceFalse, id: RuleServiceKey, order: RuleServiceOrder}

// ServiceReport is what CheckService found.
type ServiceReport struct {
	SinkReport
	// Answers counts those that came to their functions.
	Answers int
}

// CheckService holds the effects at the service, in their order and with the keys of their requests as ids, and what the functions wrote of
// its answers against the committed entries. The service answers with the key.
func CheckService(committed []history.Entry, effects []Delivery, replies []load.Reply) ServiceReport {
	due := slices.DeleteFunc(slices.Clone(committed), func(e history.Entry) bool { return !load.Asks(e) })
	r := ServiceReport{SinkReport: theService.check(due, effects), Answers: len(replies)}
	keys, before := map[turn]string{}, turnsBefore(due)
	for _, d := range effects {
		keys[turn{d.Value.Address, d.Value.Seq}] = d.ID
	}
	answered, last := map[turn]bool{}, map[string]int64{}
	for _, a := range replies {
		at := turn{a.Tag.Address, a.Tag.Seq}
		if a.Status != http.StatusCreated || a.Error != "" || a.Text != keys[at] || a.Text == "" {
			r.violate(RuleAnswer, "the answer for number %d of %s is %+v, its key is %q", at.seq, at.address, a, keys[at])
		}
		if a.To != at.address {
			r.violate(RuleAnswer, "the answer for number %d of %s came to %s", at.seq, at.address, a.To)
		}
		if answered[at] {
			r.violate(RuleAnswer, "number %d of %s has two answers", at.seq, at.address)
			continue
		}
		answered[at] = true
		if last[at.address] != before[at] {
			r.violate(RuleAnswer, "the answer for number %d of %s came after that for number %d", at.seq, at.address, last[at.address])
		}
		last[at.address] = at.seq
	}
	for _, e := range due {
		if !answered[turn{e.Address, e.Seq}] {
			r.violate(RuleAnswer, "number %d of %s (%s) has no answer", e.Seq, e.Address, e.Input)
		}
	}
	return r
}
