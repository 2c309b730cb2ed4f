// Package workflow knows the format of workflows: the names and limits that the worker and the SDKs share, and how commands and the
// console read the stored states. It never writes those states.
//
// A state is known by its type, because a plain function may have a state of the same name. Unknown fields are ignored.
package workflow

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// RevertWarning is what an operator has to know who reverts a journal.
const RevertWarning = "this changes the journal of a workflow: the run sets its timers and makes its open requests again, and its open calls of plain " +
	"functions fail; its later steps are not undone, and may be taken again"

// The states of a run that has ended.
const (
	Done      = "done"
	Failed    = "failed"
	Cancelled = "cancelled"
)

// format is the newest format of a journal that this package knows.
const format = 5

// Run is what one address has stored. Status and Journal are nil unless a run is under way.
type Run struct {
	Status  *Status
	Journal *Journal
	Inbox   *Inbox
	Ended   *Ended
	History *Journal // of the last run whose steps were kept

	timers map[int]time.Time // by the index of their step
}

// Status says what a run waits for.
type Status struct {
	Waits   []string        `json:"waits"` // the names of a few steps, and then "and 7 more"
	Since   time.Time       `json:"since"`
	Shown   json.RawMessage `json:"shown"`
	Version string          `json:"version"`
}

// Journal has the steps of a run in the order in which they began. Its times are milliseconds since 1970. Start and Steps are complete only after
// Run.ReadPages.
type Journal struct {
	Format int      `json:"format"`
	Run    string   `json:"run"`
	Began  int64    `json:"began"`
	Asked  string   `json:"asked"` // a digest of the first start, which stays after a restart; empty for a start that has waited for its turn
	Start  *Message `json:"start"`
	Steps  []Step   `json:"steps"`
	Epoch  int      `json:"epoch"` // how often the run was retried
	Pages  []int    `json:"pages"` // their sizes in bytes
	End    End      `json:"end"`   // of a history
	First  string   `json:"first"` // as in End
	// Version is the highest version= of the workflow that has written to the journal. It is left out if it is 1.
	Version int64 `json:"version"`
	// Cancelled says that the code has gone on after a Cancel, and has then restarted.
	Cancelled bool `json:"cancelled"`
	// Older are the histories of earlier failed runs of a queue, the oldest first. They have no pages.
	Older []*Journal `json:"earlier"`
}

// Step is one entry of a journal.
type Step struct {
	Index  int      `json:"n"` // format 1 has none
	Name   string   `json:"name"`
	Turn   int      `json:"turn"` // how many results had come when the step began
	Done   int      `json:"done"` // the number of its result, from 1; 0: it has none
	At     int64    `json:"at"`   // when its result came
	Due    int64    `json:"due"`  // of a timer, or of the pause before the next attempt
	Left   bool     `json:"left"` // a time-out whose block was left in time, or a step that was taken back
	Result *Message `json:"result"`
	Full   bool     `json:"full"` // the journal had no room for the result
	Undo   bool     `json:"undo"` // it began while the code handled an exception, or behind the fatal one
	Key    string   `json:"key"`  // its branch, its block and its name
	// Retry is keep or repeat for a step in another branch than the failed one. It counts only for a retry from the step of the end.
	Retry string `json:"retry"`

	// These are of a step function.
	Failures int    `json:"failures"` // how many attempts have failed
	Error    string `json:"error"`    // of the last attempt that failed
	Took     int64  `json:"took"`     // milliseconds of the last attempt
	Held     bool   `json:"held"`     // no attempt is planned, as after a time-out
}

// The kinds of steps that have an effect outside the run, and that of the entry which notes a Cancel.
const (
	runStep     = "run"
	callStep    = "call"
	requestStep = "request"
	sendStep    = "send"
	publishStep = "publish"
	cancelStep  = "cancel"
)

// is reports whether the step is of one of the kinds. The kind is the first word of the name.
func (s *Step) is(kinds ...string) bool {
	kind, _, _ := strings.Cut(s.Name, " ")
	return slices.Contains(kinds, kind)
}

func (s *Step) hasFailed() bool { return s.Result != nil && s.Result.Type == FailureType }

// failure is the value of a result of FailureType.
type failure struct {
	Reason string `json:"reason"`
}

// Inbox has the signals that were not received yet, and the starts that wait for their turn.
type Inbox struct {
	Signals []struct {
		Type string `json:"type"`
		Run  string `json:"run"` // of a start
	} `json:"signals"`
	// Left counts by type those that found no room and go round as delayed messages, and Back those of them that were taken in.
	Left map[string]int `json:"left"`
	Back map[string]int `json:"back"`
}

