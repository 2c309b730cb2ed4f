// Command chart writes the files that are made from the Helm chart: the table of values in its README, plain manifests,
// and copies of the version, the alerts and the dashboards.
// Its tests check the chart against the types of Kubernetes and the Prometheus operator, and against KEDA's schemas: KEDA's types need all
// of KEDA.
//
// It is a module of its own because of Helm, of which nobody who builds statefun-kafka needs anything. It is Helm 3, because the engine of
// Helm 4 needs 118 more packages.
package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// root is the repository, seen from this folder.
const root = "../.."

const (
	chartFolder = "charts/statefun-kafka"
	manifests   = "deploy/kubernetes/greeter.yaml"
)

func main() {
	if err := write(); err != nil {
		fmt.Fprintln(os.Stderr, "chart:", err)
		os.Exit(1)
	}
}

func write() error {
	files, err := generated()
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		full := filepath.Join(root, name)
		if old, _ := os.ReadFile(full); string(old) == files[name] {
			continue
		}
		if err := os.MkdirAll(filepath.Dir(full), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(full, []byte(files[name]), 0o644); err != nil {
			return err
		}
		fmt.Println("wrote", name)
	}
	return nil
}

// generated are the contents of all files that are made from the chart, by their names in the repository.
func generated() (map[string]string, error) {
	readme, err := os.ReadFile(filepath.Join(root, chartFolder, "README.md"))
	if err != nil {
		return nil, err
	}
	table, err := valuesTable(filepath.Join(root, chartFolder, "values.yaml"))
	if err != nil {
		return nil, err
	}
	greeter, err := greeterManifests()
	if err != nil {
		return nil, fmt.Errorf("make %s: %w", manifests, err)
	}
	text, _, found := strings.Cut(string(readme), "| Value | Default | |\n")
	if !found {
		return nil, fmt.Errorf("%s/README.md has no table of values", chartFolder)
	}
	chart, err := versioned()
	if err != nil {
		return nil, err
	}
	files := map[string]string{chartFolder + "/Chart.yaml": chart, chartFolder + "/README.md": text + table, manifests: greeter}
	return files, copied(files)
}

// versioned is Chart.yaml with the number of python/VERSION.
func versioned() (string, error) {
	file, err := os.ReadFile(filepath.Join(root, "python", "VERSION"))
	if err != nil {
		return "", err
	}
	chart, err := os.ReadFile(filepath.Join(root, chartFolder, "Chart.yaml"))
	return regexp.MustCompile(`(?m)^version:.*$`).ReplaceAllString(string(chart), "version: "+strings.Fields(string(file))[0]), err
}

// copied adds the alerts and dashboards. A chart can only have files of its own folder, and links are lost on the way to some clusters.
func copied(files map[string]string) error {
	sources, err := filepath.Glob(filepath.Join(root, "deploy/grafana/dashboards/*.json"))
	if err != nil {
		return err
	}
	for _, source := range append(sources, filepath.Join(root, "deploy/prometheus/alerts.yaml")) {
		content, err := os.ReadFile(source)
		if err != nil {
			return err
		}
		folder := chartFolder + "/files/"
		if filepath.Ext(source) == ".json" {
			folder += "dashboards/"
		}
		files[folder+filepath.Base(source)] = string(content)
	}
	return nil
}

// helmOnly are lines that mean nothing without Helm.
var helmOnly = regexp.MustCompile(`(?m)^  annotations:\n(?:    helm\.sh/.*\n)+|^ +(?:helm\.sh/chart|app\.kubernetes\.io/managed-by): .*\n`)

// greeterManifests is the example application without Helm.
func greeterManifests() (string, error) {
	module, err := os.ReadFile(filepath.Join(root, "examples/greeter/module.yaml"))
	if err != nil {
		return "", err
	}
	documents, err := render(filepath.Join(root, chartFolder), "greeter", map[string]any{
		"fullnameOverride": "greeter",
		"module":           string(module),
		"env":              map[string]any{"KAFKA_BROKERS": "kafka:9092", "GREETER_URL": "http://greeter-function:8000/statefun"},
		"topics":           map[string]any{"create": true, "egress": []any{"greetings:4"}, "serviceAccountName": "greeter"},
	}, true)
	if err != nil {
		return "", err
	}
	text := `# The example application examples/greeter on Kubernetes, made from charts/statefun-kafka by "make chart".
# Change KAFKA_BROKERS and GREETER_URL to yours, then: kubectl apply -f greeter.yaml
`
	for _, d := range documents {
		if d.template == "topics.yaml" && strings.Contains(d.text, "kind: ConfigMap") {
			continue // needed only where the job runs before the rest is installed
		}
		text += "---\n" + strings.ReplaceAll(helmOnly.ReplaceAllString(d.text, ""), "configMap:\n            name: greeter-topics", "configMap:\n            name: greeter-module")
	}
	return text, nil
}
