package task

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// Retyped is why a call is not made, or its answer refused: the function, the registry and what is stored do not agree on the type of a
// state, or on whether the function has it. The function may have been deployed anew since it declared its states.
type Retyped struct {
	State string
	Err   error
}

// Error is the error's text.
func (r *Retyped) Error() string { return r.Err.Error() }

// Unwrap returns the error.
func (r *Retyped) Unwrap() error { return r.Err }

// HoldsMap reports whether Complete has found a map under the name of a state.
func (c *Call) HoldsMap(name string) bool {
	return slices.ContainsFunc(c.states, func(k known) bool { return k.spec.Name == name && mapstate.IsType(k.value.Type) })
}

// Doubt keeps why the answer to a call was refused. The call can then be sent once more to find out what the function declares now:
// Complete returns the error. It reports false when that was done already.
func (c *Call) Doubt(err error) bool {
	if c.doubt != nil {
		return false
	}
	c.doubt = err
	return true
}

// mostRenewed bounds how often one call may find that its function declares other states. While versions with different types serve it
// side by side, each request may find that.
const mostRenewed = 3

// MayRenew reports whether the function may be asked what it declares now: the call has states that it has declared before.
func (c *Call) MayRenew() bool { return len(c.states) > 0 && c.renewed < mostRenewed }

// Ask appends a request with the messages of the call and without its states. A function that has states answers it with what it declares.
func (c *Call) Ask(dst []byte, g protocol.Generation) ([]byte, error) {
	return g.AppendRequest(dst, c.Target, nil, c.Plain())
}

// Renews reports whether what a function declares now is other than what the call has: another type of a state, or no longer the
// state that is at fault, if that is known.
func (c *Call) Renews(declared []protocol.StateSpec, atFault string) bool {
	types := make(map[string]string, len(declared))
	for i := range declared {
		types[declared[i].Name] = declared[i].Type
	}
	for i := range c.states {
		spec := &c.states[i].spec
		if now, is := types[spec.Name]; is && now != spec.Type || !is && spec.Name == atFault {
			c.renewed++
			return true
		}
	}
	return false
}
