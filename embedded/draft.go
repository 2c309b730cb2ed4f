package embedded

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// draft is what a program has declared so far, and what is wrong with it.
type draft struct {
	problems
	warnings  problems
	parts     module.Parts
	functions []statefun.Function
	steps     map[string]map[string]any // the keys of each step's egress, by its id
	sources   []*source
	declared  map[protocol.TypeName]*source // those of the sources that have become parts
	routes    map[protocol.TypeName]ingress.Route
	sinks     map[protocol.TypeName]outbox.Target
}

func newDraft() *draft {
	return &draft{
		declared: map[protocol.TypeName]*source{}, routes: map[protocol.TypeName]ingress.Route{}, sinks: map[protocol.TypeName]outbox.Target{},
		steps: map[string]map[string]any{},
	}
}

// module makes one module of what the program and its files declare. All problems are reported together.
func (d *draft) module(a *App) (*module.Module, error) {
	o := &a.options
	reads, writes := d.properties(a)
	for _, s := range d.sources {
		d.ingress(s, reads)
	}
	for i := range d.parts.Egresses {
		d.parts.Egresses[i].Properties = writes
	}
	d.parts.Application, d.parts.At, d.parts.Problems = o.application(a.at), a.at, d.problems
	brokers := o.Brokers
	if o.DevBroker {
		brokers = []string{cmp.Or(slices.Concat(o.Brokers, []string{freePort})...)}
	}
	m, err := module.Assemble(o.Modules, d.parts, module.Options{
		Getenv: o.getenv(), ApplicationID: a.id, Brokers: brokers, OneCluster: o.DevBroker, Check: kafka.Check, Reader: wording.Programmer,
		Generated: d.stepEgresses(),
	})
	if err != nil {
		return nil, err
	}
	d.bindRoutes(m, a.log)
	d.warnOfAdminOptions(a)
	m.Warnings = append(m.Warnings, d.warnings...)
	module.SortProblems(m.Warnings)
	return m, nil
}

// stepEgresses returns a document for each step of a workflow. They are the egresses that the step has
// behind HTTP, so overrides can change them, and waiting attempts can move between the two forms.
func (d *draft) stepEgresses() (text []byte) {
	for _, id := range slices.Sorted(maps.Keys(d.steps)) {
		spec, _ := json.Marshal(d.steps[id]) // It has only texts and numbers.
		text = fmt.Appendf(text, "---\nkind: statefun-kafka.v1/http-egress\nspec: %s\n", spec)
	}
	return text
}

// properties gives each client setting to the ingresses or the egresses, or to both. One without any effect goes to the ingresses
// alone, so that there is one warning.
func (d *draft) properties(a *App) (reads, writes []module.Property) {
	given := a.options.Properties
	for _, key := range slices.Sorted(maps.Keys(given)) {
		p := module.Property{Key: key, Value: given[key], Position: a.at}
		ingress, egress := kafka.For(key)
		batchesAppends := key == "linger.ms" && slices.ContainsFunc(d.sources, func(s *source) bool { return s.own })
		d.warnOfProperty(a, p, ingress && len(d.sources) > 0 || egress && len(d.parts.Egresses) > 0 || batchesAppends)
		if ingress {
			reads = append(reads, p)
		}
		if egress {
			writes = append(writes, p)
		}
	}
	return reads, writes
}
