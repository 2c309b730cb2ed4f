// Package readback refuses the values that would not come back from their JSON as they are.
package readback

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
)

// A Guard checks the values of one type. Several goroutines may use it at once.
type Guard struct {
	// Unreadable names the parts of the type that JSON does not fill, or is empty.
	Unreadable string

	losses               string // the parts that JSON does not write
	hasTimes, hasZeroers bool
	lacks                []string
}

// known has the results of Of, because a program may declare a type for each message.
var known sync.Map

// Of returns the Guard of a type.
func Of(t reflect.Type) *Guard {
	g, isKnown := known.Load(t)
	if !isKnown {
		g, _ = known.LoadOrStore(t, &Guard{
			Unreadable: strings.Join(jsontype.OfMessage(t), "; "),
			losses:     strings.Join(jsontype.OfOutput(t), "; "),
			hasTimes:   jsontype.Holds(t, func(part reflect.Type) bool { return part == timeType }),
			hasZeroers: jsontype.Holds(t, isPointerWithIsZero),
			lacks:      lacksIn(t, map[reflect.Type]bool{}, false),
		})
	}
	return g.(*Guard)
}

// CheckWritten takes the results of json.Marshal. It names the part of the value that JSON has changed
// or cannot carry, and otherwise returns err.
func (g *Guard) CheckWritten(v reflect.Value, text []byte, err error) error {
	// A walk is slow, so it needs a reason. Few types can change without a trace in the JSON.
	if isBadNumber(err) || err == nil && (g.hasZeroers || g.hasTimes && hasOffset(text) || bytes.Contains(text, replacedByte)) {
		if path, fault := findChange(v); fault != "" {
			return fmt.Errorf("%s %s", cmp.Or(strings.TrimPrefix(path, "."), "the value"), fault)
		}
	}
	return err
}

// CheckLosses refuses a value of a type that JSON does not write in full, unless its JSON gives the same value again.
func (g *Guard) CheckLosses(v reflect.Value, text []byte) error {
	if g.losses == "" {
		return nil
	}
	if back := reflect.New(v.Type()); json.Unmarshal(text, back.Interface()) != nil || !reflect.DeepEqual(v.Interface(), back.Elem().Interface()) {
		return errors.New(g.losses)
	}
	return nil
}
