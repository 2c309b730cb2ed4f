package module

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// An endpoint such as shop/* serves every name, also a misspelt one. The only evidence is then that
// the module has almost the same name in a place that is more likely to be right.

// An evidence says how likely the name in a key is to be right.
type evidence int

const (
	ofSetting  evidence = iota // of timers or recording: a wrong name changes nothing that one sees at once
	ofReaches                  // the same, but reaches is where functions without a topic are listed
	ofTarget                   // of a topic, a schedule or web clients: calls of a wrong name fail
	ofEndpoint                 // or generated from the code
)

// A mention is a place at which the module names a function.
type mention struct {
	function TypeName
	evidence evidence
	key      string
	at       Position
}

func mentions(r *reader) (all []mention) {
	m := r.module
	add := func(e evidence, key string, at Position, functions ...TypeName) {
		for _, fn := range functions {
			if fn.Name != "*" && r.serves(fn) { // The other names have their warning.
				all = append(all, mention{fn, e, key, at})
			}
		}
	}
	generated := m.isGenerated()
	unlessGenerated := func(e evidence, part, key string) evidence {
		if generated && !slices.Contains(r.deployed, partKey{part, key}) {
			return ofEndpoint
		}
		return e
	}
	for _, e := range m.Endpoints {
		add(ofEndpoint, "", e.Position, TypeName(e.Functions))
	}
	for _, in := range m.Ingresses {
		if in.Routed {
			add(ofTarget, "ingress "+in.ID.String(), in.Position, in.RoutesTo...)
		}
		for _, t := range in.Topics {
			add(unlessGenerated(ofTarget, partTopic+t.Topic, "targets"), "targets of topic "+t.Topic, t.Position, t.Targets...)
			add(unlessGenerated(ofReaches, partTopic+t.Topic, "reaches"), "reaches of topic "+t.Topic, t.Position, t.Reaches...)
		}
	}
	for _, in := range m.HTTPIngresses {
		for _, f := range in.Functions {
			add(unlessGenerated(ofTarget, partWeb+f.Function.String(), "function"), "the HTTP ingress", f.Position, f.Function)
		}
	}
	for _, s := range m.Schedules {
		add(unlessGenerated(ofTarget, partSchedule+s.ID.String(), "function"), "schedule "+s.ID.String(), s.Position, s.Function)
	}
	for _, t := range m.Timers {
		add(ofSetting, "the timers document", t.Position, t.Function)
		add(ofSetting, "timesOut of "+t.Function.String(), t.Position, t.TimesOut...)
	}
	if a := &m.Application; a.Recording != nil {
		for _, p := range a.Recording.Functions {
			add(ofSetting, "recording.functions", a.Position, TypeName(p))
		}
	}
	return all
}

// checkSpelling warns of a name for which there is less evidence than for a name that is almost the same.
func checkSpelling(r *reader) {
	all := mentions(r)
	best, count := map[TypeName]evidence{}, map[TypeName]int{}
	var names []TypeName
	for _, m := range all {
		count[m.function]++
		if count[m.function] == 1 {
			names = append(names, m.function)
		}
		best[m.function] = max(best[m.function], m.evidence)
	}
	for _, m := range all {
		fn := m.function
		if best[fn] == ofEndpoint || count[fn] > 1 && best[fn] > ofSetting || !mayCompare(r, len(names)) {
			continue
		}
		meant := slices.IndexFunc(names, func(other TypeName) bool {
			likelier := best[other] > best[fn] || best[other] == best[fn] && count[other] > count[fn]
			return likelier && isSlipOf(fn, other)
		})
		if meant >= 0 {
			r.warn(m.at, fmt.Sprintf("%s names %s, which may be misspelt: the endpoint %s/* takes any name", m.key, fn, fn.Namespace),
				fmt.Sprintf("did you mean %q? If both exist, an endpoint of its own for %s ends this warning", names[meant], fn))
		}
	}
}

// isSlipOf reports whether a name is another one with one slip of the pen. With two, many right names
// would be alike, such as import and export. Names of a series differ on purpose.
func isSlipOf(fn, other TypeName) bool {
	a, b := strings.ToLower(fn.Name), strings.ToLower(other.Name)
	isSeries := a != b && seriesOf(a) == seriesOf(b)
	return fn.Namespace == other.Namespace && !isSeries && Nearest(a, []string{b}) != "" && editDistance(a, b) <= 1
}

// seriesOf returns a name without its number or short last word, as in step1, shard-a and sum-5m.
func seriesOf(name string) string {
	const longestLabel = 3
	if i := strings.LastIndexAny(name, "-_."); i > 0 && len(name[i+1:]) <= longestLabel {
		name = name[:i]
	}
	return strings.TrimFunc(name, isCounter)
}

func isCounter(c rune) bool { return unicode.IsDigit(c) || c == '-' || c == '_' }
