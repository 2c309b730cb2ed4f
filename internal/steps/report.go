package steps

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// A Report ends an attempt. Its status is 200 even after a failure, so that it holds up no other request.
type Report struct {
	Took  int64           `json:"took"` // in milliseconds
	Value json.RawMessage `json:"value,omitempty"`
	Error string          `json:"error,omitempty"`
	// Failure is the value of a workflow.FailureType, if the step has failed on purpose.
	Failure json.RawMessage `json:"failure,omitempty"`
	// Final says that another attempt would be of no use.
	Final bool `json:"final,omitempty"`
	// Busy is a duration of ISO 8601. If it is set, the attempt does not count.
	Busy string `json:"busy,omitempty"`
	// Stuck tells the worker that a refusal as Busy is no healthy queue.
	Stuck bool `json:"stuck,omitempty"`
	// Place is where a panic was raised.
	Place string `json:"place,omitempty"`
	// Stopped says that a Stop has caused the error.
	Stopped bool `json:"stopped,omitempty"`
}

const (
	longestError = 1000
	longestBusy  = 24 * time.Hour
	// notRunPause follows a request that the server or a proxy has refused.
	notRunPause = 5 * time.Second
)

// Busy returns the report of an attempt that does not count. The next attempt follows after at least
// a second and at most a day.
func Busy(text string, after time.Duration) Report {
	seconds := min(max(after, time.Second), longestBusy).Round(time.Millisecond).Seconds()
	return Report{Error: text, Busy: "PT" + strconv.FormatFloat(seconds, 'f', -1, 64) + "S"}
}

// Pause returns the time that a report of Busy asks for.
func (r *Report) Pause() (d time.Duration, isBusy bool) {
	if r.Busy == "" {
		return 0, false
	}
	d, err := time.ParseDuration(strings.ToLower(strings.TrimPrefix(r.Busy, "PT")))
	if err != nil { // Python writes the longest pause as P1D.
		return longestBusy, true
	}
	return d, true
}

// bounded returns a report that fits into a journal. A result that cannot be stored ends the attempts,
// because each further one would be paid for in vain.
func (r Report) bounded() Report {
	if size := len(r.Value); size > workflow.ResultBytes {
		const text = "its result has %d bytes, and %d are allowed: store it elsewhere, and return where it is"
		return Report{Error: fmt.Sprintf(text, size, workflow.ResultBytes), Final: true}
	}
	r.Error = cut(r.Error, longestError)
	return r
}

func (r Report) encode() []byte {
	text, err := json.Marshal(r)
	if err != nil {
		return Report{Took: r.Took, Error: cut("its result cannot be stored: "+err.Error(), longestError), Final: true}.encode()
	}
	return text
}

func cut(text string, length int) string {
	return strings.ToValidUTF8(text[:min(len(text), length)], "")
}

// notRun are the statuses by which a server or a proxy says that it has not run the step.
var notRun = []int{301, 302, 303, 307, 308, 400, 401, 403, 404, 405, 407, 421, 429, 503}

// ReportIn returns what the worker's answer to a request says of the attempt. Fault is the answer's
// error, and text and body are its content.
func ReportIn(status int, fault, text string, body []byte) (report Report) {
	if status == http.StatusOK && fault == "" {
		if json.Unmarshal(body, &report) != nil || report.Value == nil && report.Error == "" && report.Failure == nil {
			return Report{Error: "its outcome is unknown: the answer is none of a step, or its type is not application/octet-stream"}
		}
		return report
	}
	said := cmp.Or(fault, strings.TrimSpace(fmt.Sprintf("status %d %s", status, cut(text, 300))))
	// Envoy says this in a 503 after which the step may have run.
	hasBroken := strings.Contains(text, "reset reason: connection termination") || strings.Contains(text, "reset reason: remote reset")
	switch {
	case slices.Contains(notRun, status) && !hasBroken:
		// A deployment or an operator mends this, so the run waits as it would for a function.
		return Busy("the server of the functions has not run it: "+said, notRunPause)
	case status == http.StatusRequestEntityTooLarge:
		return Report{Error: "its arguments are too large for the server of the functions, or for a proxy before it: " + said, Final: true}
	case fault == "too-large":
		return Report{Error: "its result is too large for maxAnswer of its egress, or for the application's topics", Final: true}
	case fault == "ended":
		return Report{Error: "an operator has ended its request, and its outcome is unknown", Final: true}
	}
	return Report{Error: "its outcome is unknown, because its request has failed: " + said}
}
