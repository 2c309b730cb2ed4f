package states

import (
	"fmt"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapguess"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// Registry knows the states that functions have asked for. It starts empty with each process, as StateFun's
// does: a function's first call carries no state and its answer names what is missing. The states of a 2.x function
// are declared by the module, once and for all. Only the worker's loop touches it.
type Registry struct {
	functions map[protocol.TypeName]*registered

	last     *registered // of lastName; nil: not known. Calls come in runs for one function
	lastName protocol.TypeName

	answered     map[protocol.TypeName]bool // functions that have done their work, and so have declared all states that they always use
	lastAnswered protocol.TypeName
	named        map[stateName]bool // those of which Config.Undeclared was told
	forgetting   bool               // see ExpectForgetting
	names        toldNames
}

// ExpectForgetting says that functions may forget their addresses. That cancels timers without a
// token too, so from now on these also wait for the earlier messages of their addresses.
func (r *Registry) ExpectForgetting() { r.forgetting = true }

// ExpectsForgetting reports whether ExpectForgetting was called.
func (r *Registry) ExpectsForgetting() bool { return r.forgetting }

func (r *Registry) noteAnswer(fn protocol.TypeName) {
	if fn != r.lastAnswered {
		r.answered[fn], r.lastAnswered = true, fn
	}
}

func (r *Registry) of(fn protocol.TypeName) *registered {
	if r.last == nil || r.lastName != fn {
		r.last, r.lastName = r.functions[fn], fn
	}
	return r.last
}

// registered is the states of a function type. A function may have thousands, and an answer may write them all, so a
// name is found without a look at the others: the loop that does it is everybody's.
type registered struct {
	specs []protocol.StateSpec
	index map[string]int       // into specs, by name
	maps  map[string]*mapUsage // by name; see usageOf
	pace  *mapguess.Pace       // nil until usageOf is called
}

// statesOfAFunction is how many states a function may have. All are in each of its requests, so a function that makes up a
// name for each message would else grow them without an end.
const statesOfAFunction = 20_000

// NewRegistry gives an empty registry.
func NewRegistry() *Registry {
	return &Registry{functions: map[protocol.TypeName]*registered{}, answered: map[protocol.TypeName]bool{}, named: map[stateName]bool{}}
}

// Declare gives a function all states that it has.
func (r *Registry) Declare(fn protocol.TypeName, states []protocol.StateSpec) {
	of := &registered{specs: states, index: make(map[string]int, len(states))}
	for i := range states {
		of.index[states[i].Name] = i
	}
	r.functions[fn], r.last = of, nil
}

// States are the registered states of a function. The slice is never written again.
func (r *Registry) States(fn protocol.TypeName) []protocol.StateSpec {
	if of := r.of(fn); of != nil {
		return of.specs
	}
	return nil
}

// Declared reports whether it is known which states a function has.
func (r *Registry) Declared(fn protocol.TypeName) bool { return r.functions[fn] != nil }

// Heard notes that a function has done its work. If it has not asked for states, it has none.
func (r *Registry) Heard(fn protocol.TypeName) {
	if !r.Declared(fn) {
		r.Declare(fn, nil)
	}
}

// Contradicts returns an error if another version of a function declares a registered state with another type. It changes nothing.
func (r *Registry) Contradicts(fn protocol.TypeName, declared []protocol.StateSpec) error {
	for _, spec := range declared {
		if known := r.Find(fn, spec.Name); known != nil && known.Type != spec.Type {
			return fmt.Errorf("state %q of %s has type %s in one version and %s in the other: give the state a new name", spec.Name, fn, known.Type, spec.Type)
		}
	}
	return nil
}

// Find returns the declaration of a state, or nil.
func (r *Registry) Find(fn protocol.TypeName, name string) *protocol.StateSpec {
	_, spec := r.numbered(fn, name)
	return spec
}

// fewStates is how many names are compared more quickly than one is hashed.
const fewStates = 4

// numbered is a state of a function and its place among them; nil when there is none of that name.
func (r *Registry) numbered(fn protocol.TypeName, name string) (int, *protocol.StateSpec) {
	of := r.of(fn)
	if of == nil {
		return 0, nil
	}
	if last := len(of.specs) - 1; last < fewStates {
		for i := last; i >= 0; i-- {
			if of.specs[i].Name == name {
				return i, &of.specs[i]
			}
		}
		return 0, nil
	}
	i, known := of.index[name]
	if !known {
		return 0, nil
	}
	return i, &of.specs[i]
}

// Register adds the states that an answer called missing and returns how many were new. A known name keeps its
// expiration until the next start. Another type under a known name is an error, as in StateFun, and nothing is added then. But
// the known type is forgotten: a function that was corrected since declares the state anew in its next call, where StateFun has
// to be restarted. What is stored keeps its type, and is checked before each call.
func (r *Registry) Register(fn protocol.TypeName, missing []protocol.StateSpec) (int, error) {
	var fresh []protocol.StateSpec
	named := make(map[string]int, len(missing)) // an answer may name a state twice
	for _, spec := range missing {
		if mapstate.IsType(spec.Type) && spec.Mode == protocol.ExpireAfterInvoke {
			return 0, fmt.Errorf("map %q of %s is declared to expire after a call: let its entries expire after a write", spec.Name, fn)
		}
		old := r.Find(fn, spec.Name)
		if i, is := named[spec.Name]; is {
			old = &fresh[i]
		}
		if old != nil && old.Type != spec.Type {
			r.forget(fn, spec.Name)
			return 0, fmt.Errorf("state %q of %s is registered with type %s, the function now asks for %s: give the state a new name",
				spec.Name, fn, old.Type, spec.Type)
		}
		if old == nil {
			named[spec.Name] = len(fresh)
			fresh = append(fresh, spec)
		}
	}
	if len(fresh) == 0 {
		return 0, nil
	}
	of := r.functions[fn]
	if of == nil {
		of = &registered{index: map[string]int{}}
		r.functions[fn] = of
	}
	if n := len(of.specs) + len(fresh); n > statesOfAFunction {
		return 0, fmt.Errorf("%s asks for %d states, a function may have %d: keep many values in one state, or under ids of their own", fn, n, statesOfAFunction)
	}
	for i := range fresh {
		of.index[fresh[i].Name] = len(of.specs) + i
	}
	of.specs = append(of.specs[:len(of.specs):len(of.specs)], fresh...) // a call may hold the old slice
	return len(fresh), nil
}

// Renew replaces the states of a function by those that it declares now, and returns how many there are. A state of the same type
// keeps its expiration until the next start. States that the function uses without a declaration are forgotten: it asks for them again.
func (r *Registry) Renew(fn protocol.TypeName, declared []protocol.StateSpec) (int, error) {
	now := slices.Clone(declared)
	for i := range now {
		if known := r.Find(fn, now[i].Name); known != nil && known.Type == now[i].Type {
			now[i] = *known
		}
	}
	delete(r.functions, fn)
	r.last = nil
	return r.Register(fn, now)
}

// forget drops a state of a function. The others get other numbers, which calls in flight notice by the names.
func (r *Registry) forget(fn protocol.TypeName, name string) {
	of := r.functions[fn]
	if of == nil {
		return
	}
	specs := make([]protocol.StateSpec, 0, len(of.specs))
	for _, spec := range of.specs {
		if spec.Name != name {
			specs = append(specs, spec)
		}
	}
	r.Declare(fn, specs)
}
