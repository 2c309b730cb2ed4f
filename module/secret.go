package module

import (
	"cmp"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/redact"
)

// What a placeholder stands for may be a secret, whatever the key is that it was written for. Nothing that is said of the module has
// the value then, but the placeholder:
//
//   - a problem, also one of another place, and a warning: see hide
//   - the printed module, and URLs wherever they are shown, when the placeholder is one for secrets. What other placeholders gave is shown,
//     because people need it, and logs, metrics and Kafka have it too.
//
// A value that the module also has openly, as with the password "kafka", is no secret: to replace it everywhere would make names and
// addresses unreadable, and tell what it is.

// A filling is what a placeholder got from outside of the module.
type filling struct{ value, placeholder string }

// shortestSecret is the length from which a value is looked for inside of other text. A shorter one would be found in any.
const shortestSecret = 4

// isSecret reports whether the placeholder is one that secrets are written with.
func (f filling) isSecret() bool {
	inner := strings.Trim(f.placeholder, "${}")
	if strings.HasPrefix(inner, "file:") || strings.HasPrefix(inner, "directory:") || Secret(inner) {
		return true
	}
	words := strings.Split(strings.ToLower(strings.TrimPrefix(inner, "env:")), "_")
	return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(secretWords, word) })
}

// secretWords are those of Secret that only the name of a variable has: a property with "key" in its name is mostly none.
var secretWords = []string{"key", "pass", "pwd", "auth"}

// fillings are those of a module.
type fillings struct {
	byLine  map[Position][]filling // by the line of the value
	secrets []filling              // those that are hidden everywhere, the longest first
	texts   []string               // of the files
}

func (f *fillings) add(at Position, list []filling) {
	if len(list) == 0 {
		return
	}
	if f.byLine == nil {
		f.byLine = map[Position][]filling{}
	}
	line := Position{File: at.File, Line: at.Line}
	f.byLine[line] = append(f.byLine[line], list...)
	for _, one := range list {
		if len(one.value) >= shortestSecret && one.isSecret() && !slices.Contains(f.secrets, one) {
			f.secrets = append(f.secrets, one)
		}
	}
}

// settle finds out which values are hidden everywhere.
func (f *fillings) settle() {
	if len(f.secrets) == 0 {
		return
	}
	open := f.texts
	for _, line := range f.byLine {
		for _, one := range line {
			if !one.isSecret() {
				open = append(open, one.value)
			}
		}
	}
	for i := range open {
		open[i] = strings.ToLower(open[i])
	}
	f.secrets = slices.DeleteFunc(f.secrets, func(one filling) bool {
		value := strings.ToLower(one.value)
		return slices.ContainsFunc(open, func(text string) bool { return strings.Contains(text, value) })
	})
	slices.SortFunc(f.secrets, func(a, b filling) int { return len(b.value) - len(a.value) })
}

// all are all of them, each once, the longest value first.
func (f *fillings) all() (list []filling) {
	for _, line := range f.byLine {
		list = append(list, line...)
	}
	slices.SortFunc(list, func(a, b filling) int {
		return cmp.Or(len(b.value)-len(a.value), strings.Compare(a.placeholder, b.placeholder), strings.Compare(a.value, b.value))
	})
	return slices.Compact(list)
}

// hideIn hides the values in problems.
func (f *fillings) hideIn(problems []Problem) {
	if len(f.byLine) == 0 {
		return
	}
	for i := range problems {
		p := &problems[i]
		for _, one := range f.byLine[Position{File: p.File, Line: p.Line}] {
			p.Message, p.Hint = one.hide(p.Message), replaceText(p.Hint, one)
		}
		p.Message, p.Hint = hideSecrets(p.Message, f.secrets), hideSecrets(p.Hint, f.secrets)
	}
}

var quoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// hide puts the placeholder in the place of its value in a message about it. Messages quote what is wrong, or a part of it.
func (f filling) hide(message string) string {
	if f.value == "" {
		return message
	}
	value := strings.ToLower(f.value)
	message = quoted.ReplaceAllStringFunc(message, func(piece string) string {
		text, err := strconv.Unquote(piece)
		text = strings.ToLower(text)
		switch {
		case err != nil || strings.Contains(text, "${"):
			return piece
		case strings.Contains(text, value) && len(value) >= shortestSecret, text == value:
			return `"` + strings.ReplaceAll(text, value, f.placeholder) + `"`
		case len(text) > 1 && strings.Contains(value, text):
			return `"` + f.placeholder + `"`
		}
		return piece
	})
	if before, number, is := strings.Cut(message, ": "+f.value+" "); is { // as in: 70000 is out of range
		return before + ": " + f.placeholder + " " + number
	}
	return replaceText(message, f)
}

