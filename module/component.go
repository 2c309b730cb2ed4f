package module

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The kinds of component documents.
const (
	kindApplication = ownKinds + "application"
	kindEndpointV1  = "io.statefun.endpoints.v1/http"
	kindEndpointV2  = "io.statefun.endpoints.v2/http"
	kindIngress     = "io.statefun.kafka.v1/ingress"
	kindEgress      = "io.statefun.kafka.v1/egress"
	kindHTTPEgress  = ownKinds + "http-egress"
	kindHTTPIngress = ownKinds + "http-ingress"
	kindRegistry    = ownKinds + "registry"
	kindSchedule    = ownKinds + "schedule"
	kindLogin       = ownKinds + "login"
	kindRequires    = ownKinds + "requires"
	kindTimers      = ownKinds + "timers"

	// ownKinds begins the kinds that StateFun does not have.
	ownKinds = "statefun-kafka.v1/"
)

// kinds says who reads the spec of each kind.
var kinds = map[string]func(*reader, *object){
	kindApplication: (*reader).application,
	kindEndpointV1:  (*reader).endpointV1,
	kindEndpointV2:  (*reader).endpointV2,
	kindIngress:     (*reader).ingress,
	kindEgress:      (*reader).egress,
	kindHTTPEgress:  (*reader).httpEgress,
	kindHTTPIngress: (*reader).httpIngress,
	kindRegistry:    (*reader).schemaRegistry,
	kindSchedule:    (*reader).schedule,
	kindLogin:       (*reader).login,
	kindRequires:    (*reader).requires,
	kindTimers:      readTimers,
}

// A component is a document of a known kind whose spec, or override, is a map.
type component struct {
	kind string
	spec node
}

// component takes one {kind, spec} or {kind, override} document apart. It returns nil for a document with a problem.
func (r *reader) component(root node) *component {
	document := root.object()
	if !isMap(root.yaml) {
		return nil // its problem is noted
	}
	if _, ok := document.fields["version"]; ok {
		r.wrongVersion(document)
		return nil
	}
	if r.wrapped(document) {
		return nil
	}
	body := "spec"
	if _, given := document.fields["override"]; given {
		body, root.source.overrides = "override", true
	}
	document.require("kind", body)
	if document.has("override") && document.has("spec") {
		document.blame("override", "cannot be given with spec", "keep spec to declare a part, or override to change one of another document")
	}
	kind, hasKind := document.lookup("kind")
	spec, hasSpec := document.lookup(body)
	name, ok := "", false
	if hasKind {
		name, ok = kind.text()
	}
	r.ours = strings.HasPrefix(name, ownKinds)
	document.done()
	r.ours = false
	switch {
	case ok && kinds[name] == nil:
		kind.report(unknownKind(name, knownKinds()))
	case ok && hasSpec && !isMap(spec.yaml):
		spec.report("must be a map of keys and values, found "+spec.kind(), "")
	case ok && hasSpec:
		return &component{name, spec}
	}
	return nil
}

// readComponent hands a spec, with its overrides, to the reader of its kind.
func (r *reader) readComponent(c *component) {
	if c.spec.source.overrides {
		return
	}
	r.ours = strings.HasPrefix(c.kind, ownKinds)
	r.spec(c.spec, kinds[c.kind])
	r.ours = false
}

// spec hands a spec to its reader; a spec that is not a map has one problem, not one for each of its keys.
func (r *reader) spec(spec node, read func(*reader, *object)) {
	if !isMap(spec.yaml) {
		spec.report("must be a map of keys and values, found "+spec.kind(), "")
		return
	}
	o := spec.object()
	read(r, o)
	o.done()
}

func knownKinds() []string { return slices.Sorted(maps.Keys(kinds)) }

// insteadOfKinesis is the way out for users of Kinesis.
const insteadOfKinesis = "let Kafka Connect copy the Kinesis streams to Kafka topics and back, and use the Kafka kinds"

// unknownKind says what is wrong with a kind, and the way out.
func unknownKind(name string, known []string) (message, hint string) {
	list := "; known kinds are " + choice(known)
	switch {
	case strings.HasPrefix(name, "io.statefun.kinesis"), strings.HasPrefix(name, "statefun.kinesis.io"):
		return fmt.Sprintf("%q is not supported: only Kafka is", name) + list, insteadOfKinesis
	case strings.HasPrefix(name, "io.statefun.playground"):
		return fmt.Sprintf("%q is not supported: it belongs to StateFun's playground image", name) + list,
			"use the Kafka kinds; statefun-kafka dev brings a broker for them, statefun-kafka send and tail stand for the image's HTTP requests"
	}
	return fmt.Sprintf("%q is not a kind", name) + list, didYouMean(name, known)
}
