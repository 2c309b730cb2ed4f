// Package revision compares two versions of a module, and says which differences a running worker can take.
//
// What a part of a module says is taken from module.Settings, so differences have the names that module files use. No secret is
// in them, but a change of one is.
//
// A worker takes the whole module or nothing of it. If it took a part, nobody could say which module runs, and the next restart would
// bring changes that somebody made weeks ago. Ingresses on other clusters, and topics that several ingresses read, need a restart: they
// need a client of their own, or their positions get other names. So do schema registries, and HTTP egresses and ingresses, but for paused, headers and read.
//
//	revision.go  the list of changes, and how it reads
//	parts.go     application, endpoints and egresses
//	ingress.go   ingresses and their topics
//	http.go      HTTP egresses and HTTP ingresses
//	registry.go  schema registries
//	schedule.go  schedules
//	login.go     log-ins
package revision

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A Change is one difference between two versions of a module.
type Change = control.ModuleChange

// The values of a part that came or went.
const (
	isNew     = control.PartNew
	isRemoved = control.PartRemoved
)

// Compare lists the differences in the order of the module: application, endpoints, ingresses, egresses, and then the other kinds. Both modules have
// been read from files. The application has so many partitions; 0: that is not known.
func Compare(before, after *module.Module, partitions int32) []Change {
	after = Settled(before, after)
	c := &comparison{before: before, after: after, partitions: int(partitions), was: partsOf(before), is: partsOf(after)}
	c.application()
	c.clients()
	c.endpoints()
	others := len(c.changes)
	c.ingresses()
	for i := range c.changes[others:] {
		c.changes[others+i].Ingress = true
	}
	c.egresses()
	c.httpEgresses()
	c.httpIngresses()
	c.registries()
	c.schedules()
	c.logins()
	c.came(timers, c.keys)
	c.keys(requires)
	for i := range c.changes {
		one := &c.changes[i]
		one.Part, one.Before, one.After = after.Hide(before.Hide(one.Part)), before.Hide(one.Before), after.Hide(one.After)
	}
	return c.changes
}

// Settled gives a module the application id of the one before, if it could have that one too and names none.
func Settled(before, after *module.Module) *module.Module {
	if slices.Contains(after.Candidates, before.Application.ID) {
		return after.WithApplicationID(before.Application.ID)
	}
	return after
}

// Refusals are the changes that a running worker cannot take.
func Refusals(changes []Change) []Change {
	return slices.DeleteFunc(slices.Clone(changes), func(c Change) bool { return c.Refused == "" })
}

// comparison collects the differences of two modules.
type comparison struct {
	before, after *module.Module
	partitions    int // that the application has; 0: not known
	was, is       parts
	changes       []Change
}

func (c *comparison) add(one Change) { c.changes = append(c.changes, one) }

// keys notes the keys that differ in a part that both modules have.
func (c *comparison) keys(name string) {
	compare(c.was.settings[name], c.is.settings[name], func(key, before, after string) {
		c.add(Change{Part: name, Key: key, Before: before, After: after})
	})
}

// parts are the settings of a module: of each part, by its name, its keys and their values.
type parts struct {
	names     []string // in the order of the module
	settings  map[string]settings
	endpoints map[string]*module.Endpoint
	ingresses map[string]*module.Ingress
	egresses  map[string]*module.Egress
	readers   map[string][]string // the ingresses that read a topic of the application's cluster

	httpEgresses map[string]*module.HTTPEgress
	registries   map[string]*module.Registry
	logins       map[string]*module.Login
}

// settings are keys with their values as text, as the module file would name them.
type settings map[string]string

// The names of parts begin with what they are.
const (
	application = "application"
	endpoint    = "endpoint "
	ingress     = "ingress "
	egress      = "egress "
	httpEgress  = "HTTP egress "
	httpIngress = "HTTP ingress "
	registry    = "schema registry "
	schedule    = "schedule "
	login       = "log-in for "
	timers      = "timers of "
	requires    = "requires"
)

