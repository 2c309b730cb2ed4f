package workflow

import "github.com/statefun-kafka/statefun-kafka/internal/protocol"

// This file has the names on which the worker and the engines of both languages agree. They are in
// stored data, so none can change. TestPythonHasTheSameNames compares them with Python's.

// The types of a workflow's states.
const (
	StatusType  = "statefun.workflow/Status" // also of the message that asks for the status
	JournalType = "statefun.workflow/Journal"
	InboxType   = "statefun.workflow/Inbox"
	EndedType   = "statefun.workflow/Ended"
	HistoryType = "statefun.workflow/History"
	PageType    = "statefun.workflow/Page"
)

// The types of the messages to a run. WakeType is that of the delayed message that ends a timer.
const (
	RetryType   = "statefun.workflow/Retry"
	RestartType = "statefun.workflow/Restart"
	CancelType  = "statefun.workflow/Cancel"
	ResultType  = "statefun.workflow/Result"
	WakeType    = protocol.WakeType
)

// The types of results.
const (
	FailureType = "statefun.workflow/Failure"
	// DoneType is that of a workflow that returns nothing.
	DoneType = "statefun.workflow/Done"
	// ReturnedType is that of a workflow's result that is no message, such as a list.
	ReturnedType = "statefun.workflow/Returned"
	// BareType is that of the result of a step function.
	BareType = "json"
)

// The names of the states. A run has StatusState and JournalState while it is under way, and EndedState
// afterwards. HistoryState can outlast both. EarlyState is the inbox while no run is under way.
// The journal and the history have pages: journal_1, journal_2, and so on.
const (
	StatusState  = "status"
	JournalState = "journal"
	InboxState   = "inbox"
	EarlyState   = "early"
	EndedState   = "ended"
	HistoryState = "history"
)

// The headers of messages.
const (
	// CallHeader is on a call of a workflow. A reply that has its value as ReplyHeader is matched to
	// exactly that call.
	CallHeader  = "statefun.workflow/call"
	ReplyHeader = "statefun.workflow/reply-to"
	// WaitingHeader tells a call from a message that needs no reply. It has the digests of the addresses
	// that wait, and ends with that of the caller.
	WaitingHeader = "statefun.workflow/waiting"
	// VersionHeader is on a start, and has the numbered version that its sender knows of the workflow.
	VersionHeader = "statefun.workflow/version"
	// AgainHeader is on a start that begins a new run if the last one has failed.
	AgainHeader = "statefun.workflow/again"
	// AnewHeader names the Restart that has begun the sender. A workflow whose last run has ended without that name runs again.
	AnewHeader = "statefun.workflow/anew"
	// AnewVersion stands before the number in VersionHeader if the message has AnewHeader. A server of 0.9.0
	// would answer with work that may be undone. It takes the digits for a version that it lacks, and waits.
	AnewVersion = "10000000000000000000"
	// FiredHeader is on a timer, and says when it was due and when it fired.
	FiredHeader = protocol.FiredHeader
	// PurposeHeader is on the message of a typed client, and says what that client asks for.
	PurposeHeader = "statefun.workflow/client"
	// RefusedHeader is on the answer by which a workflow refuses the message of a web client. The worker
	// keeps that message as a dead letter, unless its client still waits.
	RefusedHeader = "statefun.workflow/refused"
	// UntakenHeader is on a message that no code has taken, and which a workflow sends to its own address.
	// The worker keeps it as a dead letter, with the value of the header as the reason.
	UntakenHeader = "statefun.workflow/untaken"
)

// ReplyToWindow is the value of ReplyHeader in a reply to a window that does not take its type.
const ReplyToWindow = "window"

// The values of PurposeHeader.
const (
	PurposeStart  = "start"  // is answered when it is accepted, and not when the run ends
	PurposeSignal = "signal" // is refused if there is no run
	PurposeOther  = "workflow"
)

// The headers of a request to an HTTP egress. A function sets them on the request's value, and the
// request's row keeps them.
const (
	// OverlapHeader marks a request that need not wait for other marked requests of its address.
	OverlapHeader = "statefun.http/overlap"
	// RunHeader has RUN.EPOCH of a run that does not want the request once it has ended as failed or cancelled.
	RunHeader = "statefun.http/run"
	// StopHeader marks the request that cancels a step.
	StopHeader = "statefun.http/stop"
)

// The HTTP headers of a workflow's answer to a typed client.
const (
	// OutcomeHeader tells the answers of the engine from the result of a run.
	OutcomeHeader   = "statefun-workflow"
	OutcomeAccepted = "accepted"
	OutcomeFailure  = "failure"
	// StateHeader says that a failure is that of a cancelled run.
	StateHeader = "statefun-run-state"
)
