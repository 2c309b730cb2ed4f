package module

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const defaultBatchRequests = 1000

// endpointV1 reads io.statefun.endpoints.v1/http, which is always called with okhttp.
func (r *reader) endpointV1(o *object) {
	t := okHTTP()
	t.okHTTPTimeouts(o)
	r.endpoint(o, t)
}

// endpointV2 reads io.statefun.endpoints.v2/http, whose transport is chosen.
func (r *reader) endpointV2(o *object) { r.endpoint(o, r.transport(o)) }

func (r *reader) endpoint(o *object, t Transport) {
	o.require("functions", "urlPathTemplate")
	e := Endpoint{Position: o.at, Transport: t}
	e.Functions = read(o, "functions", Pattern{}, ParsePattern)
	e.URLPathTemplate = o.text("urlPathTemplate", "")
	e.Wiring = r.wiring(o)
	r.canary(o, &e)
	r.addEndpoint(o, e, "functions", "urlPathTemplate")
}

// addEndpoint reads the keys that endpoints of all formats have. The keys of their functions and of their URL differ, so they
// are given.
func (r *reader) addEndpoint(o *object, e Endpoint, functionsKey, urlKey string) {
	e.MaxNumBatchRequests = int(o.number("maxNumBatchRequests", defaultBatchRequests))
	e.MaxAttempts = int(o.number("maxAttempts", 0))
	e.OnFailure = o.oneOf("onFailure", FailureRetry, failurePolicies)
	if e.URLPathTemplate != "" {
		e.inPath = r.fillings.outsidePath(o.where(urlKey), e.URLPathTemplate)
		r.checkURL(o, &e, urlKey)
	}
	if e.Functions == (Pattern{}) {
		return // its problem is noted; without a pattern it would only cause others
	}
	e.Position = o.where(functionsKey)
	r.declareEndpoint(e)
}

// programEndpoint takes in functions that a program declares, in its own process or behind HTTP.
func (r *reader) programEndpoint(e Endpoint) {
	if _, err := ParsePattern(e.Functions.String()); err != nil {
		r.blame(e.Position, "functions", err)
		return
	}
	part := "functions " + e.Functions.String()
	blame := func(key string, err error) { r.blame(e.Position, part+": "+key, err) }
	blame("maxNumBatchRequests", CheckNumber("maxNumBatchRequests", int64(e.MaxNumBatchRequests)))
	blame("maxAttempts", CheckNumber("maxAttempts", int64(e.MaxAttempts)))
	blame("onFailure", checkWord(e.OnFailure, failurePolicies))
	switch e.Transport.Kind {
	case TransportInProcess:
		blame("call", checkTime(e.Transport.Call))
		if e.URLPathTemplate != "" {
			r.report(e.Position, fmt.Sprintf("%s: are called in this program and have the URL %s", part, e.Shown()), "remove one of the two")
		}
	case TransportOkHTTP, TransportAsync:
		r.blame(e.Position, part, e.Transport.Check())
		r.programURL(e)
	default:
		blame("transport", checkWord(e.Transport.Kind, []string{TransportOkHTTP, TransportAsync, TransportInProcess}))
	}
	for i, s := range e.States {
		if s.Name == "" || slices.ContainsFunc(e.States[:i], func(other protocol.StateSpec) bool { return other.Name == s.Name }) {
			r.report(e.Position, fmt.Sprintf("%s: state %q is declared twice or has no name", part, s.Name), "")
		}
	}
	r.declareEndpoint(e)
}

func (r *reader) programURL(e Endpoint) {
	if e.URLPathTemplate == "" {
		r.report(e.Position, fmt.Sprintf("functions %s: have no URL", e.Functions), "give one, such as http://functions:8000/statefun")
		return
	}
	if hint, err := e.checkURL(); err != nil {
		r.report(e.Position, fmt.Sprintf("functions %s: %v", e.Functions, err), hint)
	}
}

// declareEndpoint takes in an endpoint, of a file or of the program.
func (r *reader) declareEndpoint(e Endpoint) {
	if e.Functions.Namespace == protocol.HTTPNamespace {
		const why = "functions %s: the namespace %s is the worker's own, for web clients that wait for an answer"
		r.report(e.Position, fmt.Sprintf(why, e.Functions, protocol.HTTPNamespace), "give the functions another namespace")
		return
	}
	if first, twice := r.declared.endpoints[e.Functions]; twice {
		r.report(e.Position, fmt.Sprintf("functions %s are served twice, first at %s", e.Functions, first.where()), "keep one of the endpoints"+r.orOverride())
		return
	}
	r.declared.endpoints[e.Functions] = e.Position
	r.module.Endpoints = append(r.module.Endpoints, e)
}

// checkURL looks at the template, and blames the key that has it.
func (r *reader) checkURL(o *object, e *Endpoint, key string) {
	if hint, err := e.checkURL(); err != nil {
		o.blame(key, err.Error(), hint)
	}
}

// checkURL tries the template with a name, so that a bad one is found now and not at the first call. The hint may be empty.
func (e *Endpoint) checkURL() (hint string, err error) {
	name := e.Functions.Name
	if e.Functions.Whole() || name == "" {
		name = "name"
	}
	u, err := parseURL(strings.ReplaceAll(e.URLPathTemplate, functionName, name))
	if err != nil {
		return "", err
	}
	if strings.HasSuffix(u.Scheme, "+unix") && e.Transport.Kind == TransportAsync {
		return "set transport.type to " + transportNames[TransportOkHTTP], errors.New("the async transport does not support Unix sockets")
	}
	return "", nil
}
