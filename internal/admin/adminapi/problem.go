package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// answers say for each error of a worker which status it has and what to do.
var answers = []struct {
	err    error
	status int
	advice string
}{
	{control.ErrUnknown, http.StatusGatewayTimeout, "look at it before you repeat the change"},
	{control.ErrNotRunning, http.StatusServiceUnavailable, "try again in a second"},
	{control.ErrRestoring, http.StatusServiceUnavailable, "try again in a second"},
	{control.ErrNotOwned, http.StatusServiceUnavailable, "partitions are moving between workers; try again in a second"},
	{control.ErrNoGroup, http.StatusServiceUnavailable, "try again in a second"},
	{control.ErrNotWritten, http.StatusServiceUnavailable, "try again"},
	{control.ErrNotFound, http.StatusNotFound, ""},
	{control.ErrConflict, http.StatusPreconditionFailed, "read it again and send its ETag as If-Match"},
	{control.ErrEmbedded, http.StatusPreconditionFailed, "restart the program to apply changes"},
	{control.ErrBusy, http.StatusConflict, "try again later, or abandon the call with ?abandon=true"},
	{control.ErrInvalid, http.StatusUnprocessableEntity, ""},
	{context.DeadlineExceeded, http.StatusGatewayTimeout, "try again"},
}

// problem is the answer for an error of this worker, with what to do about it. what says what was asked for.
func problem(what string, err error) error {
	detail := what + ": " + err.Error()
	for _, a := range answers {
		if !errors.Is(err, a.err) {
			continue
		}
		if a.advice != "" {
			detail += "; " + a.advice
		}
		if a.status == http.StatusServiceUnavailable {
			return tryAgain(detail)
		}
		return huma.NewError(a.status, detail)
	}
	return huma.NewError(http.StatusInternalServerError, detail)
}

// tryAgain is the answer to a request that changed nothing, or may be repeated, and that may succeed in a second.
func tryAgain(detail string) error {
	return huma.ErrorWithHeaders(huma.Error503ServiceUnavailable(detail), http.Header{"Retry-After": {"1"}})
}

// statusFor is the status that problem answers with, for errors that are a part of an answer.
func statusFor(err error) int {
	for _, a := range answers {
		if errors.Is(err, a.err) {
			return a.status
		}
	}
	return http.StatusInternalServerError
}

// conflict is problem for changes that have no ETag: there is nothing to read again.
func conflict(what string, err error) error {
	if errors.Is(err, control.ErrConflict) {
		return huma.Error409Conflict(what + ": " + err.Error())
	}
	return problem(what, err)
}

// maxFaults is how many faults of a request are named: a list may have the same one in each of its lines.
const maxFaults = 10

// explain puts what is wrong with a request into one text. The values stay out: they may be large, and the sender has them.
func explain(_ huma.Context, _ string, answer any) (any, error) {
	model, ok := answer.(*huma.ErrorModel)
	if !ok || len(model.Errors) == 0 {
		return answer, nil
	}
	var faults []string
	more := len(model.Errors) - maxFaults
	if more > 0 {
		model.Errors = model.Errors[:maxFaults]
	}
	for _, fault := range model.Errors {
		fault.Value = nil
		faults = append(faults, strings.TrimPrefix(fmt.Sprintf("%s: %s", fault.Location, fault.Message), ": "))
	}
	if more > 0 {
		faults = append(faults, fmt.Sprintf("and %d more", more))
	}
	model.Detail = strings.Join(faults, "; ")
	return model, nil
}

// refuse answers with an error of problem where no handler of huma can return it.
func refuse(w http.ResponseWriter, err error) {
	var headers huma.HeadersError
	if errors.As(err, &headers) {
		for name, values := range headers.GetHeaders() {
			w.Header()[name] = values
		}
	}
	var status huma.StatusError
	errors.As(err, &status)
	writeProblem(w, status)
}

// writeProblem answers with an error where no huma operation does it.
func writeProblem(w http.ResponseWriter, err huma.StatusError) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(err.GetStatus())
	_ = json.NewEncoder(w).Encode(err) // the client has gone: nobody to tell
}
