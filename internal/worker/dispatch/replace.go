package dispatch

import (
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Declared is an endpoint of another version of the module.
type Declared struct {
	Spec *module.Endpoint
	// Before is the endpoint that says the same in the version before: it goes on with its calls, connections and limits. If it is
	// nil, the functions are called with Caller from now on.
	Before   *module.Endpoint
	Caller   Caller
	Separate func() Caller
}

// Replace takes over the endpoints of another version of the module, which Config.Serves knows already. Calls in flight end as they
// began. Ready addresses whose function has another endpoint now are forgotten: their tasks have to tell of them again.
func (d *Dispatcher) Replace(endpoints []Declared) {
	known, groups, kept := d.functions.known, map[*module.Endpoint]*group{}, map[*module.Endpoint]*module.Endpoint{}
	for _, one := range endpoints {
		if one.Before != nil {
			groups[one.Spec], kept[one.Before] = d.functions.of[one.Before], one.Spec
		}
	}
	before := d.endpoints
	d.endpoints = nil
	for _, e := range before {
		if spec := kept[e.spec]; spec != nil {
			e.spec = spec
			d.endpoints = append(d.endpoints, e)
			continue
		}
		e.circuit.Retire()
		d.retired = append(d.retired, e)
	}
	d.functions, d.unserved = newFunctions(), map[protocol.TypeName]bool{}
	for spec, g := range groups {
		d.functions.of[spec] = g
		d.functions.open = d.functions.open || spec.Functions.Whole()
	}
	for _, one := range endpoints {
		if one.Before == nil {
			d.Add(one.Spec, one.Caller, one.Separate)
		}
	}
	moved := map[protocol.TypeName]*Endpoint{}
	for fn, e := range known {
		spec, served := d.Serves(fn)
		if served && spec == e.spec {
			d.functions.known[fn] = e
			continue
		}
		moved[fn] = e
		if g := groups[e.spec]; g != nil { // it has an endpoint of its own now, or its pattern serves others only
			e.deserted = true
			g.count--
		}
	}
	for fn, e := range moved { // what helped it before is a better beginning than the fewest calls
		if now := d.Endpoint(fn); now != nil {
			now.limit.calls = min(max(now.limit.calls, e.limit.calls), now.limit.most)
			now.limit.pipeline = e.limit.pipeline
		}
	}
}

// SetLimits replaces the limits of the worker.
func (d *Dispatcher) SetLimits(l module.Limits) {
	if d.MostCalls > 0 {
		l.InFlight = min(l.InFlight, d.MostCalls)
	}
	d.Limits = l
	for _, e := range d.endpoints {
		e.limit.most = mostCalls(e.spec, l.InFlight)
		e.limit.calls = min(e.limit.calls, e.limit.most)
	}
}

// CloseRetired closes the connections of endpoints that were replaced, once their last call has ended.
func (d *Dispatcher) CloseRetired() {
	waiting := d.retired[:0]
	for _, e := range d.retired {
		if e.flight > 0 {
			waiting = append(waiting, e)
		} else {
			e.caller.Close()
		}
	}
	clear(d.retired[len(waiting):])
	d.retired = waiting
}
