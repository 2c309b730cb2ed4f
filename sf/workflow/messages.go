package workflow

import (
	"encoding/json"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// Cancel is the message that cancels a run. Every workflow takes it, as with sf.Web[workflow.Cancel] or
// sf.To[Order, workflow.Cancel]. A Cancel that comes before the start is kept, and the run ends before its
// first line.
type Cancel struct {
	// Force ends the run at once. None of its code runs, so nothing is undone. A web client cannot force.
	Force bool `json:"force,omitzero"`
}

// TypeName implements [sf.Named].
func (Cancel) TypeName() string { return wire.CancelType }

// Restart is the message that begins a failed or cancelled run anew from its start, as the command
// workflows restart does. All steps get new idempotency keys, and its children run again. [Web] does not
// open it: for [Client.Restart], add sf.Web[workflow.Restart].
type Restart struct {
	// Force also restarts a run whose compensation has failed, or that has failed and got a Cancel.
	Force bool `json:"force,omitzero"`
}

// TypeName implements [sf.Named].
func (Restart) TypeName() string { return wire.RestartType }

// Status says where a run stands. As a message, the empty Status asks for that, as with
// sf.Ask[Order, workflow.Status, workflow.Status].
type Status struct {
	// State is running, done, failed, cancelled, or unknown if there is no run.
	State string `json:"state,omitzero"`
	// Waits names a few of the steps that the run waits for, and Since is its [Context.Now] or its end.
	Waits []string  `json:"waits,omitzero"`
	Since time.Time `json:"since,omitzero"`
	// Steps counts the steps that have begun, and Signals the signals that wait to be received.
	Steps   int `json:"steps,omitzero"`
	Signals int `json:"signals,omitzero"`
	// Shown is the value of [Context.Show].
	Shown json.RawMessage `json:"shown,omitzero"`
	// Version is the number of the code of a run that is under way.
	Version string `json:"version,omitzero"`
	// Reason says why the run has failed, or that it was cancelled.
	Reason string `json:"reason,omitzero"`
}

// TypeName implements [sf.Named].
func (Status) TypeName() string { return wire.StatusType }

// Done is the result of a timer, of an [Action], and of a workflow that returns only an error.
type Done struct{}

// TypeName implements [sf.Named].
func (Done) TypeName() string { return wire.DoneType }
