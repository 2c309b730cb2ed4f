package module

import (
	"strings"
	"time"
)

// defaultCanaryCall is short, because the messages of a call wait that long before the old version gets them.
const defaultCanaryCall = 10 * time.Second

// A Canary is a new version of the functions of an HTTP endpoint, which gets the calls of a share of the ids.
type Canary struct {
	URLPathTemplate string
	Share           Share
	// Call is the time for the one attempt that a call gets there.
	Call   time.Duration
	inPath []filling // of the URL's path, see Endpoint.Shown
}

// CanaryEndpoint says how the canary is called: as the endpoint is, with the same certificates, but at its own URL and with one attempt.
// The endpoint must have a canary.
func (e *Endpoint) CanaryEndpoint() *Endpoint {
	c := *e
	c.URLPathTemplate, c.inPath, c.MaxAttempts, c.Canary = e.Canary.URLPathTemplate, e.Canary.inPath, 1, nil
	c.Wiring = "" // A canary is meant to be other code, and none of its failures is final.
	t := &c.Transport
	t.Call = e.Canary.Call
	t.Connect, t.Read, t.Write = min(t.Connect, t.Call), min(t.Read, t.Call), min(t.Write, t.Call)
	return &c
}

// canary reads the canary of an endpoint whose URL and transport are read.
func (r *reader) canary(spec *object, e *Endpoint) {
	const urlKey = "urlPathTemplate"
	o := spec.child("canary")
	if o == nil {
		return
	}
	o.require(urlKey, "share")
	c := &Canary{URLPathTemplate: o.text(urlKey, ""), Share: read(o, "share", 0, ParseShare), Call: o.timeout("call", defaultCanaryCall)}
	o.done()
	if c.URLPathTemplate == "" {
		return // its problem is noted
	}
	c.inPath = r.fillings.outsidePath(o.where(urlKey), c.URLPathTemplate)
	e.Canary = c
	r.checkURL(o, e.CanaryEndpoint(), urlKey)
	switch {
	case c.URLPathTemplate == e.URLPathTemplate:
		r.warn(o.where(urlKey), o.named("the canary has the URL of its endpoint"), "give the URL of the new version, or remove canary")
	case hasScheme(e.URLPathTemplate, "https") && hasScheme(c.URLPathTemplate, "http"):
		r.warn(o.where(urlKey), o.named("the canary gets messages and states without TLS, while its endpoint uses TLS"), "begin its URL with https://")
	}
}

func hasScheme(url, scheme string) bool { return strings.HasPrefix(strings.ToLower(url), scheme+"://") }

type printedCanary struct {
	URLPathTemplate printed `json:"urlPathTemplate"`
	Share           printed `json:"share"`
	Call            printed `json:"call"`
}

// printCanary is nil for an endpoint without one.
func (e *Endpoint) printCanary() any {
	if e.Canary == nil {
		return nil
	}
	return printedCanary{printed(e.CanaryEndpoint().Shown()), printed(e.Canary.Share.String()), printDuration(e.Canary.Call)}
}
