package rehearsal

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// A result is what came of one call, recorded or made now.
type result struct {
	answer       protocol.Answer
	size         int       // of the answer's body
	failures     []finding // why there is no answer; each has a text in now
	began, ended time.Time
}

// wantsEntries reports whether the function has ended the call for entries that it was not sent.
func (r *result) wantsEntries() bool { return len(r.answer.Wanted) > 0 && len(r.answer.Missing) == 0 }

// A finding is one difference of one call.
type finding struct {
	kind               Kind
	where, before, now string
}

// An ignoring is one place of one call that differs and does not count.
type ignoring struct {
	reason Reason
	where  string
}

// mostPlaces bounds the findings of a call, and the places that it has ignored: the keys of an object may be data.
const mostPlaces = 100

// A comparison compares what came of a call before with what comes of it in two or more new runs.
type comparison struct {
	before *result
	now    []*result
	asked  ignorable
	// inputs and sent, the states, are what the call was given.
	inputs []recording.Input
	sent   []protocol.StateValue
	// isUnsteady reports whether other calls have shown that a place is noise. It may be nil.
	isUnsteady func(where string) bool

	found   []finding
	changes int // also those beyond mostPlaces, and several in one place
	ignored []ignoring
	// lacksEntries says that there is nothing to compare.
	lacksEntries bool
}

// ignorable is what the user has asked to ignore.
type ignorable struct {
	kinds  []Kind
	places *regexp.Regexp // nil: none
	unread bool
}

// askedToIgnore takes each pattern for a kind or for places, never for both: a shop has a state with the name order. A place includes all
// that lies in it, and a star stands for any text.
func askedToIgnore(patterns []string) (asked ignorable, err error) {
	var quoted []string
	for _, p := range mapped(patterns, strings.TrimSpace) {
		switch {
		case slices.Contains(kinds, Kind(p)):
			asked.kinds = append(asked.kinds, Kind(p))
		case Reason(p) == Unread:
			asked.unread = true
		default:
			quoted = append(quoted, strings.ReplaceAll(regexp.QuoteMeta(p), `\*`, ".*"))
		}
	}
	if quoted != nil {
		asked.places, err = regexp.Compile(`(?s)^(` + strings.Join(quoted, "|") + `)($|[.:/])`)
	}
	return asked, err
}

func (i *ignorable) has(kind Kind, where string) bool {
	return slices.Contains(i.kinds, kind) || i.places != nil && i.places.MatchString(where)
}

// differs notes a difference, unless the user has asked to ignore it. What makes a call fail cannot be ignored: nothing else of such a call
// is compared, so it would pass for equal.
func (c *comparison) differs(kind Kind, where, before, now string) {
	if kind != Fails && kind != StateType && c.asked.has(kind, where) {
		c.ignores(Asked, where)
		return
	}
	c.changes++
	where = wording.Cut(where, longestShown)
	if len(c.found) < mostPlaces && !slices.ContainsFunc(c.found, func(f finding) bool { return f.kind == kind && f.where == where }) {
		before, now = excerpts(before, now)
		c.found = append(c.found, finding{kind, where, before, now})
	}
}

func (c *comparison) ignores(reason Reason, where string) {
	if i := (ignoring{reason, wording.Cut(where, longestShown)}); len(c.ignored) < mostPlaces && !slices.Contains(c.ignored, i) {
		c.ignored = append(c.ignored, i)
	}
}

// longestShown bounds a text of a report.
const longestShown = 400

// excerpts shortens two long texts so that the place where they part is still there.
func excerpts(a, b string) (shortA, shortB string) {
	const lead = 20
	common := 0
	for common < min(len(a), len(b)) && a[common] == b[common] {
		common++
	}
	if from := common - lead; from > 2*lead {
		for from > 0 && !utf8.RuneStart(a[from]) {
			from--
		}
		a, b = "…"+a[from:], "…"+b[from:]
	}
	return strings.Clone(wording.Cut(a, longestShown)), strings.Clone(wording.Cut(b, longestShown))
}

// failed is the first new run without an answer; nil: all have one.
func (c *comparison) failed() *result {
	if i := slices.IndexFunc(c.now, func(r *result) bool { return r.failures != nil }); i >= 0 {
		return c.now[i]
	}
	return nil
}

