package module

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/yamlfile"
)

// Overrides change the parts of a Go program as they change documents. For that, each part gets a
// document with the keys that the program has stated. If an override names the document, the reader
// of its kind reads both, so keys, defaults and problems are those of files. What no file can say,
// such as a route, is then copied from the part. The documents of the other parts are never read.

// programDocuments are the documents of the Parts, in the same order.
type programDocuments struct {
	application                    *component
	endpoints, ingresses, egresses []*component
}

// unstated stands for the keys that a file must give and a program need not.
const unstated = "(unstated)"

func orUnstated(text string) string { return cmp.Or(text, unstated) }

func stated(text string) string {
	if text == unstated {
		return ""
	}
	return text
}

// offerToOverrides makes the documents of a program, before the files are read.
func offerToOverrides(r *reader, p *Parts) (docs programDocuments) {
	a := cmp.Or(p.Application, &Application{Position: p.At})
	docs.application = programDocument(r, kindApplication, a.Position, a.statedKeys())
	for _, e := range p.Endpoints {
		docs.endpoints = append(docs.endpoints, programDocument(r, kindEndpointV2, e.Position, e.statedKeys()))
	}
	for _, in := range p.Ingresses {
		docs.ingresses = append(docs.ingresses, programDocument(r, kindIngress, in.Position, in.statedKeys(cmp.Or(r.opt.ApplicationID, a.ID))))
	}
	for _, e := range p.Egresses {
		docs.egresses = append(docs.egresses, programDocument(r, kindEgress, e.Position, e.statedKeys()))
	}
	return docs
}

// programDocument returns nil for a part that is too large for a document. An override then finds none.
func programDocument(r *reader, kind string, at Position, spec map[string]any) *component {
	text, _ := json.Marshal(spec) // It has only texts, numbers, lists and maps.
	tree, problem := yamlfile.Document{Text: text}.Parse()
	if problem != nil {
		return nil
	}
	c := &component{kind, node{r: r, source: &source{Tree: tree, program: &at}, path: "spec", at: at, yaml: tree.Resolve(tree.Root)}}
	r.components = append(r.components, c)
	return c
}

// isOverridden reports whether an override names the document, which may be nil.
func (c *component) isOverridden() bool { return c != nil && len(c.spec.overrides) > 0 }

// keysBeyond returns the keys of a printed spec that are neither empty nor as in defaults. A default
// that is written out would end the advice on it, and beat a key of the whole ingress.
func keysBeyond(spec, defaults any) map[string]any {
	return without(asMap(spec), asMap(defaults))
}

func asMap(spec any) (keys map[string]any) {
	text, _ := json.Marshal(spec) // A printed spec is an object of JSON.
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	_ = decoder.Decode(&keys)
	return keys
}

func without(keys, defaults map[string]any) map[string]any {
	maps.DeleteFunc(keys, func(key string, value any) bool {
		if inner, isMap := value.(map[string]any); isMap {
			innerDefaults, _ := defaults[key].(map[string]any)
			return len(without(inner, innerDefaults)) == 0
		}
		return value == "" || reflect.DeepEqual(value, defaults[key])
	})
	return keys
}

func (a Application) statedKeys() map[string]any {
	a.Limits, a.Recording = a.Limits.complete(), a.Recording.complete(func(string, error) {}) // The reader names what is wrong.
	spec := (&Module{Application: a, Brokers: brokerList(a.Brokers)}).printApplication().Spec.(printedApplication)
	spec.BacklogOrder = printed(a.BacklogOrder) // It matters whether the default is stated.
	return keysBeyond(spec, nil)
}

func (e Endpoint) statedKeys() map[string]any {
	defaults, spec := DefaultEndpoint(), e.print().Spec.(printedEndpoint)
	spec.URLPathTemplate = printed(e.URLPathTemplate) // with its password
	if e.Transport.Kind == TransportInProcess {
		spec.Transport = map[string]printed{"call": printDuration(e.Transport.Call)}
	}
	return keysBeyond(spec, defaults.print().Spec)
}

func (e Egress) statedKeys() map[string]any {
	m := &Module{}
	e.Semantic = cmp.Or(e.Semantic, SemanticAtLeastOnce)
	spec := m.printEgress(&e).Spec.(printedEgress)
	spec.Address, spec.Properties = printed(orUnstated(e.Address)), nil
	return keysBeyond(spec, m.printEgress(&Egress{Semantic: SemanticAtLeastOnce}).Spec)
}

// recordHandlingKeys can stand in an ingress, for all its topics.
var recordHandlingKeys = []string{"keyFormat", "valueFormat", "registry", "tombstones", "forwardHeaders", "invalidRecordHandling"}

