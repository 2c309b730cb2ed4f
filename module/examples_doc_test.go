package module_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func manual(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile("../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The examples of the manual name files in secretsFolder, and a descriptor set beside the module.
const (
	secretsFolder = "/run/secrets"
	returnMessage = `file { name: "shop.proto" package: "shop" syntax: "proto3"
  message_type { name: "Return" field { name: "customer" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL } } }`
)

// What makes an example a whole module, if it has no such part itself.
const (
	endpointDocument = "---\nkind: io.statefun.endpoints.v2/http\nspec: {functions: shop/*, urlPathTemplate: \"http://functions:8000/\"}\n"
	ingressDocument  = "---\nkind: io.statefun.kafka.v1/ingress\nspec:\n  id: rest/in\n  address: kafka:9092\n  consumerGroupId: shop\n" +
		"  topics: [{topic: rest, valueType: shop/v, targets: [shop/customer]}]\n"
)

var yamlBlock = regexp.MustCompile("(?s)```yaml\n(.*?)```")

func TestTheExamplesInTheManualLoad(t *testing.T) {
	examples := yamlBlock.FindAllStringSubmatch(manual(t, "reference/module.md")+manual(t, "reference/flink.md"), -1)
	if len(examples) < 10 {
		t.Fatalf("the manual has %d examples", len(examples))
	}
	for i, example := range examples {
		t.Run(strconv.Itoa(i+1), func(t *testing.T) {
			m, err := loadExample(t, example[1])
			if err != nil {
				t.Fatalf("%v, in\n%s", err, example[1])
			}
			for _, w := range append(m.Warnings, kafka.Warnings(m)...) {
				t.Errorf("%v, in\n%s", w, example[1])
			}
		})
	}
}

func loadExample(t *testing.T, text string) (*module.Module, error) {
	folder := t.TempDir()
	set := &descriptorpb.FileDescriptorSet{}
	if err := prototext.Unmarshal([]byte(returnMessage), set); err != nil {
		t.Fatal(err)
	}
	descriptors, err := proto.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	rest := ""
	if !strings.Contains(text, "urlPathTemplate:") {
		rest += endpointDocument
	}
	if !strings.Contains(text, "topics:") {
		rest += ingressDocument
	}
	for name, content := range map[string]string{
		"module.yaml": strings.ReplaceAll(text, secretsFolder, folder), "rest.yaml": rest,
		"shop.desc": string(descriptors), "kafka-password": "secret\n", "bank-token": "secret\n", "client": "secret\n",
	} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return module.Load([]string{filepath.Join(folder, "module.yaml"), filepath.Join(folder, "rest.yaml")}, module.Options{
		Strict: true, Check: kafka.Check, Getenv: func(name string) (string, bool) { return name, true },
	})
}

// Package kafka has its rules for itself, so every text in its code that may be the name of a property is tried.
func TestTheManualHasEveryPropertyThatCounts(t *testing.T) {
	text, counting := manual(t, "reference/module.md"), 0
	for _, name := range dottedWords(t, "../internal/kafka") {
		if !counts(name) {
			continue
		}
		counting++
		if !strings.Contains(text, "`"+name+"`") {
			t.Errorf("docs/reference/module.md lacks the property %s", name)
		}
	}
	if counting < 20 {
		t.Errorf("only %d properties count", counting)
	}
}

// counts reports whether a property does something in an ingress or in an egress. Those of a log-in count only beside it.
func counts(name string) bool {
	properties := []module.Property{{Key: "security.protocol", Value: "SASL_SSL"}, {Key: name, Value: "x"}}
	has := func(m *module.Module) bool {
		return !slices.ContainsFunc(kafka.Warnings(m), func(w module.Problem) bool {
			return strings.HasPrefix(w.Message, fmt.Sprintf("property %s has no effect", name))
		})
	}
	return has(&module.Module{Ingresses: []module.Ingress{{Properties: properties}}}) ||
		has(&module.Module{Egresses: []module.Egress{{Properties: properties}}})
}

var propertyName = regexp.MustCompile(`^[a-z]+(\.[a-z-]+)+$`)

func dottedWords(t *testing.T, folder string) (words []string) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(folder, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if l, is := n.(*ast.BasicLit); is && l.Kind == token.STRING {
				if text, _ := strconv.Unquote(l.Value); propertyName.MatchString(text) {
					words = append(words, text)
				}
			}
			return true
		})
	}
	slices.Sort(words)
	return slices.Compact(words)
}
