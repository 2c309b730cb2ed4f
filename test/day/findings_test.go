package day

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// findings has the cases of each kind of fault, by the name of the kind.
type findings map[string][]string

func (f findings) add(kind, format string, args ...any) {
	f[kind] = append(f[kind], fmt.Sprintf(format, args...))
}

func (f findings) kinds() []string { return slices.Sorted(maps.Keys(f)) }

// report judges what must hold at any time of the day, and fails the test once for each kind of finding.
func (d *day) report() {
	d.findings.judgeKeys(d.effects())
	d.findings.judgeAttempts(d.effects())
	letters, _ := d.deadLetters.All()
	for _, r := range letters {
		d.findings.add("dead-letter", "the valid message %.60q for %s was given up", r.Value, r.Key)
	}
	for _, key := range d.astray.Keys("out") {
		d.findings.add("output-in-staging", "%s went to the cluster in the module, not to that of --brokers", key)
	}
	for _, kind := range d.findings.kinds() {
		d.t.Errorf("%s (%d): %s", kind, len(d.findings[kind]), d.findings[kind][0])
	}
}

// judgeKeys demands that a service which knows a repeated key acts exactly once for each step.
func (f findings) judgeKeys(all effects) {
	first, owners := map[string]effect{}, map[string]string{}
	for _, e := range all {
		step, _, _ := strings.Cut(e.Step, ":")
		name := step + " of " + e.Order
		switch before, repeated := first[name]; {
		case !repeated:
			first[name] = e
		case before.Key != e.Key:
			f.add("two-keys", "%s had the keys %s and %s", name, before.Key, e.Key)
		case before.Cents != e.Cents:
			f.add("two-amounts", "%s was for %d and then for %d", name, before.Cents, e.Cents)
		}
		if owner, used := owners[e.Key]; used && owner != name {
			f.add("shared-key", "%s and %s had the key %s", owner, name, e.Key)
		}
		owners[e.Key] = name
	}
}

func (f findings) judgeAttempts(all effects) {
	charged := map[string]int{}
	for _, e := range all {
		switch {
		case e.Step == "charge":
			charged[e.Order] = e.Cents
		case e.Step == "refund" && e.Cents > charged[e.Order]:
			f.add("refund-by-newer-code", "%s was charged %d and refunded %d", e.Order, charged[e.Order], e.Cents)
		case e.Step == "refund" && e.Cents < charged[e.Order]:
			f.add("refund-by-older-code", "%s was charged %d and refunded %d", e.Order, charged[e.Order], e.Cents)
		case e.Step == "grant" && e.Cents != e.Asked:
			f.add("argument-dropped", "%s asked for a voucher of %d, and the step granted %d", e.Order, e.Asked, e.Cents)
		case e.Step == "book:stale":
			f.add("stale-connection", "an attempt to book %s began after the database was back, and failed", e.Order)
		}
	}
}

// judgeOrders is for the end of the day, when each order has been returned.
func (f findings) judgeOrders(orders []order, all effects) {
	for _, o := range orders {
		own := all.about(o.id)
		for _, step := range []string{"charge", "grant", "book", "refund"} {
			if len(own.of(step)) == 0 {
				f.add("effect-missing", "%s had no %s", o.id, step)
			}
		}
	}
}

// judgeOutput compares all values of each key, in order. No edition of shop.py changes its output.
func (f findings) judgeOutput(got, undisturbed map[string][]string) {
	both := maps.Clone(got)
	maps.Copy(both, undisturbed)
	for _, key := range slices.Sorted(maps.Keys(both)) {
		if !slices.Equal(got[key], undisturbed[key]) {
			f.add("output-differs", "%s has %.300s, and on an undisturbed day %.300s", key, fmt.Sprint(got[key]), fmt.Sprint(undisturbed[key]))
		}
	}
}

func TestEachWrongEffectHasItsOwnFinding(t *testing.T) {
	charge := effect{Step: "charge", Order: "o", Key: "a", Cents: 5}
	for want, next := range map[string]effect{
		"":                     charge,
		"two-keys":             {Step: "charge", Order: "o", Key: "b", Cents: 5},
		"two-amounts":          {Step: "charge", Order: "o", Key: "a", Cents: 6},
		"shared-key":           {Step: "refund", Order: "o", Key: "a", Cents: 5},
		"refund-by-newer-code": {Step: "refund", Order: "o", Key: "b", Cents: 6},
		"refund-by-older-code": {Step: "refund", Order: "o", Key: "b", Cents: 4},
		"argument-dropped":     {Step: "grant", Order: "o", Key: "b", Cents: 1, Asked: 2},
		"stale-connection":     {Step: "book:stale", Order: "o", Key: "b"},
	} {
		f := findings{}
		f.judgeKeys(effects{charge, next})
		f.judgeAttempts(effects{charge, next})
		if got := strings.Join(f.kinds(), " "); got != want {
			t.Errorf("%+v gives the findings %q, want %q", next, got, want)
		}
	}
}

func TestLostDoubledAndReorderedOutputIsFound(t *testing.T) {
	f := findings{}
	f.judgeOutput(
		map[string][]string{"same": {"1"}, "doubled": {"1", "1"}, "reordered": {"2", "1"}, "invented": {"1"}},
		map[string][]string{"same": {"1"}, "doubled": {"1"}, "reordered": {"1", "2"}, "lost": {"1"}})
	if len(f["output-differs"]) != 4 {
		t.Errorf("want all keys but one: %q", f)
	}
}