func (in Ingress) statedKeys(applicationID string) map[string]any {
	keys := keysBeyond(printedIngress{
		ID: printed(in.ID.String()), Address: printed(orUnstated(in.Address)), ConsumerGroupID: printed(orUnstated(in.ConsumerGroupID)),
		AutoOffsetResetPosition: printed(in.AutoOffsetReset), StartupPosition: in.Startup.print(),
	}, printedIngress{StartupPosition: printedStartup{Type: printed(StartLatest)}})
	defaults := DefaultIngressTopic()
	var topics []map[string]any
	for _, t := range in.Topics {
		if t.Own {
			t.Topic, keys["startupPosition"] = cmp.Or(t.Topic, OwnTopic(applicationID, in.ID)), printedStartup{Type: printed(StartEarliest)}
		}
		topics = append(topics, keysBeyond(t.print(), defaults.print()))
	}
	// Package embedded states these keys for a whole ingress, so an override of the ingress must change them.
	for _, key := range recordHandlingKeys {
		differs := func(t map[string]any) bool { return t[key] == nil || !reflect.DeepEqual(t[key], topics[0][key]) }
		if slices.ContainsFunc(topics, differs) {
			continue
		}
		for _, t := range topics {
			keys[key] = t[key]
			delete(t, key)
		}
	}
	keys["topics"] = topics
	return keys
}

// readPart reads the document of a part, and lets complete add to the part that this appends to list.
func readPart[T any](r *reader, c *component, list *[]T, read func(*reader, *object), complete func(*T, *object)) {
	r.spec(c.spec, func(r *reader, o *object) {
		before := len(*list)
		if read(r, o); len(*list) > before {
			complete(&(*list)[before], o)
		}
	})
}

// overriddenEndpoint is programEndpoint for functions that an override changes.
func overriddenEndpoint(c *component, declared Endpoint) {
	r := c.spec.r
	read := (*reader).endpointV2
	if declared.Transport.Kind == TransportInProcess {
		read = endpointInProcess
	}
	readPart(r, c, &r.module.Endpoints, read, func(e *Endpoint, _ *object) {
		e.Generation, e.States = declared.Generation, declared.States
	})
}

// endpointInProcess reads the keys of an endpoint that apply to functions in the program.
func endpointInProcess(r *reader, o *object) {
	const why = "the functions are called in this program"
	e := Endpoint{Functions: read(o, "functions", Pattern{}, ParsePattern), Transport: DefaultTransport(TransportInProcess)}
	for _, key := range []string{"urlPathTemplate", "canary", "wiring"} {
		if o.has(key) {
			o.blame(key, why, "remove the key, or declare them with App.Remote")
		}
	}
	if t := o.child("transport"); t != nil {
		e.Transport.Call = t.duration("call", e.Transport.Call)
		for _, key := range t.order {
			if key != "call" {
				t.noEffect(key, why+", so only call counts")
			}
		}
	}
	r.addEndpoint(o, e, "functions", "urlPathTemplate")
}

// overriddenEgress is programEgress for an egress that an override changes.
func overriddenEgress(c *component, declared Egress) {
	r := c.spec.r
	readPart(r, c, &r.module.Egresses, (*reader).egress, func(e *Egress, o *object) {
		e.Address, e.IntoTopic = stated(e.Address), declared.IntoTopic
		if !o.isOverridden("properties") {
			e.Properties = declared.Properties
		}
	})
}

// overriddenIngress is programIngress for an ingress that an override changes.
func overriddenIngress(c *component, declared Ingress) {
	r := c.spec.r
	readPart(r, c, &r.module.Ingresses, (*reader).ingress, func(in *Ingress, o *object) {
		in.Address, in.ConsumerGroupID = stated(in.Address), stated(in.ConsumerGroupID)
		in.Routed, in.RoutesTo = declared.Routed, declared.RoutesTo
		if !o.isOverridden("properties") {
			in.Properties = declared.Properties
		}
		if len(in.Topics) < len(declared.Topics) {
			return // Its problem is noted.
		}
		for i := range in.Topics { // The topics that an override adds come last.
			t := &in.Topics[i]
			switch {
			case i >= len(declared.Topics) && in.Routed:
				r.report(t.Position, fmt.Sprintf("ingress %s does not read topic %s, and only the program can give its route more topics", in.ID, t.Topic),
					"name one that it reads: "+in.Topics[0].Topic)
			case i >= len(declared.Topics): // It was read like a topic of a file.
			case in.Routed && t.ValueType != declared.Topics[i].ValueType:
				r.report(t.Position, fmt.Sprintf("topic %s: valueType has no effect, because the route of the program makes the messages", t.Topic),
					"remove the key from the override")
			case declared.Topics[i].Own && !readsAsAppended(in, t, declared.Topics[i].Format):
				r.report(t.Position, fmt.Sprintf("ingress %s is filled by the program, so it is read from the start, and as the program wrote it", in.ID),
					"remove startupPosition, keyFormat and valueFormat from the override")
			default:
				t.Topic, t.Own = declared.Topics[i].Topic, declared.Topics[i].Own
				r.programTopic(in, t)
			}
		}
	})
}

// readsAsAppended reports whether a topic that the program fills yields all records, with their keys and values unchanged.
func readsAsAppended(in *Ingress, t *IngressTopic, declared Format) bool {
	return t.Format == declared && in.Startup.Kind == StartEarliest && cmp.Or(t.Startup.Kind, StartEarliest) == StartEarliest
}

// overriddenApplication is programApplication for an application that an override changes.
func overriddenApplication(c *component) {
	r := c.spec.r
	r.readComponent(c)
	if a := &r.module.Application; a.ID != "" && r.opt.ApplicationID != "" && a.ID != r.opt.ApplicationID {
		r.warn(a.Position, fmt.Sprintf("the override's id %s has no effect: the program names the application %s", a.ID, r.opt.ApplicationID),
			"remove the key from the override")
	}
}