// call compares everything. The states are those before the call.
func (c *comparison) call(states []protocol.StateValue) {
	switch failed := c.failed(); {
	case failed != nil:
		for _, f := range failed.failures {
			if c.before.failures == nil || f.kind == StateType && !slices.Contains(c.before.failures, f) {
				c.differs(f.kind, f.where, f.before, f.now)
			}
		}
	case c.before.wantsEntries() || slices.ContainsFunc(c.now, (*result).wantsEntries):
		c.lacksEntries = true
	case c.before.failures != nil:
		c.differs(NoLongerFails, c.before.failures[0].where, c.before.failures[0].now, "")
	default:
		c.sent = states
		c.states()
		c.effects()
	}
}

// states compares the states as they are after the call: to write a value again is no change.
func (c *comparison) states() {
	names := map[string]bool{}
	after := func(r *result) map[string]protocol.StateValue {
		all := map[string]protocol.StateValue{}
		for _, s := range c.sent {
			if !mapstate.IsViewType(s.Type) { // The type of an empty map may change, and stateFor has checked the others.
				all[s.Name] = s
			}
		}
		for _, m := range r.answer.Mutations {
			names[m.Name], all[m.Name] = true, protocol.StateValue{Type: m.Type, Value: m.Value, Present: !m.Delete}
		}
		return all
	}
	before, now := after(c.before), mapped(c.now, after)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		tree := func(all map[string]protocol.StateValue) any {
			if s := all[name]; s.Present && !mapstate.IsChangesType(s.Type) {
				return treeOf(s.Type, s.Value)
			}
			return absent{}
		}
		if was, is := before[name], now[0][name]; was.Present && is.Present && was.Type != is.Type {
			c.differs(StateType, name, declaredType(was), declaredType(is))
			continue
		}
		c.value(place{kind: State, where: name, inType: before[name].Type}, tree(before), mapped(now, tree))
		c.entries(name)
	}
}

func (c *comparison) effects() {
	withIDs := statesIDs(&c.before.answer) && statesIDs(&c.now[0].answer)
	before := effectsOf(&c.before.answer, withIDs)
	now := mapped(c.now, func(r *result) map[channel][]effect { return effectsOf(&r.answer, withIDs) })
	all := maps.Clone(before)
	for _, effects := range now {
		maps.Copy(all, effects)
	}
	inOrder := func(a, b channel) int {
		return cmp.Or(cmp.Compare(a.what, b.what), cmp.Compare(a.where, b.where), cmp.Compare(a.request, b.request))
	}
	for _, ch := range slices.SortedFunc(maps.Keys(all), inOrder) {
		c.channel(ch, before[ch], mapped(now, func(effects map[channel][]effect) []effect { return effects[ch] }))
	}
}

func (c *comparison) channel(ch channel, before []effect, now [][]effect) {
	if slices.ContainsFunc(now, func(list []effect) bool { return len(list) != len(now[0]) }) {
		c.ignores(Unsteady, ch.where)
		return
	}
	old := pair(before, now[0])
	runs := mapped(now, func(list []effect) *pairing { return pair(now[0], list) })
	changes := c.changes
	missing, added := old.single()
	for _, i := range missing {
		c.differs(Kind(ch.what+"-missing"), ch.where, before[i].show(), "")
	}
	for _, j := range added {
		c.differs(Kind(ch.what+"-added"), ch.where, "", now[0][j].show())
	}
	for i, j := range old.partner {
		if j >= 0 {
			c.effect(ch, before[i], mapped(runs, func(p *pairing) effect { return p.b[p.partner[j]] }))
		}
	}
	first, second, swapped := old.swapped()
	switch {
	case slices.ContainsFunc(runs, func(p *pairing) bool { _, _, is := p.swapped(); return is }):
		c.ignores(Unsteady, ch.where)
	case swapped && c.changes == changes: // among changed effects it is a guess which one was which
		c.differs(Order, ch.where, first.show(), second.show())
	}
}

func (c *comparison) effect(ch channel, before effect, now []effect) {
	typename, _ := before.parts[":type"].(text)
	parts := maps.Clone(before.parts)
	maps.Copy(parts, now[0].parts)
	for _, part := range slices.Sorted(maps.Keys(parts)) {
		was, is := fieldOf(before.parts, part), mapped(now, func(e effect) any { return fieldOf(e.parts, part) })
		if part == delayPart && c.waitsForDeadline(ch.where+part, was, is) {
			c.ignores(Clock, ch.where+part)
			continue
		}
		p := place{kind: Kind(ch.what + "-changed"), where: ch.where + part, inType: string(typename) + part}
		if part != datePart || !c.date(p, was, is) {
			c.value(p, was, is)
		}
	}
}
