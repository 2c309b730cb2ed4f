package module

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/httprequest"
)

// httpEgress reads statefun-kafka.v1/http-egress.
func (r *reader) httpEgress(o *object) {
	o.require("id")
	e := HTTPEgress{ID: o.typename("id")}
	r.egressTarget(o, &e)
	e.KeyHeader = o.checked("keyHeader", "Idempotency-Key", CheckHeaderName)
	e.Headers = o.headers("headers", e.KeyHeader)
	e.Concurrent = int(o.number("concurrent", 32))
	e.PerSecond = int(o.number("perSecond", 0))
	e.PerAddress = int(o.number("perAddress", 1))
	e.Timeout = o.timeout("timeout", 30*time.Second)
	e.MaxAttempts = int(read(o, "maxAttempts", 10, both(parseWhole, httpAttempts.check)))
	e.GiveUpAfter = o.timeout("giveUpAfter", time.Hour)
	e.MaxAnswerBytes = o.memory("maxAnswer", 256<<10)
	e.MaxWaiting = int(o.number("maxWaiting", 100_000))
	e.Paused = o.flag("paused", false)
	e.Drain = *read(o, "drain", new(time.Duration), parseDrain)
	o.misplaced("address", "write url: https://…")
	o.misplaced("perInstance", "write perAddress")
	if e.ID == (protocol.TypeName{}) {
		return
	}
	e.Position = o.where("id")
	r.noteDeployed(partHTTPEgress+e.ID.String(), o)
	if r.isNewEgress(e.ID, e.Position) {
		r.module.HTTPEgresses = append(r.module.HTTPEgresses, e)
	}
}

// parseServiceURL reads the URL that requests lie below.
func parseServiceURL(text string) (string, error) {
	u, err := splitURL(text)
	switch {
	case errors.Is(err, errNoScheme) || err == nil && u.Scheme == "":
		return "", errors.New("the URL has no scheme: begin it with https:// or http://")
	case err != nil:
		return "", err
	case u.Scheme != "http" && u.Scheme != "https":
		return "", fmt.Errorf("the URL has scheme %q: use https or http", u.Scheme)
	case u.Hostname() == "":
		return "", errors.New("the URL has no host")
	case u.User != nil:
		return "", errors.New("the URL says who logs in: write that as a header, such as Authorization")
	case strings.Contains(text, "?"):
		return "", errors.New("the URL has a query: requests lie below the URL, and each has a query of its own")
	case strings.Contains(text, "#"):
		return "", errors.New("the URL has a fragment, which no server gets: remove it")
	}
	for segment := range strings.SplitSeq(u.Path, "/") {
		if segment == "." || segment == ".." {
			return "", fmt.Errorf("the URL has the path element %q: write the path that it leads to", segment)
		}
	}
	return text, nil
}

// headers reads a map of headers. One that the worker gives itself cannot be in it.
func (o *object) headers(key, keyHeader string) []HTTPHeader {
	given := o.child(key)
	if given == nil {
		return nil
	}
	var list []HTTPHeader
	for _, name := range given.order {
		if h, ok := given.header(name); ok {
			list = append(list, h)
		}
	}
	slices.SortFunc(list, func(a, b HTTPHeader) int {
		return cmp.Or(strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name)), strings.Compare(a.Name, b.Name))
	})
	for i, h := range list {
		switch {
		case strings.EqualFold(h.Name, keyHeader):
			given.blame(h.Name, "each request has a value of its own there", "remove it, or name another keyHeader")
		case i > 0 && strings.EqualFold(h.Name, list[i-1].Name):
			given.blame(h.Name, fmt.Sprintf("is %s in another case, and names of headers ignore case", list[i-1].Name), "keep one of them")
		}
	}
	return list
}

