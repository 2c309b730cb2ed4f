package httpin

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// preflightSeconds is how long a browser may remember a preflight, and so how long an origin that was removed can still send.
const preflightSeconds = "600"

// allowsPage reports whether a request comes from a web page whose origin the module names.
func (s *server) allowsPage(r *http.Request) bool {
	return slices.Contains(s.Origins, r.Header.Get("Origin"))
}

// isPreflight reports whether a browser asks if a page of another origin may send a request.
func isPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Origin") != "" && r.Header.Get("Access-Control-Request-Method") != ""
}

// preflight answers alike for all paths. A preflight has no token, so it must not tell which functions exist. It allows every header, because
// the module decides which of them reach a function.
func (s *server) preflight(r *http.Request) *reply {
	if !s.allowsPage(r) {
		return otherOrigin(r)
	}
	return &reply{outcome: outcomePreflight, status: http.StatusNoContent, header: http.Header{
		"Access-Control-Allow-Methods": {allowedMethods},
		"Access-Control-Allow-Headers": r.Header["Access-Control-Request-Headers"],
		"Access-Control-Max-Age":       {preflightSeconds},
	}}
}

// otherOrigin is the answer to a page whose origin the module does not name.
func otherOrigin(r *http.Request) *reply {
	return fault(outcomeRefused, http.StatusForbidden, fmt.Sprintf(
		"web pages of other sites cannot send requests here, unless the HTTP ingress names them under origins: this page has the origin %.200q", r.Header.Get("Origin")))
}

// showToPage lets the page of an allowed origin read a reply, with all its headers. Only the worker that has the client's connection calls it,
// so the owner's version and module do not matter.
func (s *server) showToPage(r *http.Request, reply *reply) {
	if len(s.Origins) == 0 {
		return
	}
	if reply.header == nil {
		reply.header = http.Header{}
	}
	h := reply.header
	if reply.outcome != outcomePreflight { // a function may pass on the headers of a service that allows other origins
		maps.DeleteFunc(h, func(name string, _ []string) bool { return strings.HasPrefix(name, "Access-Control-") })
	}
	h.Add("Vary", "Origin")
	if s.allowsPage(r) {
		h.Set("Access-Control-Expose-Headers", strings.Join(slices.Sorted(maps.Keys(h)), ", "))
		h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	}
}

// isCrossOrigin reports whether a browser sends a request for a page of another site. Every method counts, because a GET can be a message too.
func isCrossOrigin(r *http.Request) bool {
	return new(http.CrossOriginProtection).Check(&http.Request{Method: http.MethodPost, URL: r.URL, Host: r.Host, Header: r.Header}) != nil
}
