package plan

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// This file has what only a process that calls functions does: the others may lack its environment.

// A Dependency is a value that functions share, such as a pool of connections.
type Dependency struct {
	Name string
	Type reflect.Type
	Open func(context.Context) (any, error)
	// Fields are those of the functions' prototypes that get the value.
	Fields []reflect.Value
	// IsMock keeps the value from being closed, because the test that has made it may still use it.
	IsMock bool
}

// An Output is a topic to which a function publishes.
type Output struct {
	Place    string // FILE:LINE, and the field
	Declared string // may have placeholders
	Topic    string // set by ExpandOutputs
	Type     reflect.Type
}

// IsOpen reports whether the functions can be called.
func (a *App) IsOpen() bool { return a.isOpen }

// Open fills in the placeholders of the outputs, and opens the dependencies in the order of their
// declarations. Call it once, before the first call of a function, and call closeAll after the last
// one has ended. If Open fails, it has closed what it had opened.
func (a *App) Open(ctx context.Context) (closeAll func() error, err error) {
	if err := a.ExpandOutputs(); err != nil {
		return nil, err
	}
	var closers []func() error
	closeAll = func() (err error) {
		for _, closeOne := range slices.Backward(closers) {
			err = errors.Join(err, closeOne())
		}
		closers = nil
		return err
	}
	for _, d := range a.Dependencies {
		value, err := d.Open(ctx)
		if err == nil && isNil(value) {
			err = errors.New("its function has returned nil, and no error")
		}
		if err == nil {
			closers = append(closers, func() error { return d.close(context.WithoutCancel(ctx), value) })
			err = d.fill(reflect.ValueOf(value))
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("open the dependency %s: %w", d.Name, err), closeAll())
		}
	}
	closers = append(closers, func() error {
		if a.cache != nil {
			a.cache.Close()
		}
		return nil
	})
	a.isOpen = true
	return closeAll, nil
}

func isNil(value any) bool {
	v := reflect.ValueOf(value)
	return value == nil || (v.Kind() == reflect.Pointer || v.Kind() == reflect.Func) && v.IsNil()
}

func (d *Dependency) fill(value reflect.Value) error {
	for _, field := range d.Fields {
		if !value.Type().AssignableTo(field.Type()) { // Only a mock can come here.
			return fmt.Errorf("a %s does not fit into a field of the type %s: give the field an interface type", value.Type(), field.Type())
		}
		field.Set(value)
	}
	return nil
}

func (d *Dependency) close(ctx context.Context, value any) (err error) {
	if d.IsMock {
		return nil
	}
	switch v := value.(type) {
	case interface{ Close() error }:
		err = v.Close()
	case interface{ Close(context.Context) error }:
		err = v.Close(ctx)
	case interface{ Close() }:
		v.Close()
	}
	if err != nil {
		return fmt.Errorf("close the dependency %s: %w", d.Name, err)
	}
	return nil
}

// placeholder matches the placeholders of a module that name a variable of the environment.
var placeholder = regexp.MustCompile(`\$\{(?:env:)?(\w+)(:-[^}]*)?\}`)

// CheckTopic says what is wrong with the name of a topic, whatever its placeholders stand for.
func CheckTopic(name string) error {
	return protocol.CheckTopic(placeholder.ReplaceAllString(name, "x"))
}

// Expand fills in the placeholders of the name of a topic, as a worker does in a module.
func Expand(name string) (expanded string, err error) {
	expanded = placeholder.ReplaceAllStringFunc(name, func(text string) string {
		parts := placeholder.FindStringSubmatch(text)
		value, isSet := os.LookupEnv(parts[1])
		fallback, hasFallback := strings.CutPrefix(parts[2], ":-")
		switch {
		case value == "" && hasFallback:
			return fallback
		case !isSet:
			err = fmt.Errorf("the environment variable %s is not set: set it, or write ${%[1]s:-default}", parts[1])
		}
		return value
	})
	return expanded, err
}

// ExpandOutputs fills in the placeholders of all outputs whose variables are set, and names the others.
func (a *App) ExpandOutputs() (err error) {
	for _, o := range a.Outputs {
		err = errors.Join(err, o.expand())
	}
	return err
}

func (o *Output) expand() error {
	if o.Topic != "" { // Functions may read it already.
		return nil
	}
	topic, err := Expand(o.Declared)
	if err == nil {
		err = protocol.CheckTopic(topic)
	}
	if err != nil {
		return fmt.Errorf("%s: the topic %s: %w", o.Place, o.Declared, err)
	}
	o.Topic = topic
	return nil
}