func replaceText(text string, f filling) string {
	if len(f.value) < shortestSecret {
		return text
	}
	return strings.ReplaceAll(text, f.value, f.placeholder)
}

func hideSecrets(text string, secrets []filling) string {
	text = hideMatches(text, secrets, redact.Whole) // first, because one secret may be the beginning of another
	// A URL that is shown without its query only looks as if it were cut off.
	parts := strings.Split(text, redactedQuery)
	for i := range parts {
		parts[i] = hideMatches(parts[i], secrets, redact.Truncated)
	}
	return strings.Join(parts, redactedQuery)
}

func hideMatches(text string, secrets []filling, match redact.Match) string {
	for _, one := range secrets {
		text = redact.HideInAnyCase(text, one.placeholder, redact.New(one.value, shortestSecret, match))
	}
	return text
}

// Hide puts the placeholders of secrets in the place of their values, in a text about the module.
func (m *Module) Hide(text string) string { return hideSecrets(text, m.secrets) }

// RestorePlaceholders is Hide for all placeholders, also those that are no secrets, unless their
// values are too short to be recognized. Workers with the same files and different environments get
// the same text from their printed modules.
func (m *Module) RestorePlaceholders(text string) string {
	for _, one := range m.filled {
		text = replaceText(text, one)
	}
	return text
}

// hideInSpec hides the secrets in all texts of a printed document. Only a whole secret counts, because the document must load as the same module.
func (m *Module) hideInSpec(spec any) any {
	if len(m.secrets) == 0 {
		return spec
	}
	hidden := reflect.New(reflect.TypeOf(spec)).Elem()
	hidden.Set(reflect.ValueOf(spec))
	m.hideInValue(hidden)
	return hidden.Interface()
}

func (m *Module) hideInValue(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(hideMatches(v.String(), m.secrets, redact.Whole))
	case reflect.Struct:
		for i := range v.NumField() {
			m.hideInValue(v.Field(i))
		}
	case reflect.Slice:
		for i := range v.Len() {
			m.hideInValue(v.Index(i))
		}
	case reflect.Map:
		for _, key := range v.MapKeys() {
			one := reflect.New(v.Type().Elem()).Elem()
			one.Set(v.MapIndex(key))
			m.hideInValue(one)
			v.SetMapIndex(key, one)
		}
	case reflect.Interface:
		if !v.IsNil() {
			v.Set(reflect.ValueOf(m.hideInSpec(v.Interface())))
		}
	}
}

// outsidePath are the values that placeholders of secrets gave to the path of a URL, which stands at a position. One that gave the host too
// has the path that is behind it.
func (f *fillings) outsidePath(at Position, url string) (inPath []filling) {
	scheme, rest, _ := strings.Cut(url, "://")
	host, _, hasPath := strings.Cut(rest, "/")
	if !hasPath {
		return nil
	}
	path, from := len(scheme+"://"+host+"/"), 0
	for _, one := range f.byLine[Position{File: at.File, Line: at.Line}] {
		begin := strings.Index(url[from:], one.value)
		if begin < 0 {
			continue
		}
		begin += from
		from = begin + len(one.value)
		if from <= path || !one.isSecret() {
			continue
		}
		if begin < path {
			one.placeholder = redacted
		}
		inside, _, _ := strings.Cut(url[max(begin, path):from], "?")
		for piece := range strings.SplitSeq(inside, functionName) {
			piece = strings.Trim(piece, "/")
			if len(piece) >= shortestSecret {
				inPath = append(inPath, filling{piece, one.placeholder})
			}
		}
	}
	return inPath
}

// ShownURL is the URL of a function for people and logs, without what Shown leaves out.
func (e *Endpoint) ShownURL(u *url.URL) string {
	bare := *u
	bare.RawQuery, bare.ForceQuery = "", false
	if public := e.Public(u); public.Path != u.Path {
		bare.Path, bare.RawPath = public.Path, ""
	}
	if _, has := u.User.Password(); u.User != nil && !has {
		bare.User = url.User(redactedUser)
	}
	if u.RawQuery != "" {
		return bare.Redacted() + redactedQuery
	}
	return bare.Redacted()
}

// Public returns the URL of a function without what may be a secret: who logs in, the query, and what placeholders of secrets gave to its path.
func (e *Endpoint) Public(u *url.URL) *url.URL {
	path := u.Path
	for _, one := range e.inPath {
		path = strings.ReplaceAll(path, one.value, "REDACTED")
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host, Path: path}
}
