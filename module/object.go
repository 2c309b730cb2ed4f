package module

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/yamlfile"
)

// An object is a map of a module file. Its methods read one key each: they return the default when the
// key is missing, and note a problem and return the default when its value is wrong. Which keys were
// asked for is remembered, so that done can report the unknown ones.
type object struct {
	node
	fields map[string]field
	order  []string // keys in the order of the file
	known  []string // keys that were asked for
}

// A field is one key of an object with its value; at is where the key stands.
type field struct {
	node
	key     string
	at      Position
	depth   int  // how many merges the key came through
	removes bool // the null of an override stands where the key had a value
}

// lookup returns the value of a key that is given and not null.
func (o *object) lookup(key string) (node, bool) {
	if !slices.Contains(o.known, key) {
		o.known = append(o.known, key)
	}
	f, ok := o.fields[key]
	return f.node, ok && !f.isNull()
}

// where returns where the value of a key stands, or the object when it is missing.
func (o *object) where(key string) Position {
	if n, ok := o.lookup(key); ok {
		return n.at
	}
	return o.at
}

// blame notes a problem of the value of a key.
func (o *object) blame(key, message, hint string) {
	o.r.report(o.where(key), o.pathOf(key)+": "+message, hint)
}

// pathOf returns the path of a key in the document that gives it, which may be an override.
func (o *object) pathOf(key string) string {
	if f, given := o.fields[key]; given {
		return f.path
	}
	return join(o.path, key)
}

// aboutKey begins a message with the path of the map in which a key stands.
func (o *object) aboutKey(key, message string) string {
	return node{path: strings.TrimSuffix(strings.TrimSuffix(o.pathOf(key), key), ".")}.named(message)
}

// require notes a problem for each key that is missing.
func (o *object) require(keys ...string) {
	for _, key := range keys {
		o.need(key, "")
	}
}

// need is require for one key, with an example of it, which may be empty.
func (o *object) need(key, example string) {
	switch {
	case o.has(key):
	case o.fields[key].removes:
		o.fields[key].report("the key is required, so an override cannot remove it", "give it a value, or leave it out")
	case o.source.program != nil: // A route stands for targets, for example.
	case example == "":
		o.report(fmt.Sprintf("missing key %q", key), o.misspelt(key))
	default:
		o.report(fmt.Sprintf("missing key %q", key), cmp.Or(o.misspelt(key), "add a line such as "+example))
	}
}

// has reports whether a key is given and not null.
func (o *object) has(key string) bool {
	_, ok := o.lookup(key)
	return ok
}

// misspelt returns a hint when another key looks like the missing one.
func (o *object) misspelt(missing string) string {
	near := Nearest(missing, o.order)
	if near == "" || !o.fields[near].isNull() {
		return ""
	}
	if i := slices.Index(o.order, near); i+1 < len(o.order) && slices.Contains(children[near], o.order[i+1]) {
		return fmt.Sprintf("the value of %q is empty: indent the lines that belong to it", near)
	}
	return fmt.Sprintf("the value of %q is empty", near)
}

// done notes every key that was never asked for.
func (o *object) done() {
	for i, key := range o.order {
		if slices.Contains(o.known, key) || o.fields[key].removes {
			continue
		}
		if parent := o.parentOf(key, o.order[:i]); parent != "" {
			// StateFun takes the parent for empty or fails. Either way the module would not do what it says.
			o.r.report(o.fields[key].at, o.aboutKey(key, fmt.Sprintf("%q belongs to %q, which is empty", key, parent)), fmt.Sprintf("indent it below %q", parent))
			continue
		}
		hint := didYouMean(key, o.known)
		if belongs := o.rightPlace(key); belongs != "" {
			hint = belongs
		}
		o.r.unknown(o.fields[key].at, o.aboutKey(key, fmt.Sprintf("unknown key %q", key)), hint)
	}
}

// noEffect warns of a key that is allowed but does nothing here.
func (o *object) noEffect(key, why string) {
	if _, ok := o.lookup(key); ok {
		o.r.warn(o.fields[key].at, o.aboutKey(key, fmt.Sprintf("%q has no effect: %s", key, why)), "")
	}
}

// misplaced explains a key that people put here although it belongs elsewhere.
func (o *object) misplaced(key, hint string) {
	if _, ok := o.lookup(key); ok {
		o.r.unknown(o.fields[key].at, o.aboutKey(key, fmt.Sprintf("unknown key %q", key)), hint)
	}
}

// read returns the value of a key as parse understands its text.
func read[T any](o *object, key string, otherwise T, parse func(string) (T, error)) T {
	n, ok := o.lookup(key)
	if !ok {
		return otherwise
	}
	text, ok := n.text()
	if !ok {
		return otherwise
	}
	v, err := parse(text)
	if err != nil {
		n.report(err.Error(), "")
		return otherwise
	}
	return v
}

// text reads text that must not be empty.
func (o *object) text(key, otherwise string) string {
	return read(o, key, otherwise, func(s string) (string, error) {
		if s == "" {
			return "", fmt.Errorf("must not be empty")
		}
		return s, nil
	})
}

// file reads where a file is; empty: not given.
func (o *object) file(key string) string {
	location := o.text(key, "")
	if location == "" {
		return ""
	}
	return filePath(location, filepath.Dir(o.where(key).File))
}

