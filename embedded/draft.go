package embedded

import (
	"cmp"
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
	parts     module.Parts
	functions []statefun.Function
	sources   []*source
	routes    map[protocol.TypeName]ingress.Route
	sinks     map[protocol.TypeName]outbox.Target
}

func newDraft() *draft {
	return &draft{routes: map[protocol.TypeName]ingress.Route{}, sinks: map[protocol.TypeName]outbox.Target{}}
}

// module makes one module of what the program and its files declare. All problems are reported together.
func (d *draft) module(a *App) (*module.Module, error) {
	o := &a.options
	reads, writes := d.properties(o.Properties, a.at)
	for _, s := range d.sources {
		d.ingress(s, reads, a.log)
	}
	for i := range d.parts.Egresses {
		d.parts.Egresses[i].Properties = writes
	}
	d.parts.Application, d.parts.At, d.parts.Problems = o.application(a.at), a.at, d.problems
	brokers := o.Brokers
	if o.DevBroker {
		brokers = []string{cmp.Or(slices.Concat(o.Brokers, []string{freePort})...)}
	}
	return module.Assemble(o.Modules, d.parts, module.Options{
		Getenv: o.getenv(), ApplicationID: a.id, Brokers: brokers, OneCluster: o.DevBroker, Check: kafka.Check, Reader: wording.Programmer,
	})
}

// properties gives each client setting to the ingresses or the egresses, or to both. One without any effect goes to the ingresses
// alone, so that there is one warning.
func (d *draft) properties(given map[string]string, at module.Position) (reads, writes []module.Property) {
	for _, key := range slices.Sorted(maps.Keys(given)) {
		p := module.Property{Key: key, Value: given[key], Position: at}
		ingress, egress := kafka.For(key)
		if ingress {
			reads = append(reads, p)
		}
		if egress {
			writes = append(writes, p)
		}
	}
	return reads, writes
}
