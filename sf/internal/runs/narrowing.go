package runs

import (
	"reflect"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/unread"
)

// During a deployment, and after a rollback, a journal can have a value with a field that this code does
// not know: a newer process has made the step, or has taken the start or the signal. If this code passed
// the value on, the newer code would pass on more in its replay, and the run would never fit it again.
//
// So before a run begins a step, the journal loses such fields, if they may go. The run is then
// the one that it would be if only processes with this code had taken part.

// A narrowing is a stored value without the fields that its type lacks.
type narrowing struct {
	entry *entry // nil for the start
	seen  *packed
}

// noteSeen takes a value that was just read from p, before the code can change it. Unless all that the
// code cannot see is zero or may go, the run waits for other code.
func (r *run) noteSeen(t *Type, e *entry, p *packed, value reflect.Value) {
	rest, dropped := t.withoutUnread(p.Value, value)
	// 0.9.0 has stored a message that it could not rewrite as it came, with the keys of its producer.
	if err := dropped.Lost(t.Go); err != nil && t.rewritten(value) != nil {
		r.misfit("%v", err)
	}
	if len(dropped) > 0 {
		seen := *p
		seen.Value = rest
		r.narrowings = append(r.narrowings, narrowing{e, &seen})
	}
}

// withoutUnread returns the JSON of a value without the keys that its type has not read.
func (t *Type) withoutUnread(text []byte, value reflect.Value) (rest []byte, dropped unread.Keys) {
	if !t.IsJSON || len(text) == 0 || text[0] != '{' && text[0] != '[' {
		return text, nil
	}
	own, err := t.Encode(value)
	if err != nil {
		return text, nil
	}
	return unread.Drop(text, own, func(other []byte) bool { return t.gives(other, value) })
}

// narrow changes the journal. It leaves a full one alone, because a replay must find that as full.
func (r *run) narrow() {
	if r.size > wire.JournalBytes {
		return
	}
	for _, n := range r.narrowings {
		stored := &r.j.Start
		if n.entry != nil {
			stored = &n.entry.Result
		}
		r.size, *stored = r.size-(*stored).size()+n.seen.size(), n.seen
		if n.entry == nil || !r.j.changed[n.entry.Index] { // The pages may have the value, so they are written anew.
			r.j.forgetPages()
		}
	}
	r.narrowings = nil
}