// header reads one of a map of headers. Its value is never in a problem.
func (o *object) header(name string) (HTTPHeader, bool) {
	f := o.fields[name]
	if f.removes {
		return HTTPHeader{}, false
	}
	if err := CheckHeaderName(name); err != nil {
		o.r.report(f.at, o.aboutKey(name, err.Error()), "")
		return HTTPHeader{}, false
	}
	if f.isNull() {
		f.report("the header has no value", `write one, or "" for an empty one`)
		return HTTPHeader{}, false
	}
	value, ok := f.text()
	if !ok {
		return HTTPHeader{}, false
	}
	h := HTTPHeader{Name: name, Value: strings.TrimSpace(value)}
	h.shown = h.show(strings.TrimSpace(o.r.unfilled), o.r.filled)
	o.r.fillings.add(f.at, o.r.filled) // a long text begins on another line
	if strings.ContainsFunc(h.Value, isControl) {
		f.report("the value has a line feed or another control character, which headers cannot have", "")
	}
	if h.Value == redacted {
		o.r.unknown(f.at, f.named(redacted+" is not the secret itself: validate --print does not show secrets"),
			"write the secret, or ${directory:PATH:FILE} for that of a file")
	}
	return h, true
}

func isControl(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f }

// httpAttempts are of one request.
var httpAttempts = span{1, ranges["maxAttempts"].to}

// CheckHeaderName says whether somebody may give a header of this name to HTTP requests that the worker makes.
func CheckHeaderName(name string) error { return httprequest.CheckHeaderName(name) }

// Shown is the URL for people and logs: with the placeholders of secrets that are in its path. For an egress without a URL, it names the endpoint.
func (e *HTTPEgress) Shown() string {
	if e.Endpoint != nil {
		return "endpoint " + e.Functions.String()
	}
	return shownURL(e.URL, e.inPath)
}

// secretHeaders are words in the names of headers with a secret, besides those of Secret and secretWords.
var secretHeaders = []string{"authorization", "authentication", "cookie", "session", "signature", "jwt"}

// loginSchemes are what may stand before a secret in a header.
var loginSchemes = []string{"", "apikey", "basic", "bearer", "bot", "key", "token"}

// isSecret reports whether the value is one that must never be shown.
func (h HTTPHeader) isSecret() bool {
	if scheme, _, more := strings.Cut(h.Value, " "); more && slices.Contains([]string{"basic", "bearer"}, strings.ToLower(scheme)) {
		return true
	}
	words := strings.FieldsFunc(strings.ToLower(h.Name), func(c rune) bool { return c == '-' || c == '_' || c == '.' })
	return Secret(h.Name) || slices.ContainsFunc(words, func(word string) bool {
		return slices.Contains(secretWords, word) || slices.Contains(secretHeaders, word)
	})
}

// show returns what may be shown of the value, of which there is the text with placeholders and what these gave to it.
func (h HTTPHeader) show(unfilled string, filled []filling) string {
	if !h.isSecret() {
		if slices.ContainsFunc(filled, filling.isSecret) {
			return unfilled
		}
		return h.Value
	}
	plain := unfilled
	for _, one := range filled {
		plain = strings.ReplaceAll(plain, one.placeholder, "")
	}
	if !slices.Contains(loginSchemes, strings.ToLower(strings.TrimSpace(plain))) {
		return redacted
	}
	return unfilled
}

// Shown returns the value, with its placeholders if one is for a secret, or a stand-in if the secret itself stands in the module.
func (h HTTPHeader) Shown() string {
	if h.shown == "" && h.Value != "" { // no file has it
		return h.show(h.Value, nil)
	}
	return h.shown
}

// String returns the header without secrets.
func (h HTTPHeader) String() string { return h.Name + ": " + h.Shown() }

// GoString is String, so that %#v shows no secret either.
func (h HTTPHeader) GoString() string { return fmt.Sprintf("%q", h.String()) }

// MarshalJSON encodes name and value without secrets.
func (h HTTPHeader) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"name": h.Name, "value": h.Shown()})
}
