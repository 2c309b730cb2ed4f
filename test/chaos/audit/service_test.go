package audit

import (
	"slices"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
)

// soundService is what is left of seven entries of one sender and three of another, which has asked about numbers 3 and 6 of the one and
// 3 of the other. One request was made again by the next worker.
func soundService() (committed []history.Entry, effects []Delivery, replies []load.Reply) {
	for seq := range int64(7) {
		committed = append(committed, entry("a/x", seq+1))
	}
	for seq := range int64(3) {
		committed = append(committed, entry("b/y", seq+1))
	}
	effects = []Delivery{
		{"k1", "x", committed[2], "the service"}, {"k1", "x", committed[2], "the service"},
		{"k2", "x", committed[5], "the service"}, {"k3", "y", committed[9], "the service"},
	}
	reply := func(to, key string, seq int64) load.Reply {
		return load.Reply{To: to, Answer: load.Answer{Tag: load.Question{Address: to, Seq: seq}, Status: 201, Text: key}}
	}
	return committed, effects, []load.Reply{reply("a/x", "k1", 3), reply("b/y", "k3", 3), reply("a/x", "k2", 6)}
}

func TestASoundServicePasses(t *testing.T) {
	r := CheckService(soundService())
	if len(r.Violations) > 0 {
		t.Fatalf("violations: %v", r.Violations)
	}
	if r.Deliveries != 4 || r.Again != 1 || r.Answers != 3 {
		t.Errorf("figures: %+v", r)
	}
}

func TestCheckServiceCatches(t *testing.T) {
	for name, test := range map[string]struct {
		plant func(effects *[]Delivery, replies *[]load.Reply)
		want  Rule
	}{
		"a request that had no effect, and has an answer": {func(e *[]Delivery, r *[]load.Reply) {
			*e = slices.Delete(*e, 3, 4)
			*r = slices.Delete(*r, 1, 2)
		}, RuleServiceLost},
		"a request that was never committed": {func(e *[]Delivery, _ *[]load.Reply) {
			*e = append(*e, Delivery{"k4", "x", entry("a/x", 9), "the service"})
		}, RuleServiceFalse},
		"a request of an entry that has none": {func(e *[]Delivery, _ *[]load.Reply) {
			*e = append(*e, Delivery{"k4", "x", entry("a/x", 7), "the service"})
		}, RuleServiceFalse},
		"a key that changes with the worker": {func(e *[]Delivery, _ *[]load.Reply) {
			(*e)[0].ID = "k0"
		}, RuleServiceKey},
		"a request that overtakes another": {func(e *[]Delivery, _ *[]load.Reply) {
			slices.Reverse((*e)[:3])
		}, RuleServiceOrder},
		"an answer that never came": {func(_ *[]Delivery, r *[]load.Reply) {
			*r = (*r)[:2]
		}, RuleAnswer},
		"an answer that came twice": {func(_ *[]Delivery, r *[]load.Reply) {
			*r = append(*r, (*r)[2])
		}, RuleAnswer},
		"an answer at another address": {func(_ *[]Delivery, r *[]load.Reply) {
			(*r)[1].To = "a/y"
		}, RuleAnswer},
		"an answer that is not that of the service": {func(_ *[]Delivery, r *[]load.Reply) {
			(*r)[1].Text = "k1"
		}, RuleAnswer},
		"a request that was given up": {func(_ *[]Delivery, r *[]load.Reply) {
			(*r)[1].Error = "timeout"
		}, RuleAnswer},
		"answers in another order": {func(_ *[]Delivery, r *[]load.Reply) {
			slices.Reverse(*r)
		}, RuleAnswer},
	} {
		t.Run(name, func(t *testing.T) {
			committed, effects, replies := soundService()
			test.plant(&effects, &replies)
			r := CheckService(committed, effects, replies)
			found := false
			for _, v := range r.Violations {
				found = found || v.Rule == test.want
				if v.Rule != test.want && v.Rule != RuleAnswer {
					t.Errorf("rule %s is broken too: %s", v.Rule, v.Text)
				}
			}
			if !found {
				t.Errorf("rule %s is not broken, only %v", test.want, r.Violations)
			}
		})
	}
}