func (o *object) duration(key string, otherwise time.Duration) time.Duration {
	return read(o, key, otherwise, ParseDuration)
}

// timeout reads a time that must not be zero.
func (o *object) timeout(key string, otherwise time.Duration) time.Duration {
	return read(o, key, otherwise, both(ParseDuration, checkTimeout))
}

func (o *object) memory(key string, otherwise int64) int64 {
	return read(o, key, otherwise, both(ParseMemory, checkSize))
}

// number reads a whole number in the range of the key.
func (o *object) number(key string, otherwise int64) int64 {
	return read(o, key, otherwise, both(parseWhole, func(n int64) error { return CheckNumber(key, n) }))
}

// checked reads text that keeps a rule.
func (o *object) checked(key, otherwise string, check func(string) error) string {
	return read(o, key, otherwise, func(s string) (string, error) { return s, check(s) })
}

// both reads a value and checks it.
func both[T any](parse func(string) (T, error), check func(T) error) func(string) (T, error) {
	return func(s string) (T, error) {
		v, err := parse(s)
		if err == nil {
			err = check(v)
		}
		return v, err
	}
}

func (o *object) flag(key string, otherwise bool) bool {
	return read(o, key, otherwise, func(s string) (bool, error) {
		switch strings.ToLower(strings.TrimSpace(s)) {
		case "true":
			return true, nil
		case "false":
			return false, nil
		}
		return false, fmt.Errorf("%q must be true or false", s)
	})
}

func (o *object) typename(key string) protocol.TypeName {
	return read(o, key, protocol.TypeName{}, o.r.parseName)
}

// folded is oneOf for what the legacy format takes in any case.
func (o *object) folded(key, otherwise string, words []string) string {
	return o.choose(key, otherwise, o.r.version != "", words)
}

// oneOf reads one of the words; case counts.
func (o *object) oneOf(key, otherwise string, words []string) string {
	return o.choose(key, otherwise, false, words)
}

func (o *object) choose(key, otherwise string, fold bool, words []string) string {
	n, ok := o.lookup(key)
	if !ok {
		return otherwise
	}
	text, ok := n.text()
	if fold {
		text = strings.ToLower(text)
	}
	switch {
	case !ok:
		return otherwise
	case slices.Contains(words, text):
		return text
	}
	n.report(checkWord(text, words).Error(), didYouMean(text, words))
	return otherwise
}

// child reads a map; nil when the key is missing.
func (o *object) child(key string) *object {
	n, ok := o.lookup(key)
	if !ok {
		return nil
	}
	return n.object()
}

// children reads a list; empty when the key is missing.
func (o *object) children(key string) []node {
	n, ok := o.lookup(key)
	if !ok {
		return nil
	}
	return n.list()
}

// names reads a list that must not be empty, with an example of it; empty when the key is missing.
func (o *object) names(key, example string) []node {
	n, ok := o.lookup(key)
	if !ok {
		return nil
	}
	if n.kind() != "a list" {
		n.report("must be a list, found "+n.kind(), "write "+example)
		return nil
	}
	list := n.list()
	if len(list) == 0 {
		n.report("the list is empty", "write "+example)
	}
	return list
}

// pairs reads a list of maps of one key each. Of a map with more keys StateFun reads the first only.
func (o *object) pairs(key string) []field {
	var fields []field
	for _, n := range o.children(key) {
		entry := n.object()
		for i, name := range entry.order {
			if i > 0 {
				message := entry.named(fmt.Sprintf("%q is a second key in one list element", name))
				o.r.unknown(entry.fields[name].at, message, "begin its line with - too")
				continue
			}
			fields = append(fields, entry.fields[name])
		}
	}
	return fields
}

// properties reads the properties list of an ingress or egress. Of a name given twice the later one counts.
func (o *object) properties() []Property {
	var list []Property
	given := o.pairs("properties")
	if len(given) > yamlfile.MostKeys {
		o.blame("properties", fmt.Sprintf("has %d properties, more than %d", len(given), yamlfile.MostKeys), "")
		return nil
	}
	for _, f := range given {
		p := Property{Key: f.key, Position: f.at}
		if !f.isNull() {
			var ok bool
			p.Value, ok = f.text()
			if !ok {
				p.unread = true
			}
			if slices.ContainsFunc(o.r.filled, filling.isSecret) {
				p.written = o.r.unfilled
			}
			o.r.fillings.add(f.at, o.r.filled)
		}
		if p.Value == redacted {
			o.r.unknown(f.at, o.named(fmt.Sprintf("property %s: %s is not the secret itself: validate --print does not show secrets", p.Key, redacted)),
				"write the secret, or ${NAME} for that of an environment variable")
		}
		list = append(list, p)
	}
	return lastOf(list, func(p Property) string { return p.Key })
}

// lastOf leaves out what has the name of something behind it.
func lastOf[T any](list []T, name func(T) string) []T {
	last := make(map[string]int, len(list))
	for i, one := range list {
		last[name(one)] = i
	}
	if len(last) == len(list) {
		return list
	}
	kept := make([]T, 0, len(last))
	for i, one := range list {
		if last[name(one)] == i {
			kept = append(kept, one)
		}
	}
	return kept
}
