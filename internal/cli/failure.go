package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// The exit codes. Only commands that use the admin API have the codes from 3 on. A second signal ends the process with 128 plus the number
// of the signal, as in a shell.
const (
	ExitOK          = 0
	ExitFailure     = 1 // the command failed while it ran
	ExitUsage       = 2 // wrong usage, or an invalid module
	ExitUnavailable = 3 // no worker answers, or the application cannot answer at the moment
	ExitForbidden   = 4 // the API wants a token, or a token with more rights
	ExitNotFound    = 5 // the address, state or other resource does not exist
	ExitConflict    = 6 // the resource is not in the state that the change needs, or has changed meanwhile
	ExitPartial     = 7 // a part is missing from the answer, or some of several changes failed
	ExitUnknown     = 8 // it is not known whether a change was made
)

// AdminExitCodes ends the help of each command that uses the admin API.
const AdminExitCodes = `

Exit codes: 0 success; 1 failure; 2 wrong usage, or an impossible change; 3 no answer, or not now: try again; 4 not allowed; 5 does not
exist; 6 conflict, such as a running call or a state that has changed; 7 incomplete: some changes failed, or a worker did not answer;
8 unknown whether the change was made.`

// exitCodes maps the kinds of errors of the admin API's client to exit codes.
var exitCodes = map[client.Kind]int{
	client.Failed: ExitFailure, client.Invalid: ExitUsage, client.Unavailable: ExitUnavailable, client.Forbidden: ExitForbidden,
	client.NotFound: ExitNotFound, client.Conflict: ExitConflict, client.Unknown: ExitUnknown,
}

// remedyTexts says which flag carries out each remedy that the client can name.
var remedyTexts = map[client.Remedy]string{
	client.GiveToken:       "give it with --token-file FILE, or, if the worker has no --admin-tokens, run this command as its user",
	client.GiveCertificate: "give it with --client-cert FILE and --client-key FILE",
	client.UseTLS:          "write https:// in --admin",
	client.UseNoTLS:        "write http:// in --admin",
	client.StartWorker:     "is a worker running? The commands run and dev log their address as admin=HOST:PORT; give it with --admin http://HOST:PORT",
	client.CheckURL:        "check that it is the admin address of a worker, or ask another worker with --admin",
}

// ExplainAPIError returns the text of an error. A message of the admin API is put on one line, and names flags in place of query parameters.
func ExplainAPIError(err error) string {
	var f *Failure
	var e *client.Error
	if errors.As(err, &f) || !errors.As(err, &e) {
		return err.Error()
	}
	detail := Flatten(e.Detail)
	if e.Facts.Parameter != "" { // the flag that gave the value has the same name
		detail = Flatten("--" + e.Facts.Parameter + ": " + e.Facts.Fault)
	}
	if remedy := remedyTexts[e.Remedy]; remedy != "" {
		detail += ": " + remedy
	}
	return strings.Replace(err.Error(), e.Detail, detail, 1)
}

// Failure is an error as scripts get it: the fields of RFC 9457, and the exit code.
type Failure struct {
	Title    string `json:"title"`
	Status   int    `json:"status,omitempty"`
	Detail   string `json:"detail"`
	ExitCode int    `json:"exitCode"`
	Err      error  `json:"-"`
}

// Error returns the detail on one line.
func (f *Failure) Error() string { return Flatten(f.Detail) }

// Unwrap returns the cause, or nil.
func (f *Failure) Unwrap() error { return f.Err }

// AsFailure converts any error to a Failure with the given exit code and detail.
func AsFailure(err error, code int, text string) *Failure {
	shown := Failure{Title: "Failed"}
	var f *Failure
	var e *client.Error
	switch {
	case errors.As(err, &f):
		shown = *f
	case errors.As(err, &e):
		shown.Title, shown.Status = e.Title, e.Status
	case code == ExitUsage:
		shown.Title = "Wrong usage"
	}
	shown.Detail, shown.ExitCode = text, code
	return &shown
}

// ExitCodeOf returns the exit code for the error of a command whose command line was valid.
func ExitCodeOf(err error) int {
	var f *Failure
	var e *client.Error
	var usage usageError
	var invalid module.Errors
	switch {
	case errors.As(err, &f):
		return f.ExitCode
	case errors.As(err, &e):
		return exitCodes[e.Kind]
	case errors.As(err, &usage), errors.As(err, &invalid):
		return ExitUsage
	}
	return ExitFailure
}

type printedError struct{ error }

// Unwrap returns the marked error.
func (t printedError) Unwrap() error { return t.error }

// StderrOnly marks an error of a command that has printed its JSON document. The error goes only to standard error, because scripts expect a
// single document.
func StderrOnly(err error) error { return printedError{err} }

// jsonFailuresAnnotation is the key under which PrintsFailuresAsJSON annotates a command.
const jsonFailuresAnnotation = "json-failures"

// The ways in which a user can ask a command for JSON.
const (
	ByFlagOrVariable = "flag or variable"
	// ByFlag is for commands that have an ExplicitOutputFlag.
	ByFlag = "flag"
)

// PrintsFailuresAsJSON makes cmd print its error as a JSON document if the user has asked for JSON. when is ByFlag or ByFlagOrVariable.
func PrintsFailuresAsJSON(cmd *cobra.Command, when string) {
	cmd.Annotations = map[string]string{jsonFailuresAnnotation: when}
}

// printFailure writes an error to standard output for scripts, unless the command's output has reported the error already.
func (p *Program) printFailure(cmd *cobra.Command, args []string, err error, usageValid bool) {
	when := cmd.Annotations[jsonFailuresAnnotation]
	if when == "" || !p.wantsJSON(args, when) || errors.Is(err, ErrReported) || errors.As(err, &printedError{}) {
		return
	}
	code := ExitUsage
	if usageValid {
		code = ExitCodeOf(err)
	}
	_ = PrintJSON(p.Out, AsFailure(err, code, p.ErrorText(err))) // standard error has the text too
}

// wantsJSON reports whether the user has asked for JSON. It parses the arguments itself, because the error may be that cobra could not.
func (p *Program) wantsJSON(args []string, when string) bool {
	format := ""
	if when == ByFlagOrVariable {
		format, _ = p.LookupEnv(EnvName("output"))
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

type usageError struct{ error }

// Unwrap returns the marked error.
func (e usageError) Unwrap() error { return e.error }

// AsUsage marks an error as the user's mistake. The command ends with ExitUsage and points to the help.
func AsUsage(err error) error { return usageError{err} }

// Usagef is AsUsage with a formatted message.
func Usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// ErrReported makes a command fail without a message, because its output already says what is wrong.
var ErrReported = errors.New("reported")