// partsOf takes a module apart. Settings has the parts in this order. A topic of an ingress is a part of its own, and so is a function of
// an HTTP ingress.
func partsOf(m *module.Module) parts {
	p := parts{
		settings:  map[string]settings{},
		endpoints: map[string]*module.Endpoint{}, ingresses: map[string]*module.Ingress{}, egresses: map[string]*module.Egress{},
		readers: map[string][]string{}, httpEgresses: map[string]*module.HTTPEgress{}, registries: map[string]*module.Registry{},
		logins: map[string]*module.Login{},
	}
	names := []string{application}
	for i := range m.Endpoints {
		name := endpoint + m.Endpoints[i].Functions.String()
		names, p.endpoints[name] = append(names, name), &m.Endpoints[i]
	}
	for i := range m.Ingresses {
		name := ingress + m.Ingresses[i].ID.String()
		names, p.ingresses[name] = append(names, name), &m.Ingresses[i]
		for _, t := range m.Ingresses[i].Topics {
			if m.Ingresses[i].OtherCluster == nil {
				p.readers[t.Topic] = append(p.readers[t.Topic], m.Ingresses[i].ID.String())
			}
		}
	}
	for i := range m.Egresses {
		name := egress + m.Egresses[i].ID.String()
		names, p.egresses[name] = append(names, name), &m.Egresses[i]
	}
	for i := range m.HTTPEgresses {
		name := httpEgress + m.HTTPEgresses[i].ID.String()
		names, p.httpEgresses[name] = append(names, name), &m.HTTPEgresses[i]
	}
	for i := range m.HTTPIngresses {
		names = append(names, httpIngress+m.HTTPIngresses[i].Listen)
	}
	for i := range m.Registries {
		name := registry + m.Registries[i].ID
		names, p.registries[name] = append(names, name), &m.Registries[i]
	}
	for i := range m.Schedules {
		names = append(names, schedule+m.Schedules[i].ID.String())
	}
	for i := range m.Logins {
		name := loginName(&m.Logins[i])
		names, p.logins[name] = append(names, name), &m.Logins[i]
	}
	for _, t := range m.Timers {
		names = append(names, timers+t.Function.String())
	}
	if len(m.Requires) > 0 {
		names = append(names, requires)
	}
	for i, document := range m.Settings() {
		spec := map[string]any{}
		text, err := json.Marshal(document.Spec)
		if err == nil {
			err = json.Unmarshal(text, &spec)
		}
		if err != nil {
			panic(fmt.Sprintf("revision: a document of kind %s is no JSON object: %v", document.Kind, err)) // it is made of text and numbers
		}
		topics, functions := takeList(spec, "topics"), takeList(spec, "functions")
		p.add(names[i], spec)
		p.addParts(names[i]+ofIngress, "topic", topics)
		p.addParts(names[i]+", function ", "function", functions)
	}
	return p
}

// ofIngress stands between the names of an ingress and of its topic.
const ofIngress = ", topic "

// takeList removes a list from a spec.
func takeList(spec map[string]any, key string) []any {
	list, is := spec[key].([]any)
	if is {
		delete(spec, key)
	}
	return list
}

// addParts adds the elements of a list. A key of each has its name.
func (p *parts) addParts(prefix, key string, list []any) {
	for _, one := range list {
		part := one.(map[string]any)
		name := prefix + fmt.Sprint(part[key])
		delete(part, key)
		p.add(name, part)
	}
}

func (p *parts) add(name string, spec any) {
	found := settings{}
	found.collect("", spec)
	p.names, p.settings[name] = append(p.names, name), found
}

// collect notes all values below a key.
func (s settings) collect(key string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for name, one := range v {
			s.collect(strings.TrimPrefix(key+"."+name, "."), one)
		}
	case []any:
		var plain []string
		for _, one := range v {
			if entry, is := one.(map[string]any); is && key == "batches" { // All entries have the same keys.
				name := fmt.Sprint(key, ".", entry["function"])
				delete(entry, "function")
				s.collect(name, entry)
				continue
			}
			if _, is := one.(map[string]any); is { // a name and its value
				s.collect(key, one)
				continue
			}
			plain = append(plain, fmt.Sprint(one))
		}
		if len(plain) > 0 {
			s[key] = strings.Join(plain, ", ")
		}
	case float64:
		s[key] = fmt.Sprintf("%.0f", v)
	case nil:
	default:
		s[key] = fmt.Sprint(v)
	}
}

// compare visits the keys that differ between two parts of one name.
func compare(was, is settings, visit func(key, before, after string)) {
	both := settings{}
	maps.Copy(both, was)
	maps.Copy(both, is)
	for _, key := range slices.Sorted(maps.Keys(both)) {
		if was[key] != is[key] {
			visit(key, was[key], is[key])
		}
	}
}
