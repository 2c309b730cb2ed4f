package module

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A document with override in the place of spec changes single keys of another document, so that nobody has to edit generated text.
//
// No merged text is made. The node of the spec carries the overrides, and takes them in when it is read as a map or a list. So each value keeps
// its own file and line, the readers of the kinds know nothing of overrides, and a value that is replaced is never read: its placeholders
// need not be set.

// orOverride ends the hint for a part that is declared twice. The legacy formats, and programs without files, have no overrides.
func (r *reader) orOverride() string {
	if len(r.loaded) == 0 || r.version != "" {
		return ""
	}
	return "; to change single keys, write override in the place of spec"
}

// An identity is the key by which an override names its document.
type identity struct {
	key       string
	otherwise string // the value in a document without the key
	// changeable says that the key is overridden like any other if the module has only one document of the kind.
	changeable bool
}

// identityOf returns the identity of the documents of a kind.
func identityOf(kind string) identity {
	switch kind {
	case kindEndpointV1, kindEndpointV2:
		return identity{key: "functions"}
	case kindHTTPIngress:
		return identity{key: "listen", changeable: true}
	case kindLogin:
		return identity{key: "for", changeable: true}
	case kindTimers:
		return identity{key: "function"}
	case kindRequires:
		return identity{key: "features", changeable: true}
	case kindApplication:
		return identity{key: "id", changeable: true}
	case kindRegistry:
		return identity{key: "id", otherwise: "main"}
	}
	return identity{key: "id"}
}

// of returns the identity of a map as text, in which the order of a list does not count. It is empty if the map has none.
func (id identity) of(spec node) string {
	n, ok := spec.object().lookup(id.key)
	if !ok {
		return id.otherwise
	}
	parts := []node{n}
	if n.kind() == "a list" {
		parts = n.list()
	}
	texts := make([]string, len(parts))
	for i, part := range parts {
		texts[i], _ = part.text() // its problem is noted
	}
	slices.Sort(texts)
	return strings.Join(texts, ", ")
}

// candidates are the documents of one kind that overrides can change.
type candidates struct {
	all []*component
	// names has their identities, in the same order. It is filled when an override needs it.
	names []string
}

// attachOverrides gives each override to the document that it changes.
func (r *reader) attachOverrides(components []*component) {
	byKind := map[string]*candidates{}
	for _, c := range components {
		if byKind[c.kind] == nil {
			byKind[c.kind] = &candidates{}
		}
		if !c.spec.source.overrides {
			byKind[c.kind].all = append(byKind[c.kind].all, c)
		}
	}
	lost := len(r.problems) > 0 // the document that an override means may be the one that is wrong
	for _, c := range components {
		if !c.spec.source.overrides || r.full() {
			continue
		}
		r.ours = strings.HasPrefix(c.kind, ownKinds)
		if target := byKind[c.kind].find(c); target != nil {
			target.spec.overrides = append(target.spec.overrides, c.spec)
		} else if !lost {
			byKind[c.kind].explain(c)
		}
	}
	r.ours = false
}

// find returns the document that an override changes, or nil.
func (list *candidates) find(override *component) *component {
	id := identityOf(override.kind)
	given := override.spec.object().has(id.key)
	if only := list.only(); only != nil && (id.changeable || !given) {
		return only
	}
	for _, c := range list.all[len(list.names):] {
		list.names = append(list.names, id.of(c.spec))
	}
	i := slices.Index(list.names, id.of(override.spec))
	if i < 0 || !given {
		return nil
	}
	override.spec.identifiedBy = id.key
	return list.all[i]
}

// only returns the one document that the files have or, if they have none, the one of the program. Otherwise it returns nil.
func (list *candidates) only() *component {
	meant := list.all
	if i := slices.IndexFunc(meant, func(c *component) bool { return c.spec.source.program == nil }); i >= 0 {
		meant = meant[i:] // Those of the program come first.
	}
	if len(meant) != 1 {
		return nil
	}
	return meant[0]
}