// Unread counts what waits in the inbox or on its way round.
func (r *Run) Unread() (signals, starts int) {
	if r.Inbox == nil {
		return 0, 0
	}
	counts, isStart := map[string]int{}, map[string]bool{}
	if r.Journal != nil && r.Journal.Start != nil {
		isStart[r.Journal.Start.Type] = true
	}
	for _, m := range r.Inbox.Signals {
		counts[m.Type]++
		isStart[m.Type] = m.Run != ""
	}
	for typename, left := range r.Inbox.Left {
		counts[typename] += left - r.Inbox.Back[typename]
	}
	delete(counts, CancelType) // see CancelWaits
	for typename, n := range counts {
		if isStart[typename] {
			starts += n
		} else {
			signals += n
		}
	}
	return signals, starts
}

// CancelWaits reports whether a Cancel has come before the start, and is kept for it.
func (r *Run) CancelWaits() bool {
	if r.Inbox == nil {
		return false
	}
	for _, m := range r.Inbox.Signals {
		if m.Type == CancelType {
			return true
		}
	}
	return false
}

// CancelNote tells of a Cancel that the state of the run does not show. It is empty if there is none.
func (r *Run) CancelNote() string {
	switch ended := r.Outcome(); {
	case r.CancelWaits() && ended != nil:
		return "one came after the end, and will cancel the next run if that start was written before it"
	case r.CancelWaits():
		return "one is kept, and will cancel the run at its start"
	case ended != nil && ended.Cancel, r.Journal != nil && r.Journal.Cancelled:
		return "one has come, and has not ended the run"
	}
	return ""
}

// Ended is how the last run of an address has ended.
type Ended struct {
	State  string          `json:"state"` // done, failed or cancelled
	At     int64           `json:"at"`
	Asked  string          `json:"asked"` // as in the journal
	Result *Message        `json:"result"`
	Unread int             `json:"unread"`
	Shown  json.RawMessage `json:"shown"`
	Run    string          `json:"run"`    // SDKs that write format 1 leave it out
	Ends   []End           `json:"ends"`   // of all runs that ended in the call that wrote the state
	Cancel bool            `json:"cancel"` // a Cancel has come, and has not been the cause of the end
}

// Message is a value with its type. It has Bytes if the value is no JSON.
type Message struct {
	Type  string          `json:"type"`
	Value json.RawMessage `json:"value,omitempty"`
	Bytes []byte          `json:"bytes,omitempty"`
}

// Text is the type and the value for people to read. It is empty for no message.
func (m *Message) Text() string {
	switch {
	case m == nil:
		return ""
	case m.Type == BareType:
		return plainText(m.Value, 0)
	case len(m.Bytes) > 0:
		return m.Type + " base64:" + base64.StdEncoding.EncodeToString(m.Bytes)
	case len(m.Value) > 0:
		return m.Type + " " + plainText(m.Value, 0)
	}
	return m.Type
}

// Cancel is the message of type CancelType.
type Cancel struct {
	Force bool `json:"force,omitempty"`
	// Number says which Cancel of the run this is meant to be, from 1. A run that has got so many ignores it.
	Number int `json:"number,omitempty"`
}

// IsState reports whether Run.Add reads the states of a type.
func IsState(typename string) bool {
	return typename == StatusType || typename == JournalType || typename == InboxType || typename == EndedType || typename == HistoryType
}

// Add reads one state of the address, and ignores those of other types.
func (r *Run) Add(typename string, value []byte) (err error) {
	switch typename {
	case StatusType:
		r.Status, err = read[Status]("status", value)
	case InboxType:
		r.Inbox, err = read[Inbox]("inbox", value)
	case EndedType:
		r.Ended, err = read[Ended]("end", value)
	case HistoryType:
		if err = checkFormat(value); err == nil {
			r.History, err = read[Journal]("history", value)
		}
	case JournalType:
		if err = checkFormat(value); err == nil {
			r.Journal, err = read[Journal]("journal", value)
		}
	}
	return err
}

func read[T any](what string, value []byte) (*T, error) {
	found := new(T)
	if err := json.Unmarshal(value, found); err != nil {
		return nil, fmt.Errorf("the %s of the run cannot be read: %w", what, err)
	}
	return found, nil
}

// checkFormat looks at the format alone, because all other fields may mean something else in a newer one.
func checkFormat(journal []byte) error {
	rest, isUsual := bytes.CutPrefix(journal, []byte(`{"format":`)) // as the SDKs write it
	if isUsual && len(rest) > 1 && rest[0] >= '1' && rest[0] <= '0'+format && rest[1] == ',' {
		return nil
	}
	head, err := read[struct{ Format int }]("journal", journal)
	switch {
	case err != nil:
		return err
	case head.Format > format:
		return fmt.Errorf("the journal has format %d, and this program knows up to %d: use a newer one", head.Format, format)
	case head.Format < 1:
		return fmt.Errorf("the journal of the run cannot be read: it names no format, such as %d", format)
	}
	return nil
}
