package monitoring

import (
	"encoding/json"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// dashboard is what is checked of Grafana's format.
type dashboard struct {
	UID, Title string
	Links      []struct{ URL string }
	Templating struct {
		List []struct {
			Name, Type, Definition, Regex string
			Query                         json.RawMessage
		}
	}
	Panels []panel
}

type panel struct {
	Type, Title, Description string
	FieldConfig              struct{ Defaults struct{ Unit string } }
	Targets                  []struct{ Expr, LegendFormat string }
}

func dashboards(t *testing.T) (all []dashboard) {
	t.Helper()
	files, err := filepath.Glob(deploy + "grafana/dashboards/*.json")
	if err != nil || len(files) == 0 {
		t.Fatal("no dashboards: ", err)
	}
	for _, file := range files {
		var d dashboard
		if err := json.Unmarshal([]byte(read(t, file)), &d); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		if d.UID+".json" != filepath.Base(file) {
			t.Errorf("%s has the uid %s: links lead to the name of the file", file, d.UID)
		}
		all = append(all, d)
	}
	return all
}

// chosen are the values of the variables, as Grafana puts them into queries. The ranges hold all of the test, however slow it is.
var chosen = strings.NewReplacer("$__rate_interval", "1h", "$__range", "1h", "$namespace", ".*", "$job", "greeter", "$function", "shop/cart", "$prefix", "shop")

var labelInLegend = regexp.MustCompile(`\{\{(\w+)\}\}`)

// fault says what is wrong with the data of a panel; empty: nothing.
func (p *prometheus) fault(panel panel) string {
	for _, target := range panel.Targets {
		expr := chosen.Replace(target.Expr)
		found, err := p.query(expr)
		if err != nil {
			return fmt.Sprintf("%s: %v", expr, err)
		}
		numbers, labels := 0, map[string]bool{}
		for _, s := range found {
			if s.Value[1] != "NaN" {
				numbers++
			}
			for label := range s.Metric {
				labels[label] = true
			}
		}
		for _, label := range labelInLegend.FindAllStringSubmatch(target.LegendFormat, -1) {
			if len(found) > 0 && !labels[label[1]] {
				return fmt.Sprintf("%s: no series has the label %s of the legend: %v", expr, label[1], found)
			}
		}
		if numbers == 0 || panel.Type == "stat" && len(found) != 1 {
			return fmt.Sprintf("%s: %d series, %d of them with numbers", expr, len(found), numbers)
		}
	}
	return ""
}

func (p *prometheus) checkPanels(all []dashboard) {
	p.t.Helper()
	checked := 0
	for _, d := range all {
		for _, panel := range d.Panels {
			if panel.Type == "row" {
				continue
			}
			checked++
			if panel.Description == "" || panel.FieldConfig.Defaults.Unit == "" || len(panel.Targets) == 0 {
				p.t.Errorf("%s, panel %q lacks a description, a unit or a query", d.Title, panel.Title)
			}
			fault := ""
			if !wait.Eventually(p.t.Context(), func() bool {
				fault = p.fault(panel)
				return fault == ""
			}) {
				p.t.Errorf("%s, panel %q: %s", d.Title, panel.Title, fault)
			}
		}
	}
	if checked < 30 {
		p.t.Errorf("only %d panels were found", checked)
	}
}

var labelValues = regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)

// checkVariables looks whether the variables of a dashboard have values, and those of its queries are there.
func (p *prometheus) checkVariables(d dashboard) {
	p.t.Helper()
	for _, v := range d.Templating.List {
		if v.Type != "query" || v.Name == "namespace" { // which only Kubernetes has
			continue
		}
		parts := labelValues.FindStringSubmatch(v.Definition)
		if parts == nil {
			p.t.Errorf("%s, variable %s: %q is not understood", d.Title, v.Name, v.Definition)
			continue
		}
		var values []string
		if err := p.get("label/"+parts[2]+"/values", url.Values{"match[]": {chosen.Replace(parts[1])}}, &values); err != nil || len(values) == 0 {
			p.t.Errorf("%s, variable %s has no values: %v", d.Title, v.Name, err)
		}
	}
}
