package workflow

import (
	"regexp"
	"strings"
)

// engineReason matches the reasons that the SDK and the worker give to failures. The texts are part of
// the stored format. Unlike a flag, they also come from released SDKs, and pass from a run to its caller.
var engineReason = regexp.MustCompile(`(?s)^(` + strings.Join([]string{
	`the step .+ failed in attempt \d+: `,
	`the step has not begun, because its wf.gather`,
	`the journal (is full: |has no room for )`,
	`the outcome of ".+" is unknown, because `,
	`it was not done in time`,
	`.+ has not processed the call: the message `,
	`deadlock: .+ would wait for itself`,
	`the run (has ended|is not retried: |of this id was started with another message)`,
	`there is no such run`,
	`a message of the type \S+ cannot be read: `,
	`too many (wait for the result|signals and starts wait for this run): `,
	`a start or a signal may have \d+ bytes: `,
}, "|") + `)`)

// FailedUnexpectedly reports whether a run has failed without the application having raised its own
// Failed, as it does for a declined card. The row must still have its reason.
func (r *Row) FailedUnexpectedly() bool {
	invalidStart := r.Version == "" && r.Steps == 0 && !r.Began.IsZero()
	return r.State == Failed && (invalidStart || engineReason.MatchString(r.Reason))
}
