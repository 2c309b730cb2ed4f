package runs

import (
	"encoding/json"
	"fmt"
	"log/slog"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file compares stored states with the code, for the command check. Nothing here has an effect, or
// needs a dependency.

// A Replayed is a run under way that fits its code.
type Replayed struct {
	Version   int
	SameSteps bool
	// Waits and Shown are what the status of the run would say now.
	Waits []string
	Shown json.RawMessage
	// Edited names the last step that fits only because of SameSteps, or is empty.
	Edited string
	// Result is the type with which the run will end, and Children has those that it waits for.
	Result   statefun.TypeName
	Children map[statefun.Address]statefun.TypeName
}

// ReplayJournal replays the run of an id. Log is the pages of its journal in one piece. The error says
// why the run does not fit this code.
func (w *Workflow) ReplayJournal(id string, head, log []byte) (*Replayed, error) {
	j, err := readHead(head)
	if err == nil {
		err = j.complete(log)
	}
	if err != nil {
		return nil, err
	}
	r := w.newRun(w.Name.At(id), j, slog.New(slog.DiscardHandler))
	defer r.close()
	if err := r.replay(); err != nil {
		return nil, err
	}
	if err := r.goLive(); err != nil {
		return nil, err
	}
	status := (&lookup{run: r}).status(0)
	found := &Replayed{
		Version: j.version(), SameSteps: r.code.SameSteps, Waits: status.Waits, Shown: status.Shown,
		Result: wire.DoneType, Children: map[statefun.Address]statefun.TypeName{},
	}
	if r.code.Result != nil {
		found.Result = r.code.Result.Name
	}
	for _, o := range r.ops {
		if o != nil && o.hasOtherValue {
			found.Edited = o.Name
		}
		if o != nil && o.isChild && o.isOpen() {
			found.Children[o.callee] = o.result.Name
		}
	}
	return found, nil
}

// CheckInbox says why this code cannot take a signal of a stored inbox. Deferred counts the signals in the
// overflow, of which only the types are known.
func (w *Workflow) CheckInbox(stored []byte) (deferred int, err error) {
	var box inbox
	if err := json.Unmarshal(stored, &box); err != nil {
		return 0, fmt.Errorf("read the inbox: %w", err)
	}
	unknown := func(typename string) error {
		return wire.Misfit(fmt.Sprintf("a %s waits in the inbox, and is no signal of this code: keep its field, with sf.From", typename))
	}
	for _, signal := range box.Signals {
		t := w.Signals[statefun.TypeName(signal.Type)]
		if isCancel(signal.Type) {
			continue
		}
		if t == nil {
			return 0, unknown(signal.Type)
		}
		if err := t.checkWaiting(signal); err != nil {
			return 0, err
		}
	}
	for typename := range box.Left {
		if box.overflows(typename) && w.Signals[statefun.TypeName(typename)] == nil {
			return 0, unknown(typename)
		}
	}
	return box.count() - len(box.Signals), nil
}
