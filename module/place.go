package module

import (
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
)

// children are the keys of the maps that people forget to indent. YAML takes such a map for empty and its keys for ones
// of the map around it.
var children = map[string][]string{
	"deliverySemantic": {"type", "transactionTimeout", "transactionTimeoutMillis"},
	"startupPosition":  {"type", "offsets", "date"},
	"transport":        {"type", "call", "connect", "timeouts", "pool_ttl", "pool_size", "payload_max_bytes"},
	"timeouts":         {"call", "connect", "read", "write"},
	"id":               {"field", "keyField", "header"},
	"typeFrom":         {"field", "header"},
	"canary":           {"share", "call"},
	"recording":        {"functions", "calls", "share", "keep", "size", "rate", "mask"},
	"meta":             {"type", "kind", "id"},
	"endpoint":         {"meta", "spec"},
	"function":         {"meta", "spec"},
	"router":           {"meta", "spec"},
	"ingress":          {"meta", "spec"},
	"egress":           {"meta", "spec"},
	"module":           {"meta", "spec"},
}

// parentOf returns the empty map before a key that the key belongs to, "" when there is none.
func (o *object) parentOf(key string, before []string) string {
	for _, parent := range slices.Backward(before) {
		if slices.Contains(o.known, parent) && o.fields[parent].isNull() && slices.Contains(children[parent], key) {
			return parent
		}
	}
	return ""
}

// rightPlace says where a key belongs that is known in another place; "" when it is unknown everywhere. The keys that were
// asked for tell what the object is.
func (o *object) rightPlace(key string) string {
	is := func(sign string) bool { return slices.Contains(o.known, sign) }
	switch {
	case key == "timeouts" && is("transport"):
		return "write it below transport, as transport.timeouts"
	case key == "spec" && is("module"):
		return "indent it below module"
	case is("deliverySemantic") && slices.Contains([]string{"consumerGroupId", "startupPosition", "autoOffsetResetPosition"}, key):
		return "it belongs to an ingress"
	case is("deliverySemantic") && strings.HasPrefix(key, "transactionTimeout"):
		return "write it below deliverySemantic"
	case is("consumerGroupId") && key == "deliverySemantic":
		return "it belongs to an egress"
	case is("consumerGroupId") && slices.Contains([]string{"typeFrom", "types", "otherTypes", "first", "reaches"}, key):
		return "it belongs to one of the topics"
	case is("tombstones") && (strings.Contains(strings.ToLower(key), "pattern") || strings.Contains(strings.ToLower(key), "regex")):
		return listTopics
	}
	return ""
}

// wrapped tells whether a document is a Kubernetes object, and says where in it the module is.
func (r *reader) wrapped(document *object) bool {
	version, hasVersion := document.fields["apiVersion"]
	kind, hasKind := document.fields["kind"]
	if !hasVersion || !hasKind || version.isNull() {
		return false
	}
	name := keyText(kind.yaml)
	message := fmt.Sprintf("is a Kubernetes object (%s), not a module", name)
	data, hasData := document.fields["data"]
	if name != "ConfigMap" && name != "Secret" || !hasData || !isMap(data.yaml) {
		document.report(message, "give the module.yaml that StateFun's image has")
		return true
	}
	files := data.object().order
	hint := fmt.Sprintf("the module is the text below data, in %s: mount the ConfigMap as a folder, or save that text as a file", choice(files))
	for _, file := range files {
		text, isText := data.object().fields[file].yaml.(*ast.LiteralNode)
		if isText && text.Value != nil && strings.Contains(text.Value.Value, "{{") {
			hint = "it is a template of Helm: render it with helm template, then save the text below data as a file"
		}
	}
	document.report(message, hint)
	return true
}
