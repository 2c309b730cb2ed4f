package httpin

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/webnames"
)

// workersHeaders are the headers of a request that the owner of the address reads itself.
var workersHeaders = []string{"Authorization", "Content-Type", "Idempotency-Key", "Traceparent", "Tracestate", clientHeader, versionHeader}

// outgoing is the request of a client as the owner of the address gets it.
func (e *exchange) outgoing(ctx context.Context, owner control.Member, f *forwarded) (*http.Request, error) {
	base := owner.Admin
	if !strings.Contains(base, "://") {
		base = "http://" + base
	}
	path := "/" + url.PathEscape(e.to.Type.Namespace) + "/" + url.PathEscape(e.to.Type.Name) + "/" + url.PathEscape(e.to.ID)
	function := e.server.functions[e.to.Type]
	method, query := e.http.Method, selectQuery(e.http.URL.RawQuery, function)
	if len(e.states) > 0 {
		method, query = http.MethodGet, readQuery
	} else if e.message == nil {
		method, query = http.MethodGet, "request="+e.number
	}
	out, err := http.NewRequestWithContext(ctx, method, base+Prefix+path, bytes.NewReader(e.body))
	if err != nil {
		return nil, fmt.Errorf("worker %s has an admin address that is none: %w", owner.Name, err)
	}
	out.URL.RawQuery = query
	out.Header.Set("User-Agent", "") // or net/http adds its own, which the function would take for the client's
	for name, values := range e.http.Header {
		if slices.Contains(workersHeaders, name) || strings.EqualFold(name, function.KeyHeader) || webnames.HeaderPasses(function.Headers, name) {
			out.Header[name] = values
		}
	}
	if len(e.states) > 0 {
		for _, name := range conditionHeaders {
			out.Header[name] = e.http.Header[name]
		}
	}
	out.Header.Set(forwardedHeader, f.header())
	out.Header.Set("Accept-Encoding", "identity") // else net/http would unpack what the function has packed
	out.GetBody = nil                             // or net/http repeats it by itself because of its key, and then tells of the last attempt only
	return out, nil
}
