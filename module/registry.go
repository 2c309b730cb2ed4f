package module

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A Registry is a schema registry: the document statefun-kafka.v1/registry.
type Registry struct {
	// ID is what ingresses and egresses name it by, DefaultRegistry if the document gives none.
	ID string
	// URLs are asked in turn. They may say who logs in: show ShownURLs.
	URLs []string
	// Properties have the names of Confluent's clients.
	Properties []Property
	// UnionNames says which values of Avro's unions have the name of their branch: "always", "never", or empty for those that need it.
	UnionNames string
	// Development says that the registry of "statefun-kafka dev" has replaced it. No module file can set it.
	Development bool
	Position
}

// DefaultRegistry is the id of a registry without one.
const DefaultRegistry = "main"

// What becomes of tombstones, which are records without a value.
const (
	TombstonesInvalid = "invalid" // they are invalid records
	TombstonesSkip    = "skip"    // they are ignored
	TombstonesNull    = "null"    // the function gets the JSON null
)

// InvalidRefuse is for egresses: an answer with a record that does not fit its schema is refused as a whole.
const InvalidRefuse = "refuse"

// TopicPlaceholder stands for the topic of a record in the subjects of an egress.
const TopicPlaceholder = "{topic}"

// The subjects under which Confluent's clients register schemas.
const (
	defaultKeySubject   = TopicPlaceholder + "-key"
	defaultValueSubject = TopicPlaceholder + "-value"
)

// A Subject says under which subject of a registry the schema of an egress record is.
type Subject string

// Of is the subject for the records of a topic.
func (s Subject) Of(topic string) string {
	return strings.ReplaceAll(string(s), TopicPlaceholder, topic)
}

// schemaRegistry reads statefun-kafka.v1/registry.
func (r *reader) schemaRegistry(o *object) {
	o.require("url")
	s := Registry{ID: o.checked("id", DefaultRegistry, checkRegistryID), Position: o.at}
	s.URLs = read(o, "url", nil, parseRegistryURLs)
	s.Properties = o.properties()
	r.noteDeployed(partRegistry+s.ID, o)
	if names := o.oneOf("unionNames", "needed", []string{"needed", "always", "never"}); names != "needed" {
		s.UnionNames = names
	}
	o.misplaced("address", "write url: https://…")
	o.misplaced("schema.registry.url", "write url: https://…")
	if _, given := o.lookup("id"); given {
		s.Position = o.where("id")
	}
	for _, other := range r.module.Registries {
		if other.ID == s.ID {
			r.report(s.Position, fmt.Sprintf("registry %s is declared twice, first at %s", s.ID, other.where()), "give it an id of its own"+r.orOverride())
			return
		}
	}
	r.module.Registries = append(r.module.Registries, s)
}

func checkRegistryID(id string) error {
	if !topicLetters.MatchString(id) || len(id) > longestID {
		return fmt.Errorf("%q is not the id of a registry: use 1 to %d letters, digits, dots, underscores and dashes", id, longestID)
	}
	return nil
}

// parseRegistryURLs reads the URLs of one registry, which all answer alike.
func parseRegistryURLs(text string) (urls []string, err error) {
	for one := range strings.SplitSeq(text, ",") {
		one = strings.TrimSpace(one)
		if one == "" {
			continue
		}
		u, err := splitURL(one)
		switch {
		case errors.Is(err, errNoScheme) || err == nil && u.Scheme == "":
			return nil, errors.New("a URL has no scheme: begin it with https:// or http://")
		case err != nil && strings.Contains(text, "@"), err == nil && strings.Contains(u.EscapedPath(), "@"): // a password may count as port or path
			return nil, errors.New("a URL with credentials cannot be read: in a password, write %2F for a slash, %2C for a comma and so on, " +
				"or give it in the property basic.auth.user.info")
		case err != nil:
			return nil, err
		case u.Scheme != "http" && u.Scheme != "https":
			return nil, fmt.Errorf("a URL has scheme %q: use https or http", u.Scheme)
		case u.Hostname() == "":
			return nil, errors.New("a URL has no host")
		case strings.ContainsAny(one, "?#"):
			return nil, errors.New("a URL has a query or a fragment: requests lie below the URL")
		}
		urls = append(urls, strings.TrimRight(one, "/"))
	}
	if len(urls) == 0 {
		return nil, errors.New("names no URL: write https://host")
	}
	return urls, nil
}

// ShownURLs are the URLs for people and logs, without who logs in.
func (s *Registry) ShownURLs() string {
	shown := make([]string, len(s.URLs))
	for i, u := range s.URLs {
		shown[i] = shownURL(u, nil)
	}
	return strings.Join(shown, ",")
}

