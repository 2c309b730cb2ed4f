// Package protocol keeps programs building that name types of package module by this import path.
//
// Deprecated: Package module has the same types and constants under the same names.
package protocol

import "github.com/statefun-kafka/statefun-kafka/internal/protocol"

type (
	// TypeName is module.TypeName.
	TypeName = protocol.TypeName
	// Generation is module.Generation.
	Generation = protocol.Generation
	// StateSpec is module.StateSpec.
	StateSpec = protocol.StateSpec
	// ExpireMode is module.ExpireMode.
	ExpireMode = protocol.ExpireMode
	// Address is module.Address.
	Address = protocol.Address
	// StateValue is module.StateValue.
	StateValue = protocol.StateValue
	// Answer is module.Answer.
	Answer = protocol.Answer
	// Mutation is module.Mutation.
	Mutation = protocol.Mutation
	// Message is module.Message.
	Message = protocol.Message
	// DelayedMessage is module.DelayedMessage.
	DelayedMessage = protocol.DelayedMessage
	// EgressMessage is module.EgressMessage.
	EgressMessage = protocol.EgressMessage
)

// These constants are the same as those of package module.
const (
	Generation3       = protocol.Generation3
	Generation2       = protocol.Generation2
	UnsetType         = protocol.UnsetType
	ExpireNone        = protocol.ExpireNone
	ExpireAfterWrite  = protocol.ExpireAfterWrite
	ExpireAfterInvoke = protocol.ExpireAfterInvoke
)

// ParseTypeName is module.ParseTypeName.
func ParseTypeName(s string) (TypeName, error) { return protocol.ParseTypeName(s) }

// ParseAnswer is module.Generation3.ParseAnswer.
func ParseAnswer(body []byte) (Answer, error) { return protocol.ParseAnswer(body) }

// ParseAddress reads the protobuf message Address.
func ParseAddress(b []byte) (Address, error) { return protocol.ParseAddress(b) }
