package sf

import (
	"fmt"
	"reflect"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/runs"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file has what the packages below sf need of it, and no other program should depend on. The
// site leaves out each name whose comment ends in "may change."

// PlanOf checks an application, and returns its plan. Each call makes a new plan, which opens its own
// dependencies.
//
// It is for the packages below sf; may change.
func PlanOf(app *App) (*plan.App, error) { return app.plan() }

// WorkflowPart returns the Part of a workflow. Each plan takes its own copy of the prototype.
//
// It is for package workflow; may change.
func WorkflowPart[S any](name, place string, prototype S, inputs []Input, declare func(plan.Host) plan.Declaration) Part {
	return partFunc(func(b *builder) {
		own := reflect.ValueOf(new(prototype)).Elem()
		f := &function{builder: b, prototype: own, routes: map[statefun.TypeName]route{}}
		f.Name, f.Type, f.Place, f.Workflow = b.qualified(name), own.Type(), place, &runs.Workflow{}
		for _, in := range inputs {
			if _, is := in.(stateless); is {
				f.refuse("a workflow takes neither sf.Windows nor sf.Batch: let a function take the records, and start the runs")
			} else {
				f.inputs = append(f.inputs, in)
			}
		}
		b.workflows[f] = declare(host{f})
		b.add(name, f)
	})
}

// RefusedInput returns an Input that is a mistake.
//
// It is for package workflow; may change.
func RefusedInput(problem string) Input {
	return inputFunc(func(f *function) { f.refuse("%s", problem) })
}

// BodyTypeName returns the type name of a [Client]'s message, or says why the type cannot be one.
//
// It is for package workflow; may change.
func BodyTypeName(namespace string, t reflect.Type) (statefun.TypeName, error) {
	return typeName(namespace, t), checkForClient(namespace, t, noReplyType)
}

// EncodeBody writes a message as a [Client] does. BodyTypeName must have taken its type.
//
// It is for package workflow; may change.
func EncodeBody(namespace string, message reflect.Value) ([]byte, error) {
	if isSimple(typeName(namespace, message.Type())) {
		return fmt.Append(nil, message.Interface()), nil
	}
	return anyType(namespace, message.Type()).Encode(message.Interface())
}

// DecodeBody reads the body of an answer as a [Client] does.
//
// It is for package workflow; may change.
func DecodeBody(namespace string, body []byte, into reflect.Value) error {
	switch t := into.Type(); {
	case t.Kind() == reflect.String:
		into.SetString(string(body))
		return nil
	case isJSON(t) || isSimple(typeName(namespace, t)):
		return readWholeJSON(body, into.Addr().Interface())
	default:
		return messageCodec(t).decode(body, into)
	}
}