// Registry is the registry with an id, nil if there is none.
func (m *Module) Registry(id string) *Registry {
	for i := range m.Registries {
		if m.Registries[i].ID == id {
			return &m.Registries[i]
		}
	}
	return nil
}

// UsesRegistry reports whether the keys or values of a topic were written with a schema registry.
func (f Format) UsesRegistry() bool { return f.Key == KeyRegistry || f.Value == ValueRegistry }

// registries finds the registry of each ingress topic and egress that needs one.
func (r *reader) registries() {
	for i := range r.module.Ingresses {
		in := &r.module.Ingresses[i]
		for j := range in.Topics {
			t := &in.Topics[j]
			t.Format = t.Format.withDefaultKey()
			r.useRegistry(&t.Registry, t.Format, t.Position, "topic "+t.Topic)
			r.checkTombstones(t)
			r.checkRecordParts(in, t)
		}
	}
	for i := range r.module.Egresses {
		e := &r.module.Egresses[i]
		r.useRegistry(&e.Registry, e.Format, e.Position, "egress "+e.ID.String())
	}
}

// useRegistry settles which registry a part of the module uses.
func (r *reader) useRegistry(id *string, f Format, at Position, part string) {
	var known []string
	for _, s := range r.module.Registries {
		known = append(known, s.ID)
	}
	switch {
	case !f.UsesRegistry():
		if *id != "" {
			r.warn(at, part+`: "registry" has no effect: neither its keys nor its values have the format registry`, "write valueFormat: registry")
		}
		*id = ""
	case len(known) == 0 && r.lostRegistries: // what is wrong with it is noted
	case len(known) == 0:
		r.report(at, part+": the format registry needs a schema registry, and the module has none",
			"add a document of kind "+kindRegistry+" with its url")
	case *id == "" && len(known) == 1:
		*id = known[0]
	case *id == "":
		r.report(at, part+": the module has several schema registries: which of them is it?", "write registry: "+choice(known))
	case !slices.Contains(known, *id) && !r.lostRegistries:
		r.report(at, fmt.Sprintf("%s: registry %q is not in the module, which has %s", part, *id, choice(known)), didYouMean(*id, known))
	}
}

// checkTombstones refuses a null for a type that has none.
func (r *reader) checkTombstones(t *IngressTopic) {
	if t.Tombstones != TombstonesNull {
		return
	}
	const write = "write tombstones: skip"
	types := t.ValueTypes()
	notNullable := slices.IndexFunc(types, func(name string) bool { return protocol.IsSimpleType(name) || strings.HasPrefix(name, ProtobufTypes) })
	switch {
	case !slices.Contains([]ValueFormat{ValueJSON, ValueConnectJSON, ValueDebezium, ValueRegistry}, t.Format.Value):
		r.report(t.Position, fmt.Sprintf("topic %s: tombstones: null gives the function JSON, and its values are not read as JSON", t.Topic),
			write+", or give valueFormat json, connect-json, debezium or registry")
	case notNullable >= 0:
		r.report(t.Position, fmt.Sprintf("topic %s: tombstones: null gives the function JSON, and %s has no null", t.Topic, types[notNullable]), write)
	case t.ManyTypes():
		r.report(t.Position, fmt.Sprintf("topic %s: tombstones: null does not go with valueType %s, because a tombstone does not say what it is of",
			t.Topic, t.ValueType), write)
	}
}

// ProtobufTypes begins the value types under which functions get the Protobuf messages of a registry's topic as they are.
const ProtobufTypes = "type.googleapis.com/"

// ManyTypes reports whether each record says itself which type it is: the last part of ValueType is a star.
func (t *IngressTopic) ManyTypes() bool {
	return t.Format.Value == ValueRegistry && strings.HasSuffix(t.ValueType, "/*")
}

// confluentClass finds the classes of serializers and converters that write with a registry.
var confluentClass = regexp.MustCompile(`^io\.(confluent|apicurio)\..*(avro|protobuf|jsonschema)[a-z]*$`)

type printedRegistry struct {
	ID         printed              `json:"id"`
	URL        printed              `json:"url"`
	Properties []map[string]printed `json:"properties,omitempty"`
	UnionNames string               `json:"unionNames,omitempty"`
}

func (s *Registry) print() Document {
	return Document{Kind: kindRegistry, Spec: printedRegistry{
		ID: printed(s.ID), URL: printed(s.ShownURLs()), Properties: printProperties(s.Properties), UnionNames: s.UnionNames,
	}}
}
