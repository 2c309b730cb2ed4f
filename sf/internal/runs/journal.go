package runs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// This file has what a run stores. docs/internals/workflows.md explains the fields.

// A journal has the lowest format that can say all that it has.
const (
	plainFormat   = 2
	versionFormat = 3 // It has a Version.
	spentFormat   = 4 // It has Spent.
	anewFormat    = 5 // It has Anew, or waits for steps after its code has ended.
)

type journal struct {
	Format   int            `json:"format"` // stands first, where the worker looks for it
	Run      string         `json:"run"`
	Began    int64          `json:"began"`
	Asked    string         `json:"asked"`
	Alike    string         `json:"alike,omitzero"` // see startDigests
	Start    *packed        `json:"start"`
	Waiting  string         `json:"waiting,omitzero"`
	Callers  []*caller      `json:"callers,omitempty"`
	Steps    []*entry       `json:"steps,omitempty"`
	Rules    int            `json:"rules,omitzero"`
	Epoch    int            `json:"epoch,omitzero"`
	Renewed  map[string]int `json:"renewed,omitempty"`
	Spent    *spent         `json:"spent,omitzero"`
	First    string         `json:"first,omitzero"`
	Reverted bool           `json:"reverted,omitzero"`
	Pages    []int          `json:"pages,omitempty"`
	Sum      uint32         `json:"sum,omitzero"`
	Lines    int            `json:"lines,omitzero"`
	Version  int            `json:"version,omitzero"`
	Anew     string         `json:"anew,omitzero"` // names the Restart that has begun this run or its caller

	// Only a history has these.
	End    *wire.End `json:"end,omitzero"`
	Unread []*packed `json:"unread,omitempty"`
	Ahead  int       `json:"ahead,omitzero"` // how many of Unread came before the end
	Round  *inbox    `json:"round,omitzero"` // counts the signals that are in the overflow

	changed map[int]bool // the entries that the pages do not have as they are now
}

// An entry is a step, or a Cancel.
type entry struct {
	Name     string  `json:"name"`
	Turn     int     `json:"turn,omitzero"`
	Input    string  `json:"input,omitzero"`
	Due      int64   `json:"due,omitzero"`
	Left     bool    `json:"left,omitzero"`
	Done     int     `json:"done,omitzero"`
	At       int64   `json:"at,omitzero"`
	Result   *packed `json:"result,omitzero"`
	Full     bool    `json:"full,omitzero"`
	Index    int     `json:"n,omitzero"`
	Undo     bool    `json:"undo,omitzero"`
	Failures int     `json:"failures,omitzero"`
	Round    int     `json:"round,omitzero"`
	Error    string  `json:"error,omitzero"`
	Took     int64   `json:"took,omitzero"`
	Key      string  `json:"key,omitzero"`
	OwnKey   string  `json:"own_key,omitzero"`
	Spent    *spent  `json:"spent,omitzero"` // only in the line that has the start

	raisedAt int // how many steps had begun when the code first got the failure of this one
}

// The first word of an entry's name is its kind.
const (
	kindRun     = "run"
	kindCall    = "call"
	kindSend    = "send"
	kindPublish = "publish"
	kindReceive = "receive"
	kindSleep   = "sleep"
	kindTimeout = "timeout"
	kindCancel  = "cancel"
)

// An ended is how the last run of an address has ended.
type ended struct {
	State   string          `json:"state"`
	At      int64           `json:"at"`
	Asked   string          `json:"asked"`
	Alike   string          `json:"alike,omitzero"`
	Result  *packed         `json:"result,omitzero"`
	Unread  int             `json:"unread,omitzero"`
	Shown   json.RawMessage `json:"shown,omitzero"`
	Run     string          `json:"run"`
	First   string          `json:"first,omitzero"`
	Cancel  bool            `json:"cancel,omitzero"`
	Failure *packed         `json:"failure,omitzero"`
	Anew    string          `json:"anew,omitzero"`
	Ends    []*wire.End     `json:"ends,omitempty"`
}

func (e *entry) is(kinds ...string) bool {
	kind, _, _ := strings.Cut(e.Name, " ")
	return slices.Contains(kinds, kind)
}

func (e *entry) asks() bool     { return e.is(kindRun, kindCall) }
func (e *entry) isTimer() bool  { return e.is(kindSleep, kindTimeout) }
func (e *entry) isOneWay() bool { return e.is(kindSend, kindPublish) }
func (e *entry) isOpen() bool   { return e.Done == 0 && !e.Left }
func (e *entry) hasFailed() bool {
	return e.Full || e.Result != nil && e.Result.Type == wire.FailureType
}

func byResult(a, b *entry) int { return a.Done - b.Done }

func (j *journal) version() int { return cmp.Or(j.Version, 1) }

// raiseFormat keeps the rules, which decide how a run behaves.
func (j *journal) raiseFormat(format int) { j.Format, j.Rules = max(j.Format, format), plainFormat }

// tag is how an answer or a timer names its step. The epoch and the round keep a late one from matching.
func (j *journal) tag(e *entry) string {
	if j.Epoch+e.Round == 0 {
		return j.Run + "." + strconv.Itoa(e.Index)
	}
	return fmt.Sprintf("%s.%d.%d.%d", j.Run, e.Index, j.Epoch, e.Round)
}

// parseTag returns the index -1 for a text that is no tag.
func parseTag(tag string) (run string, index, epoch int) {
	parts := append(strings.Split(tag, "."), "", "")
	index, err := strconv.Atoi(parts[1])
	if err != nil {
		return "", -1, 0
	}
	epoch, _ = strconv.Atoi(parts[2]) // The first epoch has none.
	return parts[0], index, epoch
}

// open returns the step with a tag, unless it has its result.
func (j *journal) open(tag string) *entry {
	_, i, _ := parseTag(tag)
	if i < 0 || i >= len(j.Steps) || !j.Steps[i].isOpen() || j.tag(j.Steps[i]) != tag {
		return nil
	}
	return j.Steps[i]
}

func (j *journal) add(e *entry) *entry {
	e.Index, j.Steps = len(j.Steps), append(j.Steps, e)
	return j.change(e)
}

// change notes that an entry has to be written.
func (j *journal) change(e *entry) *entry {
	if j.changed == nil {
		j.changed = map[int]bool{}
	}
	j.changed[e.Index] = true
	return e
}

func numbered(text string, number int) string {
	if number == 1 {
		return text
	}
	return text + " #" + strconv.Itoa(number)
}
