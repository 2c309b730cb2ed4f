package previous

import (
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

const (
	endpoint    = "kind: io.statefun.endpoints.v2/http\nspec:\n  urlPathTemplate: http://functions:8000/\n  functions: "
	httpIngress = "kind: statefun-kafka.v1/http-ingress\nspec:\n  listen: 127.0.0.1:8080\n  functions:\n  - valueType: shop/v\n    function: "
	httpEgress  = "kind: statefun-kafka.v1/http-egress\nspec:\n  url: https://bank/\n  id: "
	bareIngress = "kind: io.statefun.kafka.v1/ingress\nspec:\n  id: shop/orders\n  address: kafka:9092\n  consumerGroupId: shop\n"
	someTopics  = "  topics: [{topic: orders, valueType: shop/v, targets: [shop/customer]}]\n"

	// returnMessage is the descriptor set shop.desc, which the module in the format of StateFun 2 names.
	returnMessage = `file { name: "shop.proto" package: "shop" syntax: "proto3"
  message_type { name: "Return" field { name: "customer" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL } } }`
)

// A surrounding is a document that a part of a module relies on. It is added to the parts that match
// needs, unless they match has. In the document, $1 is the group of needs.
type surrounding struct{ needs, has, document string }

var surroundings = []surrounding{
	{``, `urlPathTemplate:|endpoint:`, endpoint + "shop/*"},
	{`function: example/`, `urlPathTemplate:`, endpoint + "example/*"},
	{``, `kafka.v1/ingress\nspec:|ingresses:`, bareIngress + someTopics},
	{`kafka.v1/egress\noverride:`, `kafka.v1/egress\nspec:`, "kind: io.statefun.kafka.v1/egress\nspec: {id: shop/out, address: 'kafka:9092'}"},
	{`http-ingress\noverride:(?s:.*?function: ([\w/]+))`, `http-ingress\nspec:`, httpIngress + "$1"},
	{`http-ingress\noverride:`, `function:`, httpIngress + "shop/customer"},
	{`schedule\noverride:\n  id: (\S+)`, `schedule\nspec:`, "kind: statefun-kafka.v1/schedule\nspec: {id: $1, cron: '0 0 * * *', function: shop/customer, to: all}"},
	{`for: \[(\w+/\w+)`, `http-egress\nspec:`, httpEgress + "$1"},
	{`for: \[\w+/\w+, (\w+/\w+)`, `http-egress\nspec:`, httpEgress + "$1"},
}

var (
	// isModule matches the documents of modules, and neither Helm's values nor a Compose file.
	isModule = regexp.MustCompile(`(?m)^(kind: (io\.statefun|statefun-kafka)|module:)`).MatchString
	// variable matches a placeholder for an environment variable that has no default.
	variable = regexp.MustCompile(`\$\{([A-Z_]+)\}`)
)

// validateModules gives today's command validate the examples' modules, and the blocks that show a
// module or a part of one.
func (c *checkout) validateModules(t *testing.T) {
	found := 0
	for file, text := range textsOf(t, c.folder, ".yaml", "examples") {
		switch {
		case path.Base(file) == "module.yaml":
			succeeds(t, file, command(t, c.folder, c.program, "validate", "--strict", file))
		case isModule(text):
			c.validatePart(t, file, text)
		default:
			continue
		}
		found++
	}
	for _, b := range c.blocks(t, "yaml") {
		if text := asDocument(b.text); isModule(text) {
			c.validatePart(t, b.String(), text)
			found++
		}
	}
	atLeast(t, 50, found, "modules")
}

// asDocument puts a block that shows only the topics or the properties of an ingress into one.
func asDocument(text string) string {
	indented := "  " + strings.ReplaceAll(text, "\n", "\n  ")
	switch {
	case strings.HasPrefix(text, "topics:"):
		return bareIngress + indented
	case strings.HasPrefix(text, "  properties:"):
		return bareIngress + someTopics + text
	case strings.HasPrefix(text, "- sasl."):
		return bareIngress + someTopics + "  properties:\n  - security.protocol: SASL_SSL\n" + indented
	}
	return text
}

// validatePart adds the documents, files and environment variables that a part of a module relies on.
func (c *checkout) validatePart(t *testing.T, name, text string) {
	t.Helper()
	folder, rest := t.TempDir(), ""
	for _, s := range surroundings {
		needs := regexp.MustCompile(s.needs)
		if at := needs.FindStringSubmatchIndex(text); at != nil && !regexp.MustCompile(s.has).MatchString(text) {
			rest += "---\n" + string(needs.ExpandString(nil, s.document, text, at)) + "\n"
		}
	}
	var set descriptorpb.FileDescriptorSet
	must(t, prototext.Unmarshal([]byte(returnMessage), &set))
	descriptors, err := proto.Marshal(&set)
	must(t, err)
	for file, content := range map[string]string{
		"module.yaml": strings.ReplaceAll(text, "/run/secrets", folder), "rest.yaml": rest, "shop.desc": string(descriptors),
		"kafka-password": "secret", "kafka-login/password": "secret", "bank-token": "secret", "client": "secret",
	} {
		write(t, filepath.Join(folder, file), content)
	}
	cmd := command(t, folder, c.program, "validate", "--strict", "module.yaml", "rest.yaml")
	cmd.Env = cmd.Environ()
	for _, match := range variable.FindAllStringSubmatch(text, -1) {
		cmd.Env = append(cmd.Env, match[1]+"=value")
	}
	succeeds(t, name, cmd)
}
