package plan

import (
	"reflect"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/runs"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// Package workflow declares its structs by the rules of package sf. This file has
// what the two need of each other.

// A Declaration is a workflow that is being checked. Each phase ends for all functions before the next one begins.
type Declaration interface {
	// FindCode says which messages the workflow takes.
	FindCode()
	BindFields()
	// Finish follows the inputs, and sets Function.Code.
	Finish()
}

// A Host is a function of package sf whose code is a workflow.
type Host interface {
	App() *App
	Declared() *Function
	// Prototype is the plan's own copy of the struct.
	Prototype() reflect.Value
	// Refuse reports a mistake. Without a place, it is that of the declaration.
	Refuse(place, format string, args ...any)
	// CheckTags refuses all other tags, and Tag a field without that tag.
	CheckTags(field reflect.StructField, known ...string)
	Tag(field reflect.StructField, key string) string
	ParseDuration(text string) (d time.Duration, ok bool)
	// BindShared binds a setting or a dependency.
	BindShared(field reflect.StructField)
	// ChangedField names a field in which two structs differ, or is empty.
	ChangedField(a, b reflect.Value) string
	// IsOwnField reports whether a type is an output, a timer or a map of package sf.
	IsOwnField(t reflect.Type) bool

	// Message checks the type of a message. Value checks one that travels as JSON within a request.
	Message(t reflect.Type) *runs.Type
	Value(t reflect.Type, use ValueUse) *runs.Type
	// Take lets inputs and other functions send a message, to which the workflow may reply. It returns
	// whether any has said that it does.
	Take(by reflect.Method, name string, message, reply reflect.Type) (isSent func() bool)
	// Connect binds a field like a To of package sf, which like points to.
	Connect(field reflect.StructField, like any, reply reflect.Type) Receiver
	// Publish binds a field like an Out of package sf, which like points to.
	Publish(field reflect.StructField, like any) runs.Output
}

// A ValueUse says who reads a value of a workflow.
type ValueUse int

// The uses of a value.
const (
	StepInput  ValueUse = iota // The step refuses the fields that its type lacks.
	StepResult                 // The run reads it back.
	RunResult                  // It may be only for web clients, who need no Go type.
)

// A Receiver is where the messages of a field go.
type Receiver struct {
	Name statefun.TypeName
	// Function is nil for one of another program, and after a mistake.
	Function *Function
}
