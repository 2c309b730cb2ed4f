// Package moduleschema describes the keys of module files, as a JSON Schema for editors.
//
// Each key is described once, in a row of the files keys_*.go. The tables of keys in
// docs/reference/module.md are made from the same rows, by go test ./internal/moduleschema -write.
//
// The parser in package module stays the judge of a module, and does not use the schema. Its tests
// check that both know the same keys and words, and that the schema passes what the parser accepts.
package moduleschema

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// An object is a part of the schema.
type object = map[string]any

// A row describes one key, or several that mean the same.
type row struct {
	paths     string // from the spec, separated by spaces; topics[].id is in each element of topics
	value     object
	byDefault string // required, a value in backticks, or an explanation
	meaning   string // in Markdown, with links from the manual's page
}

const required = "required"

// kinds returns the rows of each kind of document.
func kinds() map[string][]row {
	return map[string][]row{
		"io.statefun.endpoints.v1/http":  endpointV1Keys(),
		"io.statefun.endpoints.v2/http":  endpointKeys,
		"io.statefun.kafka.v1/ingress":   slices.Concat(ingressKeys, recordKeys),
		"io.statefun.kafka.v1/egress":    egressKeys,
		"statefun-kafka.v1/application":  slices.Concat(applicationKeys, recordingKeys, limitKeys),
		"statefun-kafka.v1/http-egress":  httpEgressKeys,
		"statefun-kafka.v1/http-ingress": httpIngressKeys,
		"statefun-kafka.v1/login":        loginKeys,
		"statefun-kafka.v1/registry":     registryKeys,
		"statefun-kafka.v1/requires":     requiresKeys,
		"statefun-kafka.v1/schedule":     scheduleKeys,
		"statefun-kafka.v1/timers":       timersKeys,
	}
}

// endpointV1Keys returns the rows of the older endpoint, which has timeouts in place of transport.
func endpointV1Keys() (rows []row) {
	for _, r := range endpointKeys {
		r.paths = strings.ReplaceAll(r.paths, "transport.timeouts.", "timeouts.")
		if !strings.HasPrefix(r.paths, "transport.") {
			rows = append(rows, r)
		}
	}
	return rows
}

// Schema returns the schema of one YAML document of a module file, ready to be encoded as JSON.
// It uses draft 7, which editors know best.
func Schema() map[string]any {
	return object{
		"$schema": "http://json-schema.org/draft-07/schema#",
		"title":   "A document of a statefun-kafka module",
		"type":    []string{"object", "null"},
		"if":      object{"required": []string{"version"}},
		"then": object{ // the format of StateFun 2.x and 3.0
			"required":   []string{"module"},
			"properties": object{"version": oneOf("1.0", "2.0", "3.0"), "module": object{"type": "object"}},
		},
		"else": component(),
	}
}

// component returns the schema of a document with a kind.
func component() object {
	rows := kinds()
	names := slices.Sorted(maps.Keys(rows))
	var cases []object
	for _, name := range names {
		keys := treeOf(rows[name])
		cases = append(cases, object{
			"if":   object{"required": []string{"kind"}, "properties": object{"kind": object{"const": name}}},
			"then": object{"properties": object{"spec": keys.schema(true), "override": keys.schema(false)}},
		})
	}
	return object{
		"required":             []string{"kind"},
		"oneOf":                []object{{"required": []string{"spec"}}, {"required": []string{"override"}}},
		"additionalProperties": false,
		"properties": object{
			"kind":     anyOf(object{"enum": names}, placeholder),
			"spec":     object{"type": "object", "description": "declares a part of the module"},
			"override": object{"type": "object", "description": "changes single keys of another document of this kind"},
		},
		"allOf": cases,
	}
}

// A node is a key with the keys below it. Its row is empty if the key only groups others.
type node struct {
	row
	children map[string]*node
	isList   bool // the children are in each element of a list
}

func treeOf(rows []row) *node {
	root := &node{children: map[string]*node{}}
	for _, r := range rows {
		for path := range strings.FieldsSeq(r.paths) {
			root.descend(path).row = r
		}
	}
	return root
}

// descend returns the node at a path, and creates the missing nodes on the way.
func (n *node) descend(path string) *node {
	at := n
	for part := range strings.SplitSeq(path, ".") {
		name, isList := strings.CutSuffix(part, "[]")
		if at.children[name] == nil {
			at.children[name] = &node{children: map[string]*node{}}
		}
		at = at.children[name]
		at.isList = at.isList || isList
	}
	return at
}

// schema returns the schema of the node's value. An override may leave out required keys.
func (n *node) schema(isSpec bool) object {
	if len(n.children) == 0 {
		return n.annotate(maps.Clone(n.value))
	}
	properties, needed := object{}, []string{}
	for _, name := range slices.Sorted(maps.Keys(n.children)) {
		child := n.children[name].schema(isSpec)
		if isSpec && n.children[name].byDefault == required {
			needed = append(needed, name)
			child["not"] = object{"type": "null"}
		}
		properties[name] = child
	}
	s := object{"type": []string{"object", "null"}, "properties": properties, "required": needed, "additionalProperties": false}
	if n.isList {
		s = listOf(s)
	}
	if n.value != nil {
		s = anyOf(n.value, s)
	}
	return n.annotate(s)
}

var (
	markdownLink = regexp.MustCompile(`\[([^\[\]]+)\]\([^)]+\)`)
	literalValue = regexp.MustCompile("^`([^`<]+)`$") // <id> in a value stands for something else
)

// annotate adds what an editor shows. Links become plain text, because the manual has no fixed URL.
func (r row) annotate(s object) object {
	if r.meaning == "" {
		return s
	}
	note := r.byDefault
	if !strings.HasPrefix(note, required) {
		note = "default: " + note
	}
	description := markdownLink.ReplaceAllString(r.meaning+" ("+note+")", "$1")
	s["description"], s["markdownDescription"] = description, description
	if match := literalValue.FindStringSubmatch(r.byDefault); match != nil {
		s["default"] = match[1]
		if json.Valid([]byte(match[1])) { // a number, true or false
			s["default"] = json.RawMessage(match[1])
		}
	}
	return s
}
