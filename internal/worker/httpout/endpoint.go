package httpout

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/login"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A Route is the way of an egress's requests. An egress with a URL keeps its route. One that borrows an endpoint of functions, as the steps
// of workflows do, gets a new route when a reload changes the endpoint. The log-in is part of the route, so no token reaches another URL.
type Route struct {
	login  *login.Slot
	client *client
	canary *client // nil: there is none
}

// NewRoute returns the route to the endpoint of e, which is a version of the service's egress. It connects to nothing.
func (s *Service) NewRoute(e *module.HTTPEgress, slot *login.Slot) (r *Route, err error) {
	r = &Route{login: slot}
	r.client, err = s.endpointClient(*e, e.Endpoint)
	if err == nil && e.Endpoint.Canary != nil {
		r.canary, err = s.endpointClient(*e, e.Endpoint.CanaryEndpoint())
	}
	if err != nil {
		return nil, fmt.Errorf("%s:%d: egress %s: %w", e.File, e.Line, e.ID, err)
	}
	return r, nil
}

// Follow sends all attempts that begin from now on along a new route.
func (s *Service) Follow(r *Route) { s.route.Swap(r).close() }

// endpointClient reaches an endpoint as calls of functions do: with its certificates and its query, also at a Unix socket, and by no proxy.
func (s *Service) endpointClient(e module.HTTPEgress, endpoint *module.Endpoint) (*client, error) {
	if endpoint.Transport.Kind == module.TransportInProcess {
		return inProcessClient(e, s.Steps)
	}
	function := protocol.TypeName(e.Functions)
	if e.Functions.Whole() {
		function = e.ID
	}
	u, err := endpoint.URL(function)
	if err != nil {
		return nil, fmt.Errorf("urlPathTemplate %q: %w", endpoint.Shown(), err)
	}
	transport, err := newTransport(endpoint, e.Concurrent, s.Dial)
	if err != nil {
		return nil, err
	}
	transport.IdleConnTimeout = cmp.Or(endpoint.Transport.PoolTTL, idleTime)
	base := url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path, RawPath: u.RawPath}
	if strings.HasSuffix(u.Scheme, "+unix") {
		file, path, _ := module.SplitSocket(u.Path)
		base = url.URL{Scheme: "http", Host: "localhost", Path: path}
		dial := transport.DialContext
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx, "unix", file) }
	}
	e.URL, e.Endpoint = base.String(), endpoint
	return &client{
		egress: &e, streaming: cmp.Or(s.Streaming, &invoker.Streaming{}), query: strings.ReplaceAll(u.RawQuery, " ", "%20"),
		transport: transport, maxAge: endpoint.Transport.PoolTTL,
	}, nil
}

// inProcessClient hands the attempts of a step to the program that runs the worker. The exchange is the
// one of HTTP without a connection, so drains, stops and metrics are the same in both forms.
func inProcessClient(e module.HTTPEgress, server *steps.Server) (*client, error) {
	if server == nil {
		return nil, fmt.Errorf("functions %s are called in this program, which has no steps", e.Functions)
	}
	e.URL = "http://in-process/"
	return &client{egress: &e, streaming: &invoker.Streaming{}, inProcess: server}, nil
}

// do makes one attempt. With status 421 the endpoint says that it has done nothing, because the request is meant for another version.
func (r *Route) do(ctx context.Context, request *Request, with sending) outcome {
	o := r.client.withoutURL(r.client.do(ctx, request, with))
	if o.status != http.StatusMisdirectedRequest || r.canary == nil {
		return o
	}
	second := r.canary.withoutURL(r.canary.do(ctx, request, with))
	if second.unsent { // A canary that is down must not open the circuit for the requests that the endpoint serves.
		o.why += ", and at the canary: " + second.why
		return o
	}
	return second
}

// withoutURL takes the secrets of an endpoint's URL out of a failure: gateways repeat the URL that they refuse.
func (c *client) withoutURL(o outcome) outcome {
	if e := c.egress.Endpoint; e != nil && o.status/100 != 2 {
		o.why, o.body = e.HideURLSecrets(o.why), []byte(e.HideURLSecrets(string(o.body)))
		o.headers.Del("Location")
	}
	return o
}

// leadsTo reports whether the route has the URL of an endpoint. The route of an egress with a URL of its own leads to nil.
func (r *Route) leadsTo(e *module.Endpoint) bool {
	own := r.client.egress.Endpoint
	return own == e || own != nil && e != nil && own.URLPathTemplate == e.URLPathTemplate
}

func (r *Route) close() {
	r.client.close()
	if r.canary != nil {
		r.canary.close()
	}
}
