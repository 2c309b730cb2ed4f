package sf

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/webnames"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A WebRequest is the whole request of a web client, such as a webhook: see [Web]. [Context.Header]
// has its Content-Type, and the headers that Web lists.
type WebRequest struct {
	Method string `json:"method"`
	// Query has the parameters that Web lists, as the client has written them. url.ParseQuery reads them.
	Query string `json:"query"`
	// Body has the exact bytes, which a signature needs.
	Body []byte `json:"body"`
}

// webRequestType leaves the headers in the message. A map of them would give an empty text for a name
// that is not listed, or that has capital letters, and nothing could notice that.
var webRequestType = statefun.JSON[WebRequest](statefun.WebRequestType.Name())

// headersOfRequest returns the headers of a message that is a WebRequest, by their lower-case names.
func (ctx *Context) headersOfRequest() map[string]string {
	t := ctx.turn
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.requestHeaders == nil {
		var request struct{ Headers map[string]string }
		_ = json.Unmarshal(ctx.sdk.Message().Bytes(), &request) // The same JSON has been read for the handler.
		t.requestHeaders = request.Headers
	}
	return t.requestHeaders
}

func (ctx *Context) hasWebRequest() bool {
	caller, _ := ctx.sdk.Caller()
	return isWebClient(caller) && webRequestType.Is(ctx.sdk.Message())
}

// webHeader is [Context.Header] for the message of a web client.
func (ctx *Context) webHeader(name string) (value []byte, found bool) {
	name, implied := strings.ToLower(name), ""
	web := &ctx.turn.function.Web
	value, found = ctx.sdk.Message().Header(name)
	if ctx.hasWebRequest() {
		implied = "content-type"
		if text, has := ctx.headersOfRequest()[name]; has {
			return []byte(text), true
		}
	} else if len(web.Query) > 0 {
		implied = "statefun.http/query"
	}
	if !found && name != implied && !webnames.HeaderPasses(web.Headers, name) {
		_ = ctx.failAtMistake("reads the header " + strconv.Quote(name) + ", which no web client can send: list it in the Headers of sf.Web")
	}
	return value, found
}

// withHeadersOfRequest adds the headers of a WebRequest in the order of their names.
func (ctx *Context) withHeadersOfRequest(headers []Header) []Header {
	all := ctx.headersOfRequest()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		headers = append(headers, Header{Key: name, Value: []byte(all[name])})
	}
	return headers
}
