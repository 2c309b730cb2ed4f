// Package declared keeps the warnings about declarations that no Handler can find in its functions,
// such as the types of messages. The next Handler that starts, or is called, logs them.
package declared

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
)

// A program may declare something for each message, so what is kept has limits.
const (
	MostWarnings = 100
	mostTypes    = 10_000
)

var (
	mu         sync.RWMutex
	pending    []string
	hasPending atomic.Bool
	taken      []string
	checked    = map[jsonType]bool{}
	firstTypes = map[nameInCode]reflect.Type{}
)

type jsonType struct {
	name string
	t    reflect.Type
}

// A nameInCode is a type name in the Go function that has declared it. The variables of a package
// count as one function.
type nameInCode struct{ name, function string }

// Warn keeps a warning.
func Warn(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	mu.Lock()
	defer mu.Unlock()
	if len(pending) < MostWarnings && !slices.Contains(pending, text) {
		pending = append(pending, text)
		hasPending.Store(true)
	}
}

// Take returns the warnings that nobody has taken yet.
func Take() (warnings []string) {
	if !hasPending.Load() {
		return nil
	}
	mu.Lock()
	defer mu.Unlock()
	warnings, pending = pending, nil
	hasPending.Store(false)
	for _, text := range warnings {
		if len(taken) < MostWarnings && !slices.Contains(taken, text) {
			taken = append(taken, text)
		}
	}
	return warnings
}

// Taken returns the warnings that Take has returned so far.
func Taken() []string {
	mu.RLock()
	defer mu.RUnlock()
	return slices.Clone(taken)
}

// JSON checks a type, once. It must be called directly by the function that the program has called.
func JSON(name string, t reflect.Type) {
	mu.RLock()
	skip := checked[jsonType{name, t}] || len(checked) >= mostTypes
	mu.RUnlock()
	if skip {
		return
	}
	var callers [1]uintptr
	runtime.Callers(3, callers[:])
	caller, _ := runtime.CallersFrames(callers[:]).Next()
	// A sender and a receiver may each have their own struct, so only neighbours count as a copied line.
	if first := note(nameInCode{name, caller.Function}, t); first != nil {
		Warn("%s and %s both have the type name %q, so a message of one is read as the other: give each its own name. "+
			"A stored state must keep the name of its type", first, t, name)
	}
}

// note returns another struct that has had the name before, or nil.
func note(n nameInCode, t reflect.Type) reflect.Type {
	mu.Lock()
	defer mu.Unlock()
	checked[jsonType{n.name, t}] = true
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch first := firstTypes[n]; {
	case t.Kind() != reflect.Struct || first == t:
	case first == nil:
		firstTypes[n] = t
	default:
		return first
	}
	return nil
}
