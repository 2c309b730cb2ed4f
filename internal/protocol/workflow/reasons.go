package workflow

// The first words of the reasons that the engines and the worker give to failures, as formats for
// fmt.Sprintf. By them, FailedUnexpectedly tells an outage from a declined card. The texts are part of
// the stored format. Unlike a flag, they are in the ends that every release has stored, and pass from a run to its caller.
const (
	ReasonStepFailed     = "the step %s failed in attempt %d: "
	ReasonNotBegun       = "the step has not begun, because its wf.gather"
	ReasonJournalFull    = "the journal is full: "
	ReasonNoRoom         = "the journal has no room for "
	ReasonUnknownOutcome = `the outcome of "%s" is unknown, because `
	ReasonTimeout        = "it was not done in time"
	ReasonNotProcessed   = "%s has not processed the call: the message "
	ReasonDeadlock       = "deadlock: %s would wait for itself"
	ReasonEnded          = "the run has ended"
	ReasonNotRetried     = "the run is not retried: "
	ReasonOtherStart     = "the run of this id was started with another message"
	ReasonNoRun          = "there is no such run"
	ReasonUnreadable     = "a message of the type %s cannot be read: "
	ReasonTooManyCallers = "too many wait for the result: "
	ReasonInboxFull      = "too many signals and starts wait for this run: "
	ReasonTooLarge       = "a start or a signal may have %d bytes: "
)

// engineReasons are all of these.
var engineReasons = []string{
	ReasonStepFailed, ReasonNotBegun, ReasonJournalFull, ReasonNoRoom, ReasonUnknownOutcome, ReasonTimeout, ReasonNotProcessed, ReasonDeadlock,
	ReasonEnded, ReasonNotRetried, ReasonOtherStart, ReasonNoRun, ReasonUnreadable, ReasonTooManyCallers, ReasonInboxFull, ReasonTooLarge,
}

// WaitsForNewer is in the error of a call whose server has a lower version of the workflow than the run.
const WaitsForNewer = "the run waits for newer code"
