package httpin

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/webnames"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// webRequest is what a function gets of a request. As JSON it is a value of protocol.WebRequestType, which every SDK can read. For a message
// of another type, the headers and the query are metadata.
type webRequest struct {
	Method  string            `json:"method"`
	Headers map[string]string `json:"headers"` // by their lower-case names
	Query   string            `json:"query"`
	Body    []byte            `json:"body"`
}

// takesRequests reports whether a function gets whole requests as its messages.
func takesRequests(f *module.HTTPFunction) bool { return f.ValueType == protocol.WebRequestType }

// selectFrom returns the parts of a request, without its body, that the module lets through to a function.
func selectFrom(r *http.Request, f *module.HTTPFunction) (webRequest, error) {
	selected := webRequest{Method: r.Method, Query: selectQuery(r.URL.RawQuery, f)}
	if !utf8.ValidString(selected.Query) || strings.Contains(selected.Query, " ") {
		return selected, errors.New("the query has a space, or bytes that are not UTF-8: percent-encode them")
	}
	if len(f.Headers) == 0 && !takesRequests(f) {
		return selected, nil
	}
	selected.Headers = map[string]string{}
	for name, values := range r.Header {
		if !webnames.HeaderPasses(f.Headers, name) && (name != "Content-Type" || !takesRequests(f)) {
			continue
		}
		value := strings.Join(values, ", ") // as RFC 9110 combines the lines of one header
		if !utf8.ValidString(value) {
			return selected, fmt.Errorf("the header %.100s is no text in UTF-8", name)
		}
		selected.Headers[strings.ToLower(name)] = queryToken.ReplaceAllString(value, "$1")
	}
	return selected, nil
}

// queryToken finds a token in a URL. Proxies repeat the URL of a request in headers such as X-Original-Uri.
var queryToken = regexp.MustCompile(`([?&]access_token=)[^&\s]*`)

// selectQuery returns the parameters that reach a function, in their order and as they were written, because senders sign them so.
func selectQuery(query string, f *module.HTTPFunction) string {
	if len(f.Query) == 0 {
		return ""
	}
	return strings.Join(slices.DeleteFunc(strings.Split(query, "&"), func(parameter string) bool {
		name, _, _ := strings.Cut(parameter, "=")
		if decoded, err := url.QueryUnescape(name); err == nil {
			name = decoded
		}
		return !webnames.ParameterPasses(f.Query, name)
	}), "&")
}

// value is the whole request as the value of a message.
func (r webRequest) value(body []byte) []byte {
	r.Body = body
	if body == nil {
		r.Body = []byte{} // nil would be null in JSON
	}
	value, _ := json.Marshal(r) // strings and bytes never fail
	return value
}

// appendMetadata appends the headers and the query to the metadata of a message.
func (r webRequest) appendMetadata(metadata []protocol.KafkaHeader) []protocol.KafkaHeader {
	if len(r.Headers) > 0 {
		for _, name := range slices.Sorted(maps.Keys(r.Headers)) {
			metadata = append(metadata, protocol.KafkaHeader{Key: name, Value: []byte(r.Headers[name])})
		}
	}
	if r.Query != "" {
		metadata = append(metadata, protocol.KafkaHeader{Key: protocol.QueryKey, Value: []byte(r.Query)})
	}
	return metadata
}

// handshake answers the OPTIONS request by which a sender of CloudEvents asks whether its events are wanted. The module says that they are: the
// sender has a token, or the function is anonymous.
func handshake(origin string) *reply {
	header := http.Header{}
	header.Set("Allow", allowedMethods)
	header.Set("WebHook-Allowed-Origin", origin)
	header.Set("WebHook-Allowed-Rate", "*")
	return &reply{outcome: outcomeAnswered, status: http.StatusOK, header: header}
}
