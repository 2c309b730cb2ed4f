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
	if i, found := slices.BinarySearchFunc(v.Entries, key, func(e Entry, key string) int { return strings.Compare(e.Key, key) }); found {
		return v.Entries[i].Value, true
	}
	i := sort.Search(len(v.Covered), func(i int) bool { return v.Covered[i].Stop > key })
	return nil, i < len(v.Covered) && v.Covered[i].Has(key)
}

// tell appends the value of a key, or with nil that the map has no such entry.
func (v *View) tell(key string, value []byte) {
	if value == nil {
		v.Covered = append(v.Covered, Span{key, After(key)})
	} else {
		v.Entries = append(v.Entries, Entry{key, value})
	}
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
