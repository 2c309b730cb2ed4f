package module

import (
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// A module has values of types that are declared in internal packages, which programs cannot import. This file gives those types public names.

// A TypeName names a function type, an egress or the type of a value. It has the fields Namespace and Name.
type TypeName = protocol.TypeName

// ParseTypeName splits namespace/name. The namespace may be empty.
func ParseTypeName(s string) (TypeName, error) {
	return protocol.ParseTypeName(s)
}

// A Generation is the request-reply protocol that a function speaks.
type Generation = protocol.Generation

// The protocols of StateFun 3.x and 2.x. Generation3 is the zero value.
const (
	Generation3 = protocol.Generation3
	Generation2 = protocol.Generation2
)

// A StateSpec declares a state. It has the fields Name, Type, Mode and ExpireAfter.
type StateSpec = protocol.StateSpec

// UnsetType is the type of a state whose specification names none.
const UnsetType = protocol.UnsetType

// An ExpireMode says what restarts the expiry clock of a state.
type ExpireMode = protocol.ExpireMode

// A state expires never, some time after it was last written, or some time after its function was last invoked.
const (
	ExpireNone        = protocol.ExpireNone
	ExpireAfterWrite  = protocol.ExpireAfterWrite
	ExpireAfterInvoke = protocol.ExpireAfterInvoke
)

// The methods AppendRequest and ParseAnswer of a Generation take and return these types.
type (
	// An Address names one function instance.
	Address = protocol.Address
	// A StateValue is one state as a request carries it.
	StateValue = protocol.StateValue
	// An Answer is what a function answered to one request.
	Answer = protocol.Answer
	// A Mutation of an Answer writes one state, or deletes it.
	Mutation = protocol.Mutation
	// A Message of an Answer is sent at once.
	Message = protocol.Message
	// A DelayedMessage of an Answer is sent later, or cancels such a message.
	DelayedMessage = protocol.DelayedMessage
	// An EgressMessage of an Answer leaves the application.
	EgressMessage = protocol.EgressMessage
)

// A Reader is who reads the problems of a module. With the zero value, a problem names both the flag and the option that would solve it.
type Reader = wording.Reader

// A User of the command line is told of flags, and a Programmer of the options of package embedded.
const (
	User       = wording.User
	Programmer = wording.Programmer
)

// A Setting is what a flag and an option of package embedded both set. The method Name of a Reader takes it.
type Setting = wording.Setting
