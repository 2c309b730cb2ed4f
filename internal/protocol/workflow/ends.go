package workflow

import (
	"encoding/json"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// EndsOf returns the runs that have ended in a call. The call has got the states before, and has written value to the state of EndedType.
// A value that cannot be read ends no run; the commands report it when they meet it.
func EndsOf(before []protocol.StateValue, value []byte) []End {
	ended, err := read[Ended]("end", value)
	if err != nil {
		return nil
	}
	if ended.Run != "" {
		return slices.DeleteFunc(ended.Ends, func(e End) bool { return !HasEnded(e.State) })
	}
	// An SDK that writes format 1 does not name its ends, and writes the state again to count each late signal.
	var was Run
	for _, s := range before {
		if s.Present && (s.Type == EndedType || s.Type == StatusType) {
			_ = was.Add(s.Type, s.Value) // the run has ended, even if its earlier states cannot be read
		}
	}
	if !HasEnded(ended.State) || was.Ended != nil && was.Ended.At == ended.At && was.Ended.Unread < ended.Unread {
		return nil
	}
	end := ended.asEnd()
	if was.Status != nil {
		end.Version = was.Status.Version
		if len(was.Status.Waits) == 1 {
			end.Step = was.Status.Waits[0]
		}
	}
	return []End{end}
}

// HasEnded reports whether a state is one in which runs end.
func HasEnded(state string) bool { return state == Done || state == Failed || state == Cancelled }

// asEnd returns what the state says about its run without Ends.
func (e *Ended) asEnd() End {
	end := End{Run: e.Run, State: e.State, At: e.At}
	var f failure
	if e.State != Done && e.Result != nil && json.Unmarshal(e.Result.Value, &f) == nil {
		end.Reason = f.Reason
	}
	return end
}
