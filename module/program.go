package module

import (
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Parts are what a Go program declares, in addition to module files or instead of them. Their positions are those of the
// calls that declare them, so that a problem names a line of the program.
type Parts struct {
	// Application, when not nil, is what an application document would say. A limit that is 0 has its default.
	Application *Application
	Endpoints   []Endpoint
	Ingresses   []Ingress
	Egresses    []Egress
	Sinks       []Sink
	// At is the line that the application as a whole is made on.
	At Position
	// Problems were found by package embedded. LostEndpoints and LostIngresses say that such a part is missing because of one of
	// them, so that it is not reported as missing too.
	Problems                     []Problem
	LostEndpoints, LostIngresses bool
}

// A Sink is an egress that ends in the program's own code.
type Sink struct {
	ID TypeName
	Position
}

// Assemble is Load for a program: files and parts are checked as one module, and overrides in the files change parts too. There
// may be no files. The error is of type Errors and has all problems of both.
func Assemble(files []string, parts Parts, opt Options) (*Module, error) {
	r := newReader(opt)
	docs := offerToOverrides(r, &parts)
	r.readAll(files)
	r.program(parts, docs)
	return r.finish()
}

// program takes in what a program declares. The rules and the defaults are those of files.
func (r *reader) program(p Parts, docs programDocuments) {
	r.problems, r.at = append(r.problems, p.Problems...), p.At
	r.parts = p.Application != nil || len(p.Endpoints)+len(p.Ingresses)+len(p.Egresses)+len(p.Sinks)+len(p.Problems) > 0
	if len(r.loaded) == 0 && !r.parts {
		r.report(Position{}, "the application is empty", "declare a function and an ingress, or name a module.yaml")
	}
	if docs.application.isOverridden() {
		overriddenApplication(docs.application)
	} else if p.Application != nil {
		r.programApplication(*p.Application)
	}
	endpoints, ingresses := r.module.Endpoints, r.module.Ingresses
	takeIn(p.Endpoints, docs.endpoints, r.programEndpoint, overriddenEndpoint)
	takeIn(p.Ingresses, docs.ingresses, r.programIngress, overriddenIngress)
	r.lostEndpoints = r.lostEndpoints || p.LostEndpoints || len(r.module.Endpoints) < len(endpoints)+len(p.Endpoints)
	r.lostIngresses = r.lostIngresses || p.LostIngresses || len(r.module.Ingresses) < len(ingresses)+len(p.Ingresses)
	takeIn(p.Egresses, docs.egresses, r.programEgress, overriddenEgress)
	for _, s := range p.Sinks {
		r.programSink(s)
	}
}

// takeIn gives each part to plain or, if an override names its document, to overridden.
func takeIn[T any](parts []T, docs []*component, plain func(T), overridden func(*component, T)) {
	for i, part := range parts {
		if docs[i].isOverridden() {
			overridden(docs[i], part)
		} else {
			plain(part)
		}
	}
}

// blame notes a problem of a part when something is wrong with it.
func (r *reader) blame(at Position, part string, err error) {
	if err != nil {
		r.report(at, part+": "+err.Error(), "")
	}
}

// named reports whether a part has a name that a file could give it, and notes a problem if not.
func (r *reader) named(at Position, part string, id protocol.TypeName) bool {
	parsed, err := protocol.ParseTypeName(id.String())
	if err == nil && parsed != id {
		err = fmt.Errorf("%q has its / in the wrong place", id)
	}
	r.blame(at, part, err)
	return err == nil
}

func checkAddress(address string) error {
	if address == "" {
		return nil // the application's cluster
	}
	_, err := parseBrokers(address)
	return err
}

// DefaultLimits are the limits of a worker without settings.
func DefaultLimits() Limits { return defaultLimits }

// DefaultTransport is a transport of one of the kinds as it is when a module file gives nothing but its type. In process a
// call has the budget of the async transport.
func DefaultTransport(kind string) Transport {
	switch kind {
	case TransportOkHTTP:
		return okHTTP()
	case TransportAsync:
		return async()
	}
	return Transport{Kind: kind, Call: async().Call}
}

// DefaultEndpoint is an endpoint of which a file gives only the functions and the URL.
func DefaultEndpoint() Endpoint {
	return Endpoint{MaxNumBatchRequests: defaultBatchRequests, OnFailure: FailureRetry, Transport: async()}
}

// DefaultIngressTopic is an ingress topic of which a file gives only the name, the type and the targets.
func DefaultIngressTopic() IngressTopic {
	return IngressTopic{Invalid: defaultInvalid, Tombstones: TombstonesInvalid}
}
