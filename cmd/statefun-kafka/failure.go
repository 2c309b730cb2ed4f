package main

import (
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// The exit codes of the commands that ask a running application, beside exitOK, exitFailure and exitUsage.
const (
	exitUnavailable = 3 // nothing answers, or the application cannot answer at the moment
	exitForbidden   = 4 // the API wants a token, or one with more rights
	exitNotFound    = 5 // what was asked for does not exist
	exitConflict    = 6 // it is not as the change needs it, or was changed in the meantime
	exitPartly      = 7 // a part is missing from the answer, or some of several changes failed
	exitUnknown     = 8 // it is not known whether a change was made
)

// exitCodes are those for the errors of the admin API's client.
var exitCodes = map[client.Kind]int{
	client.Failed: exitFailure, client.Invalid: exitUsage, client.Unavailable: exitUnavailable, client.Forbidden: exitForbidden,
	client.NotFound: exitNotFound, client.Conflict: exitConflict, client.Unknown: exitUnknown,
}

// remedies are the flags that help where the client names a remedy.
var remedies = map[client.Remedy]string{
	client.GiveToken:       "give it with --token-file FILE",
	client.GiveCertificate: "give it with --client-cert FILE and --client-key FILE",
	client.UseTLS:          "write https:// in --admin",
	client.UseNoTLS:        "write http:// in --admin",
	client.StartWorker:     "is a worker running? The commands run and dev log their address as admin=HOST:PORT; give it with --admin http://HOST:PORT",
	client.CheckURL:        "check that it is the admin address of a worker, or ask another worker with --admin",
}

// parameter is what the API calls a value that came from the flag of the same name.
var parameter = regexp.MustCompile(`^query\.(\w+): `)

// tell is the text of an error. What the admin API has written is on one line, with the flags in place of its parameters.
func tell(err error) string {
	var f *failure
	var e *client.Error
	if errors.As(err, &f) || !errors.As(err, &e) {
		return err.Error()
	}
	detail := prose(parameter.ReplaceAllString(e.Detail, "--$1: "))
	if remedy := remedies[e.Remedy]; remedy != "" {
		detail += ": " + remedy
	}
	return strings.Replace(err.Error(), e.Detail, detail, 1)
}

// failure is an error as scripts get it: the fields of RFC 9457, and the exit code.
type failure struct {
	Title    string `json:"title"`
	Status   int    `json:"status,omitempty"`
	Detail   string `json:"detail"`
	ExitCode int    `json:"exitCode"`
	err      error  `json:"-"`
}

// Error is the part for people.
func (f *failure) Error() string { return prose(f.Detail) }

// Unwrap gives the reason, if there is another error behind it.
func (f *failure) Unwrap() error { return f.err }

// asFailure gives every error the form for scripts.
func asFailure(err error, code int, text string) *failure {
	shown := failure{Title: "Failed"}
	var f *failure
	var e *client.Error
	switch {
	case errors.As(err, &f):
		shown = *f
	case errors.As(err, &e):
		shown.Title, shown.Status = e.Title, e.Status
	case code == exitUsage:
		shown.Title = "Wrong usage"
	}
	shown.Detail, shown.ExitCode = text, code
	return &shown
}

// exitCodeOf is the exit code for an error of a command line that was understood.
func exitCodeOf(err error) int {
	var f *failure
	var e *client.Error
	var usage usageError
	var invalid module.Errors
	switch {
	case errors.As(err, &f):
		return f.ExitCode
	case errors.As(err, &e):
		return exitCodes[e.Kind]
	case errors.As(err, &usage), errors.As(err, &invalid):
		return exitUsage
	}
	return exitFailure
}

// told is an error of which the document tells that the command has printed.
type told struct{ error }

// Unwrap gives the error itself.
func (t told) Unwrap() error { return t.error }

func asPrinted(err error) error { return told{err} }

// jsonFailures is the annotation of the commands that print a failure as a JSON document, if that is their output. Its value says
// what asks for JSON.
const jsonFailures = "json-failures"

const (
	byFlagOrVariable = "flag or variable"
	// byFlag is for commands that are older than their flag --output: the variable may be set for others.
	byFlag = "flag"
)

func printsJSON(cmd *cobra.Command, when string) {
	cmd.Annotations = map[string]string{jsonFailures: when}
}

// printFailure writes an error to standard output for scripts, unless the output tells of it already.
func (p *program) printFailure(cmd *cobra.Command, args []string, err error, understood bool) {
	when := cmd.Annotations[jsonFailures]
	if when == "" || !p.wantsJSON(args, when) || errors.Is(err, errReported) || errors.As(err, &told{}) {
		return
	}
	code := exitUsage
	if understood {
		code = exitCodeOf(err)
	}
	_ = printDocument(p.out, asFailure(err, code, p.say(err))) // standard error has it as well
}

// wantsJSON reads the arguments itself: the error may be that the flags cannot be read.
func (p *program) wantsJSON(args []string, when string) bool {
	format := ""
	if when == byFlagOrVariable {
		format, _ = p.lookupEnv(variable("output"))
	}
	for i, arg := range args {
		switch value, long := strings.CutPrefix(arg, "--output="); {
		case arg == "--":
			return format == "json"
		case long:
			format = value
		case (arg == "--output" || arg == "-o") && i+1 < len(args):
			format = args[i+1]
		case strings.HasPrefix(arg, "-o") && !strings.HasPrefix(arg, "--"):
			format = strings.TrimPrefix(arg[2:], "=")
		}
	}
	return format == "json"
}

// printDocument writes the one JSON document of a command.
func printDocument(out io.Writer, document any) error {
	encoder := json.NewEncoder(wording.VisibleWriter(out))
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(document)
}
