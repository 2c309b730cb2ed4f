package mapstate

import (
	"slices"
	"sort"
	"strings"
)

// A View is what a request tells of a map, as the map was before the call.
type View struct {
	// Entries are sorted by their keys.
	Entries []Entry
	// Covered are the spans in which the map has no other entries. They are sorted, and neither
	// overlap nor touch. The view of an empty map may cover All before anything was asked for.
	Covered []Span
	// Asked says that the function has asked for entries in this call before. It must not prefetch
	// then, because the worker leaves out a prefetch that is too large.
	Asked bool
}

// Lookup returns the value of a key, which is nil if the map has no such entry. Known is false if
// the view does not tell.
func (v *View) Lookup(key string) (value []byte, known bool) {
	if i := v.search(key); i < len(v.Entries) && v.Entries[i].Key == key {
		return v.Entries[i].Value, true
	}
	_, rest := v.Known(Span{key, After(key)}, false)
	return nil, rest.IsEmpty()
}

// Known splits a span where the view stops covering it, seen from its start or in reverse from its
// end. It returns the entries of the covered part in ascending order, and the other part.
func (v *View) Known(s Span, reverse bool) (entries []Entry, rest Span) {
	i := sort.Search(len(v.Covered), func(i int) bool {
		if reverse {
			return v.Covered[i].Stop >= s.Stop
		}
		return v.Covered[i].Stop > s.Start
	})
	rest = s
	switch {
	case s.IsEmpty() || i == len(v.Covered):
		return nil, rest
	case reverse && v.Covered[i].Start < s.Stop:
		s.Start = max(s.Start, v.Covered[i].Start)
		rest.Stop = s.Start
	case !reverse && v.Covered[i].Start <= s.Start:
		s.Stop = min(s.Stop, v.Covered[i].Stop)
		rest.Start = s.Stop
	default:
		return nil, rest
	}
	return v.Entries[v.search(s.Start):v.search(s.Stop)], rest
}

// search returns the index of the first entry that is not below a bound.
func (v *View) search(bound string) int {
	return sort.Search(len(v.Entries), func(i int) bool { return v.Entries[i].Key >= bound })
}

// Join returns a view that tells all that some views of the same map tell. Their lists may be in
// any order.
func Join(views ...View) (joined View) {
	var spans []Span
	for _, v := range views {
		joined.Entries, spans = append(joined.Entries, v.Entries...), append(spans, v.Covered...)
		joined.Asked = joined.Asked || v.Asked
	}
	slices.SortFunc(joined.Entries, func(a, b Entry) int { return strings.Compare(a.Key, b.Key) })
	joined.Entries = slices.CompactFunc(joined.Entries, func(a, b Entry) bool { return a.Key == b.Key })
	slices.SortFunc(spans, func(a, b Span) int { return strings.Compare(a.Start, b.Start) })
	for _, s := range slices.DeleteFunc(spans, Span.IsEmpty) {
		if last := len(joined.Covered) - 1; last >= 0 && s.Start <= joined.Covered[last].Stop {
			joined.Covered[last].Stop = max(joined.Covered[last].Stop, s.Stop)
		} else {
			joined.Covered = append(joined.Covered, s)
		}
	}
	return joined
}
