package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"helm.sh/helm/v3/pkg/chartutil"
	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	strictjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

// object is a rendered document and, if Go has its type, what Kubernetes reads in it.
type object struct {
	document
	kind, name string
	typed      any
}

// types are those that the chart writes. The others are KEDA's, see kedaSchema.
var types = map[string]func() any{
	"v1/ConfigMap":                            func() any { return &core.ConfigMap{} },
	"v1/Secret":                               func() any { return &core.Secret{} },
	"v1/Service":                              func() any { return &core.Service{} },
	"v1/ServiceAccount":                       func() any { return &core.ServiceAccount{} },
	"apps/v1/StatefulSet":                     func() any { return &apps.StatefulSet{} },
	"apps/v1/Deployment":                      func() any { return &apps.Deployment{} },
	"batch/v1/Job":                            func() any { return &batch.Job{} },
	"policy/v1/PodDisruptionBudget":           func() any { return &policy.PodDisruptionBudget{} },
	"networking.k8s.io/v1/NetworkPolicy":      func() any { return &networking.NetworkPolicy{} },
	"monitoring.coreos.com/v1/ServiceMonitor": func() any { return &monitoring.ServiceMonitor{} },
	"monitoring.coreos.com/v1/PrometheusRule": func() any { return &monitoring.PrometheusRule{} },
}

// decode reads a document as the API server does with --validate=strict: unknown and repeated keys are errors.
func decode(t *testing.T, d document) object {
	t.Helper()
	text, err := yaml.YAMLToJSONStrict([]byte(d.text))
	if err != nil {
		t.Fatalf("%s: %v\n%s", d.template, err, d.text)
	}
	var head struct {
		APIVersion, Kind string
		Metadata         struct{ Name string }
	}
	if err := json.Unmarshal(text, &head); err != nil {
		t.Fatalf("%s: %v", d.template, err)
	}
	o := object{document: d, kind: head.Kind, name: head.Metadata.Name}
	if head.APIVersion == "keda.sh/v1alpha1" {
		var content map[string]any
		if err := json.Unmarshal(text, &content); err != nil {
			t.Fatal(err)
		}
		if err := chartutil.ValidateAgainstSingleSchema(content, kedaSchema(t, head.Kind)); err != nil {
			t.Errorf("%s: KEDA refuses it: %v\n%s", d.template, err, d.text)
		}
		return o
	}
	create := types[head.APIVersion+"/"+head.Kind]
	if create == nil {
		t.Fatalf("%s: no type for %s %s", d.template, head.APIVersion, head.Kind)
	}
	o.typed = create()
	wrong, err := strictjson.UnmarshalStrict(text, o.typed)
	if err := errors.Join(append(wrong, err)...); err != nil {
		t.Errorf("%s: Kubernetes refuses it: %v\n%s", d.template, err, d.text)
	}
	return o
}

// keda is the release whose definitions the chart is checked against. Its Go types need all of KEDA, so the schemas of its
// custom resources are read from the module's files. They say more than the types, too.
const keda = "github.com/kedacore/keda/v2@v2.20.2"

func kedaSchema(t *testing.T, kind string) []byte {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", keda).Output()
	var module struct{ Dir, Error string }
	if err := errors.Join(err, json.Unmarshal(out, &module)); err != nil || module.Error != "" {
		t.Fatalf("download %s: %v %s", keda, err, module.Error)
	}
	file := map[string]string{"ScaledObject": "keda.sh_scaledobjects.yaml", "TriggerAuthentication": "keda.sh_triggerauthentications.yaml"}[kind]
	text, err := os.ReadFile(filepath.Join(module.Dir, "config/crd/bases", file))
	if err != nil {
		t.Fatal(err)
	}
	var definition struct {
		Spec struct {
			Versions []struct {
				Name   string
				Schema struct{ OpenAPIV3Schema map[string]any }
			}
		}
	}
	if err := yaml.Unmarshal(text, &definition); err != nil {
		t.Fatal(err)
	}
	for _, v := range definition.Spec.Versions {
		if v.Name == "v1alpha1" {
			schema, err := json.Marshal(closed(v.Schema.OpenAPIV3Schema))
			if err != nil {
				t.Fatal(err)
			}
			return schema
		}
	}
	t.Fatal(fmt.Errorf("%s has no v1alpha1", file))
	return nil
}

// closed makes a schema refuse keys that it does not know, which Kubernetes does beside the schema.
func closed(schema map[string]any) map[string]any {
	for _, inner := range schema {
		switch inner := inner.(type) {
		case map[string]any:
			closed(inner)
		case []any:
			for _, one := range inner {
				if one, ok := one.(map[string]any); ok {
					closed(one)
				}
			}
		}
	}
	if schema["type"] == "object" && schema["properties"] != nil {
		schema["additionalProperties"] = false
	}
	return schema
}
