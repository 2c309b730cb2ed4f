// Package steps runs the attempts of the steps of workflows in Go, for a worker that asks over HTTP
// or in its own process.
//
// An attempt is a request of an HTTP egress, because only requests wait for the commit. The worker's
// side of the exchange is in internal/worker/httpout/exchange.go.
package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

const (
	// margin is how much longer than a step's time-out the worker waits for the report.
	margin = 10 * time.Second
	// longestDrain is how long a worker or a server that stops waits for an attempt by default.
	longestDrain = 2 * time.Minute
	// defaultLosses is Step.Losses if that is 0.
	defaultLosses = 5
)

// A Request asks for one attempt.
type Request struct {
	Step      string          `json:"step"` // stands first: see RequestPrefix
	Key       string          `json:"key"`
	Attempt   int             `json:"attempt"`
	Tag       string          `json:"tag"`
	Arguments json.RawMessage `json:"arguments"`
}

// Epoch counts the retries of the request's run. The tag is RUN.INDEX.EPOCH.ROUND, or RUN.INDEX if the
// last two are 0.
func (r *Request) Epoch() string {
	if parts := strings.Split(r.Tag, "."); len(parts) > 2 {
		return parts[2]
	}
	return "0"
}

// A Stop cancels the attempt with its key and its tag.
type Stop struct {
	Step *struct{} `json:"step"` // stands first, and stays nil: see stopPrefix
	Key  string    `json:"key"`
	Tag  string    `json:"tag"`
}

// A Step is a step function without its Go types.
type Step struct {
	Namespace, Name string
	Timeout         time.Duration
	// Concurrent is how many attempts run at once, in all workers and also in each process.
	Concurrent int
	// Losses is how often the worker repeats a request whose server has died before the report.
	Losses int
	// Cancellable lets a Stop, or the end of the last connection, cancel the context of an attempt.
	Cancellable bool
	// Bind reads the arguments of a request, and returns the call. An error means that the arguments
	// are for another version of the step.
	Bind func(r *Request) (func(context.Context) Report, error)
}

// Egress is the id of the HTTP egress that makes the step's requests.
func (s *Step) Egress() string { return s.Namespace + "/step." + s.Name }

// EgressKeys returns the spec of that egress in a module. Endpoint names the functions whose server
// has the step. The keys are those of _app/module.py in the Python SDK.
func (s *Step) EgressKeys(endpoint string) map[string]any {
	return map[string]any{
		"id": s.Egress(), "endpoint": endpoint, "concurrent": s.Concurrent, "perAddress": s.Concurrent,
		"timeout": inSeconds(s.Timeout + margin), "drain": inSeconds(s.drainTime()), "maxAnswer": "1mb",
		"maxAttempts": cmp.Or(s.Losses, defaultLosses), // The workflow counts the attempts of the step.
		"giveUpAfter": "365d",                          // A step outlasts an outage of the server, as a call does.
	}
}

func (s *Step) drainTime() time.Duration { return min(s.Timeout+margin, longestDrain) }

// inSeconds rounds up, so that the worker never waits less than the step may take.
func inSeconds(d time.Duration) string { return fmt.Sprintf("%ds", (d+time.Second-1)/time.Second) }
