package topology

import (
	"slices"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// The order of these functions is part of a stored name.
func TestTimersWaitForTheFunctionsInBetweenInTheOrderOfTheModule(t *testing.T) {
	type list = []protocol.TypeName
	z, a, b := protocol.TypeName{Name: "z"}, protocol.TypeName{Name: "a"}, protocol.TypeName{Name: "b"}
	for name, c := range map[string]struct{ reaches, timesOut, want list }{
		"first":   {list{a, b}, nil, list{z}},
		"last":    {list{b, a}, nil, list{z, b}},
		"cycle":   {list{a, b, a}, nil, list{z, a, b}},
		"timeout": {list{a, b, a}, list{b}, list{z, a}},
	} {
		g := Of(&module.Module{
			Ingresses: []module.Ingress{{Topics: []module.IngressTopic{{Topic: "in", Targets: list{z}, Reaches: c.reaches}}}},
			Timers:    []module.Timers{{Function: a, TimesOut: c.timesOut}},
		})
		if got := g.Between(a); !slices.Equal(got, c.want) {
			t.Errorf("%s: they wait for %v, want %v", name, got, c.want)
		}
	}
}
