package control

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Audit is what operators have changed. Every worker answers for the whole application.
type Audit interface {
	// Audit lists changes, the newest first.
	Audit(ctx context.Context, q AuditQuery) (AuditPage, error)
}

// AuditEntry tells of one change that was made. It has the names of what was changed, and neither values nor keys of maps.
type AuditEntry struct {
	Time     time.Time `json:"time"`
	Caller   string    `json:"caller" doc:"Who asked for it"`
	From     string    `json:"from,omitempty" doc:"Network address of the caller"`
	Worker   string    `json:"worker,omitempty" doc:"Worker that made it. What changes a function is made by every worker"`
	Action   string    `json:"action"`
	Address  string    `json:"address,omitempty" doc:"What was changed: namespace/name/id, or dead-letter/partition/offset"`
	Function string    `json:"function,omitempty" doc:"namespace/name of the function that was changed as a whole"`
	State    string    `json:"state,omitempty" doc:"Name of the value that was written or deleted"`
	Type     string    `json:"type,omitempty" doc:"Type name of what was written or sent"`
	Bytes    int       `json:"bytes,omitempty" doc:"Its size"`
	Token    string    `json:"token,omitempty" doc:"Token of the delayed message that was deleted"`
	Request  string    `json:"request,omitempty" doc:"Id of the HTTP request of the address that was retried or ended"`
	Form     string    `json:"form,omitempty" doc:"Identifies the form of the console that has asked for it, so that it counts once"`

	To     *time.Time `json:"to,omitempty" doc:"The time whose state was brought back"`
	States []string   `json:"states,omitempty" doc:"Names of the states that were brought back; absent if all were"`

	Values    int              `json:"values,omitempty" doc:"How many states were imported together"`
	Functions []FunctionValues `json:"functions,omitempty" doc:"Whose states these are. Of very many functions only some are named"`
}

// AuditQuery selects changes.
type AuditQuery struct {
	From, To time.Time         // From inclusive, To exclusive; zero: no bound
	Caller   string            // empty: all
	Function protocol.TypeName // changes of it, and of its addresses; the zero value: all
	After    *int64            // the Next of the page before; nil: from the newest
	Limit    int
	Until    time.Time // when to stop looking and return what was found
}

// AuditPage is a part of a list of changes.
type AuditPage struct {
	Changes []AuditEntry
	// Next is where the next page begins; nil means that this page is the last one. A page that ran out of time has Next and may
	// be empty.
	Next *int64
}

// changed says for each action what its caller did to an address, a dead letter or a function.
var changed = map[string]string{
	string(ActionSetState):               "wrote state %q of ",
	string(ActionDeleteState):            "deleted state %q of ",
	string(ActionSetEntry):               "wrote an entry of map %q of ",
	string(ActionDeleteEntry):            "deleted an entry of map %q of ",
	string(ActionForget):                 "deleted the states and timers of ",
	string(ActionRevert):                 "reverted the state of ",
	string(ActionCancelTimer):            "deleted a delayed message of ",
	string(ActionSend):                   "sent a message to ",
	string(ActionRetry):                  "retried ",
	string(ActionSkip):                   "skipped the first message of ",
	string(ActionPause):                  "paused ",
	string(ActionResume):                 "resumed ",
	string(ActionReplayLetter):           "replayed ",
	string(ActionDropLetter):             "dropped ",
	string(ActionRetryRequest):           "retried HTTP request %q of ",
	string(ActionEndRequest):             "ended HTTP request %q of ",
	string(FunctionPause) + "-function":  "paused ",
	string(FunctionResume) + "-function": "resumed ",
	string(FunctionRetry) + "-function":  "retried all failing addresses of ",
	ActionReload:                         "changed the module of worker ",
}

// Sentence tells who has changed what.
func (e *AuditEntry) Sentence() string {
	if e.Action == ActionImport {
		return e.Caller + " " + e.imported()
	}
	what, known := changed[e.Action]
	if !known {
		what = e.Action + " "
	}
	if len(e.States) > 0 {
		return fmt.Sprintf("%s reverted the states %q of %s", e.Caller, e.States, e.Address)
	}
	if strings.Contains(what, "%q") {
		what = fmt.Sprintf(what, cmp.Or(e.State, e.Request))
	}
	return e.Caller + " " + what + cmp.Or(e.Address, e.Function, e.Worker)
}
