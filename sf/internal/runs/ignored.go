package runs

import (
	"fmt"
	"reflect"
	"slices"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// A signal waits as it came, with the keys of its producer that no field takes. This file tells those
// from a key whose field has gone since, as after a json tag was renamed.

// ignoredKeys returns the value of packed.Ignored.
func (t *Type) ignoredKeys(signal *packed, value reflect.Value) []string {
	_, dropped := t.withoutUnread(signal.Value, value)
	keys := []string{}
	for key, hasValue := range dropped {
		if hasValue {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// checkWaiting says why a signal has to wait for other code.
func (t *Type) checkWaiting(signal *packed) error {
	value, err := t.read(signal.payload())
	if err != nil {
		return unreadableSignal(signal, err)
	}
	if signal.Ignored == nil {
		return nil
	}
	_, dropped := t.withoutUnread(signal.Value, value)
	for _, key := range signal.Ignored {
		delete(dropped, key)
	}
	if err := dropped.Lost(t.Go); err != nil && t.rewritten(value) != nil { // as in noteSeen, for a signal that a retry takes back
		return wire.Misfit(fmt.Sprintf("a %s waits in the inbox: %v", signal.Type, err))
	}
	return nil
}
