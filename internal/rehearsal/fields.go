package rehearsal

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// A place is where a value lies: the name of a state or a receiver, and the fields that lead to it. Elements of arrays share their place.
type place struct {
	kind  Kind // of a difference there
	where string
	depth int
	// inType is like where, but begins with the type of the state or message. It may lack the type.
	inType string
}

func (p place) field(name string) place {
	return place{p.kind, p.where + "." + name, p.depth + 1, p.inType + "." + name}
}

// element is the place of the elements of an array, or of the JSON in a string.
func (p place) element() place {
	p.depth++
	return p
}

// value compares the tree that a value had with those that it has in each new run.
func (c *comparison) value(p place, before any, now []any) {
	if !slices.ContainsFunc(now, func(v any) bool { return !same(v, before) }) {
		return
	}
	if p.depth < deepest && c.inside(p, before, now) {
		return
	}
	switch {
	case isSDKMark(p, before, now):
		c.ignores(SDKMark, p.where)
	case before == (absent{}) && !slices.Contains(now, any(absent{})): // a new field is a change, even if its value is random
		c.differs(p.kind, p.where, show(before), show(now[0]))
	case slices.ContainsFunc(now[1:], func(v any) bool { return !same(v, now[0]) }):
		c.ignores(Unsteady, p.where)
		form := formOf(now[0])
		reformed := form != formOf(before) && !slices.ContainsFunc(now, func(v any) bool { return formOf(v) != form })
		if reformed || steadyWordsDiffer(before, now, func(a, b string) bool { return bothTellTheTime(a, b, c.before, c.now[0]) }) {
			c.differs(p.kind, p.where, show(before), show(now[0]))
		}
	case bothTellTheTime(before, now[0], c.before, c.now[0]):
		c.ignores(Clock, p.where)
	default:
		c.differs(p.kind, p.where, show(before), show(now[0]))
	}
}

// formOf is what noise in a value leaves as it is: its type, and the length of an array.
func formOf(tree any) string {
	switch v := tree.(type) {
	case []any:
		return fmt.Sprint(len(v))
	case text, binary, map[string]any: // random bytes may look like any of these
		return ""
	}
	return fmt.Sprintf("%T", tree)
}

// same takes 15.0 for 15, as readers of JSON do, unless the numbers are too long for floating point.
func same(a, b any) bool {
	x, isNumber := a.(json.Number)
	y, both := b.(json.Number)
	if !isNumber || !both || len(x) > 15 || len(y) > 15 {
		return reflect.DeepEqual(a, b)
	}
	f, errX := x.Float64()
	g, errY := y.Float64()
	return x == y || errX == nil && errY == nil && f == g
}

// inside compares the parts of trees that have the same form, and reports whether they have.
func (c *comparison) inside(p place, before any, now []any) bool {
	switch before := before.(type) {
	case map[string]any:
		objects, are := allOf(now, func(v any) (map[string]any, bool) { o, is := v.(map[string]any); return o, is })
		if are {
			c.object(p, before, objects)
		}
		return are
	case []any:
		arrays, are := allOf(now, func(v any) ([]any, bool) { a, is := v.([]any); return a, is && len(a) == len(before) })
		for i := 0; are && i < len(before); i++ {
			c.value(p.element(), before[i], mapped(arrays, func(a []any) any { return a[i] }))
		}
		return are
	case string: // JSON in a string, such as the body of a request
		tree, is := jsonTree([]byte(before))
		trees, are := allOf(now, func(v any) (any, bool) { s, _ := v.(string); return jsonTree([]byte(s)) })
		if is && are {
			c.value(p.element(), tree, trees)
		}
		return is && are
	}
	return false
}

// object compares objects, whose keys may be random too. Then each run has keys of its own, which stand for as many that only the
// recorded object has. Their values are compared if there is one such key: of several it is not known which was which.
func (c *comparison) object(p place, before map[string]any, now []map[string]any) {
	runs := map[string]int{} // that have a key
	for key := range before {
		runs[key] = 0
	}
	for _, o := range now {
		for key := range o {
			runs[key]++
		}
	}
	isOwn := func(key string) bool { _, known := before[key]; return !known && runs[key] < len(now) }
	owned := mapped(now, func(o map[string]any) []any { return valuesOf(o, isOwn) })
	counts := mapped(owned, func(list []any) int { return len(list) })
	own, lost := slices.Min(counts), valuesOf(before, func(key string) bool { return runs[key] == 0 })
	switch {
	case own > len(lost):
		c.differs(p.kind, p.field("*").where, show(before), show(now[0]))
	case own == 1 && slices.Max(counts) == 1 && len(lost) == 1:
		c.value(p.field("*"), lost[0], slices.Concat(owned...))
	}
	for _, key := range slices.Sorted(maps.Keys(runs)) {
		if own > 0 && isOwn(key) || runs[key] == 0 && len(lost) <= own {
			c.ignores(Unsteady, p.field("*").where)
			continue
		}
		c.value(p.field(key), fieldOf(before, key), mapped(now, func(o map[string]any) any { return fieldOf(o, key) }))
	}
}

// valuesOf are the values of some keys, in any order.
func valuesOf(o map[string]any, selects func(key string) bool) (list []any) {
	for key, v := range o {
		if selects(key) {
			list = append(list, v)
		}
	}
	return list
}

func fieldOf(o map[string]any, key string) any {
	if v, has := o[key]; has {
		return v
	}
	return absent{}
}

func mapped[S, T any](list []S, f func(S) T) []T {
	all := make([]T, len(list))
	for i, v := range list {
		all[i] = f(v)
	}
	return all
}

// allOf converts all elements, or reports that one cannot be.
func allOf[T any](list []any, convert func(any) (T, bool)) (all []T, are bool) {
	for _, v := range list {
		converted, is := convert(v)
		if !is {
			return nil, false
		}
		all = append(all, converted)
	}
	return all, true
}
