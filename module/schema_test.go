package module

import (
	"bytes"
	"encoding/json"
	"os"
	"sync"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/statefun-kafka/statefun-kafka/internal/moduleschema"
	"github.com/statefun-kafka/statefun-kafka/internal/yamlfile"
)

var compileSchema = sync.OnceValues(func() (*jsonschema.Schema, error) {
	document, err := throughJSON(moduleschema.Schema())
	if err != nil {
		return nil, err
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("urn:module", document); err != nil {
		return nil, err
	}
	return compiler.Compile("urn:module")
})

func throughJSON(value any) (any, error) {
	text, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	return jsonschema.UnmarshalJSON(bytes.NewReader(text))
}

// schemaError says why the schema refuses a document of a file, or is nil.
func schemaError(t *testing.T, text string) error {
	t.Helper()
	schema, err := compileSchema()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range yamlfile.Split(yamlfile.Normalize([]byte(text))) {
		var value any
		if err := yaml.Unmarshal(d.Text, &value); err != nil {
			return err
		}
		document, err := throughJSON(value)
		if err != nil {
			return err
		}
		if err := schema.Validate(document); err != nil {
			return err
		}
	}
	return nil
}

// checkFilesBySchema is called for each module that a test has loaded. Unknown keys are left out,
// because editors should mark them.
func checkFilesBySchema(t *testing.T, paths []string, opt Options) {
	t.Helper()
	opt.Strict, opt.Check = true, nil
	if _, err := Load(paths, opt); err != nil {
		return
	}
	for _, path := range Files(paths, opt) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := schemaError(t, string(text)); err != nil {
			t.Errorf("the schema refuses a valid module: %v\n%.2000s", err, text)
		}
	}
}

func TestTheSchemaFindsMistakes(t *testing.T) {
	const endpoint = "kind: io.statefun.endpoints.v2/http\nspec:\n  functions: a/*\n  urlPathTemplate: http://h\n  "
	const ingress = "kind: io.statefun.kafka.v1/ingress\n"
	for _, c := range []struct{ start, right, wrong string }{
		{endpoint, "maxAttempts: 3", "maxAtempts: 3"},
		{endpoint, "maxAttempts: ${ATTEMPTS}", "maxAttempts: many"},
		{endpoint, "maxAttempts: null", "maxAttempts: -1"},
		{endpoint, "onFailure: ${POLICY:-skip}", "onFailure: deadletter"},
		{endpoint, "transport: {call: 2 Min}", "transport: {call: 2 weeks}"},
		{endpoint, "canary: {urlPathTemplate: u, share: 5%}", "canary: {urlPathTemplate: u}"},
		{ingress, "override: {id: a/b}", "spec: {id: a/b}"},
		{ingress, "override: {id: null}\n---\n", "spec: {id: null, topics: []}"},
		{ingress, "override: {}", "overide: {}"},
		{ingress, "override: {valueFormat: json}", "override: {valueFormat: avro}"},
		{ingress, "override: {topics: [{targets: [a/b]}]}", "override: {topics: [{targets: a/b}]}"},
		{ingress, "override: {topics: [{targets: []}]}", "override: {topics: [{targets: [b]}]}"},
		{"spec: {}\n", "kind: statefun-kafka.v1/application", "kind: statefun-kafka.v1/app"},
	} {
		if err := schemaError(t, c.start+c.right); err != nil {
			t.Errorf("%s is refused: %v", c.right, err)
		}
		if schemaError(t, c.start+c.wrong) == nil {
			t.Errorf("%s passes", c.wrong)
		}
	}
}

func TestTheSchemaHasEachKindAndUnit(t *testing.T) {
	var texts []string
	for kind := range kinds {
		texts = append(texts, "{kind: "+kind+", override: {}}")
	}
	for unit := range durationUnits {
		texts = append(texts, "{kind: "+kindHTTPIngress+", override: {wait: 1"+unit+"}}")
	}
	for unit := range memoryUnits {
		texts = append(texts, "{kind: "+kindHTTPIngress+", override: {maxBody: 1"+unit+"}}")
	}
	for _, text := range texts {
		if err := schemaError(t, text); err != nil {
			t.Errorf("%s is refused: %v", text, err)
		}
	}
}