// explain notes why an override has no document.
func (list *candidates) explain(override *component) {
	id, o := identityOf(override.kind), override.spec.object()
	switch {
	case len(list.all) == 0:
		o.report("the module has no document of kind "+override.kind+" to change",
			"give the file that has the document too, or write spec in the place of override to declare one")
	case !o.has(id.key):
		o.report(fmt.Sprintf("the module has %d documents of kind %s", len(list.all), override.kind),
			fmt.Sprintf("say with the key %s which one is meant: %s", id.key, someOf(list.names)))
	default:
		name := id.of(override.spec)
		o.blame(id.key, fmt.Sprintf("no document of kind %s has %q, only %s", override.kind, name, someOf(list.names)),
			cmp.Or(o.r.nearest(name, list.names), "write one of them, or spec in the place of override to declare another one"))
	}
}

// mergedLists are the lists of a spec whose elements are overridden one by one, each with the key that names an element.
var mergedLists = map[string]string{"functions": "function", "topics": "topic"}

// override takes in the keys of an override of this map.
func (o *object) override(with node) {
	changes := with.object()
	for _, key := range changes.order {
		if key == with.identifiedBy {
			continue
		}
		change := changes.fields[key]
		f, given := o.fields[key]
		switch {
		case !given:
			o.order, f = append(o.order, key), change
		case isMap(f.yaml) && isMap(change.yaml):
			f.overrides = append(f.overrides, change.node)
		case o.path == "spec" && mergedLists[key] != "" && f.kind() == "a list" && change.kind() == "a list":
			f.overrides, f.mergedBy = append(f.overrides, change.node), mergedLists[key]
		case f.source.overrides || len(f.overrides) > 0: // files have no order, so neither override could win
			first := f.at
			if !f.source.overrides {
				first = f.overrides[0].at
			}
			o.r.report(change.at, change.named("is overridden twice, first at "+first.where()), "keep one of them")
		default:
			f = change
			f.removes = change.isNull()
		}
		o.fields[key] = f
	}
}

// isOverridden reports whether an override gives, changes or removes the value of a key.
func (o *object) isOverridden(key string) bool {
	f, given := o.fields[key]
	return given && (f.source.overrides || len(f.overrides) > 0)
}

// overridden returns the elements of a list with those of its overrides. An element with a new name is added.
func (n node) overridden(elements []node) []node {
	if len(n.overrides) == 0 {
		return elements
	}
	id, places := identity{key: n.mergedBy}, map[string]int{}
	declared := make([]string, len(elements))
	for i, e := range elements {
		declared[i] = id.of(e)
		places[declared[i]] = i
	}
	for _, with := range n.overrides {
		changes := with.list()
		if len(changes) == 0 { // it reads as if it removed all elements
			with.report("an empty list changes nothing, and an override cannot remove an element", "remove the element where it is declared")
		}
		for _, change := range changes {
			name := id.of(change)
			i, known := places[name]
			if !known || name == "" {
				change.warnOfMisspelling(name, declared)
				places[name], elements = len(elements), append(elements, change)
				continue
			}
			change.identifiedBy = id.key
			elements[i].overrides = append(elements[i].overrides, change)
		}
	}
	return elements
}

// warnOfMisspelling warns of a function that an override adds although it may mean a declared one, which would keep all that it has.
func (n node) warnOfMisspelling(function string, declared []string) {
	const mostSlips = 2
	namespace, name, isFunction := strings.Cut(function, "/") // the name of a topic has no slash
	if !isFunction {
		return
	}
	for _, other := range declared {
		otherNamespace, otherName, _ := strings.Cut(other, "/")
		alike := name == otherName || namespace == otherNamespace && Nearest(name, []string{otherName}) != ""
		if alike && editDistance(strings.ToLower(function), strings.ToLower(other)) <= mostSlips {
			n.r.warn(n.at, n.named(fmt.Sprintf("function %s is added, and %s stays as it is", function, other)), fmt.Sprintf("did you mean %q?", other))
			return
		}
	}
}
