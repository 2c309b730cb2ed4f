package workflow

import (
	"encoding/json"
	"strings"
	"time"
)

// A run has StatusState while it is under way, and EndedState afterwards.
const (
	StatusState = "status"
	EndedState  = "ended"
)

// StatusOfEnd makes a value of StatusType from one of EndedType, as the SDK does when it is asked for the status. It leaves out the result.
func StatusOfEnd(value []byte) ([]byte, error) {
	ended, err := read[Ended]("end", value)
	if err != nil {
		return nil, err
	}
	var reason string
	if ended.Result != nil && ended.State != Done {
		failed, err := read[failure]("failure", ended.Result.Value)
		if err != nil {
			return nil, err
		}
		reason = failed.Reason
	}
	if ended.Cancel && reason == "" {
		reason = "it was cancelled, but has gone on to its end"
	} else if ended.Cancel {
		reason += " (it was also cancelled)"
	}
	since := strings.TrimSuffix(time.UnixMilli(ended.At).UTC().Format("2006-01-02T15:04:05.000000"), ".000000") + "Z"
	return json.Marshal(struct {
		State  string          `json:"state"`
		Since  string          `json:"since"`
		Shown  json.RawMessage `json:"shown,omitempty"`
		Reason string          `json:"reason,omitempty"`
	}{ended.State, since, ended.Shown, reason})
}

// WaitsForNewerCode reports whether the error of a call says that the server is older than the run:
// its workflow has a lower version=, or its SDK does not know the format of the journal.
func WaitsForNewerCode(failure string) bool {
	return strings.Contains(failure, "the run waits for newer code") || strings.Contains(failure, "upgrade the package statefun-kafka")
}
