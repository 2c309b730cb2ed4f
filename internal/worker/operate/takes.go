package operate

import (
	"maps"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// namedFunctions returns the functions to which a module sends messages, each with the types that the module names for them.
func namedFunctions(m *module.Module) map[protocol.TypeName][]string {
	named := map[protocol.TypeName][]string{}
	add := func(functions []protocol.TypeName, types ...string) {
		for _, fn := range functions {
			named[fn] = append(named[fn], types...)
		}
	}
	for i := range m.Ingresses {
		in := &m.Ingresses[i]
		add(in.RoutesTo)
		for j := range in.Topics {
			t := &in.Topics[j]
			add(t.Targets, append(slices.Collect(maps.Values(t.Types)), t.ValueType)...)
			add(t.Reaches)
		}
	}
	for i := range m.HTTPIngresses {
		for _, web := range m.HTTPIngresses[i].Functions {
			add([]protocol.TypeName{web.Function}, append(slices.Clone(web.Types), web.ValueType)...)
		}
	}
	for i := range m.Schedules {
		add([]protocol.TypeName{m.Schedules[i].Function})
	}
	for fn, types := range named {
		slices.Sort(types)
		named[fn] = slices.DeleteFunc(slices.Compact(types), func(name string) bool { return name == "" })
	}
	return named
}
