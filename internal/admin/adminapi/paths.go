package adminapi

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// AddressPath is the path of an address below Prefix, with the parts that follow it, for whoever asks the API. The id is in the query, because
// many clients and proxies change the slashes and dots of a path.
func AddressPath(a protocol.Address, parts ...string) (path string, query url.Values) {
	path = "/addresses/" + url.PathEscape(a.Type.Namespace) + "/" + url.PathEscape(a.Type.Name) + "/-"
	for _, part := range parts {
		path += "/" + url.PathEscape(part)
	}
	return path, url.Values{"id": {a.ID}}
}

// AddressParameter is an address as the value of a parameter. Any of its parts may have slashes.
func AddressParameter(a protocol.Address) string {
	return url.PathEscape(a.Type.Namespace) + "/" + url.PathEscape(a.Type.Name) + "/" + url.PathEscape(a.ID)
}

// parseAddressParameter is the reverse of AddressParameter.
func parseAddressParameter(text string) (a protocol.Address, is bool) {
	parts := strings.SplitN(text, "/", 3)
	for i, into := range []*string{&a.Type.Namespace, &a.Type.Name, &a.ID}[:len(parts)] {
		part, err := url.PathUnescape(parts[i])
		if *into = part; err != nil {
			return a, false
		}
	}
	return a, len(parts) == 3 && a.Type.Name != ""
}

// FunctionPath is the path below Prefix of what changes a function.
func FunctionPath(fn protocol.TypeName, action string) string {
	return "/functions/" + url.PathEscape(fn.Namespace) + "/" + url.PathEscape(fn.Name) + "/" + action
}

// paths finds the function for a path. Unlike http.ServeMux it takes each part as it was sent: an id may be empty or be a dot,
// which ServeMux takes for an untidy path and redirects.
//
// Actions are parts of the path, …/ada/retry, not suffixes, …/ada:retry: an id may end with ":retry", and many clients and proxies
// encode the colon. A slash in an id is always encoded, so /retry cannot belong to the id.
type paths struct{ all []path }

type path struct {
	method  string
	parts   []string // those in braces stand for any text
	handler http.HandlerFunc
}

// HandleFunc adds a pattern of the form "METHOD /part/{name}".
func (p *paths) HandleFunc(pattern string, handler func(http.ResponseWriter, *http.Request)) {
	method, parts, _ := strings.Cut(pattern, " ")
	p.all = append(p.all, path{method, strings.Split(parts, "/"), handler})
}

// ServeHTTP calls the function of the request's path.
func (p *paths) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	// Package url drops a parameter that it cannot read, and without it a change could hit something else.
	if _, err := url.ParseQuery(r.URL.RawQuery); err != nil && isChange(method) {
		writeProblem(w, huma.Error422UnprocessableEntity("the query cannot be read: write % as %25, and ; as %3B"))
		return
	}
	parts := strings.Split(r.URL.EscapedPath(), "/")
	var others []string
	for _, known := range p.all {
		switch {
		case !known.matches(parts):
		case known.method != method:
			others = append(others, known.method)
		default:
			if err := known.setValues(r, parts); err != nil {
				writeProblem(w, huma.Error400BadRequest(err.Error()))
				return
			}
			known.handler(w, r)
			return
		}
	}
	if len(others) > 0 {
		slices.Sort(others)
		w.Header().Set("Allow", strings.Join(others, ", "))
		writeProblem(w, huma.Error405MethodNotAllowed(fmt.Sprintf("%s is not possible here; this path accepts %s", r.Method, strings.Join(others, ", "))))
		return
	}
	writeProblem(w, huma.Error404NotFound(unknownPath(r.URL.EscapedPath())))
}

func (p *path) matches(parts []string) bool {
	return slices.EqualFunc(p.parts, parts, func(known, part string) bool { return known == part || strings.HasPrefix(known, "{") })
}

// setValues gives the request the parts that stand for names.
func (p *path) setValues(r *http.Request, parts []string) error {
	for i, known := range p.parts {
		name, isName := strings.CutPrefix(known, "{")
		if !isName {
			continue
		}
		value, err := url.PathUnescape(parts[i])
		if err != nil || !utf8.ValidString(value) {
			return fmt.Errorf("%q in the path is not UTF-8 text in percent-encoding", parts[i])
		}
		r.SetPathValue(strings.TrimSuffix(name, "}"), value)
	}
	return nil
}
