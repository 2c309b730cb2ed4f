package control

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// Action is what a Change does.
type Action string

// The actions.
const (
	ActionSetState    Action = "set-state"    // writes one value
	ActionDeleteState Action = "delete-state" // deletes one value, or a whole map
	ActionSetEntry    Action = "set-entry"    // writes one entry of a map
	ActionDeleteEntry Action = "delete-entry" // deletes one entry of a map
	ActionForget      Action = "forget"       // deletes all values, and the delayed messages of the address to itself
	ActionSend        Action = "send"         // sends a message to the address
	ActionRetry       Action = "retry"        // calls a failing address at once
	ActionSkip        Action = "skip"         // gives up the first message that waits; it goes to the dead-letter topic
	ActionPause       Action = "pause"        // keeps messages without calling the function
	ActionResume      Action = "resume"       // ends the pause
	ActionCancelTimer Action = "cancel-timer" // deletes a delayed message by its token
)

// ActionReload is that of an operator who lets workers read their module files again, in the audit.
const ActionReload = "reload-module"

// Absent is the Match of a write that must replace nothing. No ETag has a quote.
const Absent = `"absent"`

// Change is what an operator wants to have done to one address.
type Change struct {
	Action Action
	State  string // name of the value or the map
	Key    string // of the entry, in its stored form
	Type   string // type name of Value, or of the map whose entry is changed; empty for a known state: as it is
	Value  []byte
	Match  string // ETag that the value, or the message to be skipped, must have; "*": any that exists; empty: do not check
	Token  string // for ActionCancelTimer
	// States are the only states that a revert brings back; empty: all.
	States []string
	// Abandon gives up a call of the address that is in flight: its answer is dropped, and its messages are sent again. Without
	// it the change waits for the call, unless an attempt of that has failed already.
	Abandon bool
	// DryRun checks everything and changes nothing.
	DryRun bool
	// Masks selects the states whose values the caller may not see; nil: none. A revert writes them even if they are as they were: else
	// the caller could set one, and learn from a dry run whether that was its value. Likewise the deletion of an entry does not tell
	// whether there was one.
	Masks func(name string) bool

	Form   Form   // that asks; the zero value: none
	Caller string // who asks, for the audit record
	From   string // network address of the caller
}

// Form is a form of the console. Its change of an address is not made if the audit has it already.
type Form struct {
	Key   string
	Shown time.Time // by the clock of any worker
}

// Committed says where a change was written.
type Committed struct {
	Transaction string    `json:"transaction,omitempty" doc:"Id of the Kafka transaction; absent for a dry run"`
	Partition   int32     `json:"partition"`
	Time        time.Time `json:"time"`
	Done        string    `json:"done" doc:"What was done, or would be in a dry run, in one sentence"`

	Retry *workflow.RetryPreview `json:"retry,omitempty" doc:"For the dry run of a Retry, what the code of the workflow says of it"`
}
