// Package wording has the errors that ask their reader to change a setting.
//
// The same worker is started by a command, whose user has flags and a module, and by a Go program, whose author has options. What
// refuses something does not know who has started it. It makes its error with Errorf and names a Setting. Whoever hands the error
// to its reader has it worded by ForCommand or ForProgram. Every other text, such as a line of the log, has both names.
//
// Problems of a module are a list of texts, not a chain of errors. Who loads the module knows the reader: module.Options.Reader.
//
// Two simpler ways do not work well. Replacing flag names in finished texts also changes users' texts that contain such a name.
// Passing the reader to every package is too much for some twenty texts.
package wording

import (
	"fmt"
	"slices"
	"strings"
)

// A Setting is what a flag, or a key of the module, and an option of Go programs both set.
type Setting struct{ command, program string }

// What errors ask for.
var (
	Brokers           = Setting{"--brokers", "Options.Brokers"}
	Cluster           = Setting{"--brokers HOST:PORT,…", "Options.Brokers, or for development Options.DevBroker"}
	ApplicationID     = Setting{"--application-id", "the id of embedded.New"}
	StateDir          = Setting{"--state-dir", "Options.StateDir"}
	WorkerID          = Setting{"--worker-id", "Options.WorkerID"}
	AdminAddr         = Setting{"--admin-addr", "Options.AdminAddr"}
	AdminTokens       = Setting{"--admin-tokens", "Options.AdminTokens"}
	AdminTLSCert      = Setting{"--admin-tls-cert", "Options.AdminTLSCert"}
	AdminTLSKey       = Setting{"--admin-tls-key", "Options.AdminTLSKey"}
	AdminClientCA     = Setting{"--admin-client-ca", "Options.AdminClientCA"}
	AdminAdvertise    = Setting{"--admin-advertise", "Options.AdminAdvertise"}
	WebOpen           = Setting{"--web-open", "Options.WebOpen"}
	AcceptOffsetReset = Setting{"--accept-offset-reset", "Options.AcceptOffsetReset"}
	Partitions        = Setting{"partitions in the application document of the module", "Options.Partitions"}
	CreateTopics      = Setting{"statefun-kafka topics --create --create-ingress", "Options.CreateTopics"}
)

// String has both names.
func (s Setting) String() string { return s.command + " / " + s.program }

// A Reader is who reads a text; the zero value is somebody of whom that is not known.
type Reader uint8

// The readers that have one name for a setting.
const (
	User       Reader = iota + 1 // of the command line
	Programmer                   // of the program that the worker runs in
)

// Name is what the reader calls a setting.
func (r Reader) Name(s Setting) string {
	switch r {
	case User:
		return s.command
	case Programmer:
		return s.program
	}
	return s.String()
}

// An Error is an error whose text names settings.
type Error struct {
	error  // with both names
	format string
	args   []any
}

// Errorf is fmt.Errorf for a text with a Setting among its arguments.
func Errorf(format string, args ...any) error {
	return &Error{fmt.Errorf(format, args...), format, args}
}

// Unwrap gives what the text wraps.
func (e *Error) Unwrap() error { return e.error }

// text is the error as its reader is told it.
func (e *Error) text(r Reader) string {
	args := slices.Clone(e.args)
	for i, arg := range args {
		switch arg := arg.(type) {
		case Setting:
			args[i] = r.Name(arg)
		case error:
			args[i] = r.word(arg)
		}
	}
	return fmt.Errorf(e.format, args...).Error()
}

// ForCommand words an error for the user of the command line.
func ForCommand(err error) error { return User.word(err) }

// ForProgram words an error for the author of a Go program.
func ForProgram(err error) error { return Programmer.word(err) }

func (r Reader) word(err error) error {
	if err == nil {
		return nil
	}
	if text := r.text(err); text != err.Error() {
		return &worded{text, err}
	}
	return err
}

// text follows the chain of an error to each Error in it. What others have written around it stays.
func (r Reader) text(err error) string {
	if e, is := err.(*Error); is { //nolint:errorlint // each error of the chain is looked at by itself
		return e.text(r)
	}
	rest := err.Error()
	var text strings.Builder
	for _, inner := range wrapped(err) {
		before, after, found := strings.Cut(rest, inner.Error())
		if !found {
			break // it is told in other words
		}
		text.WriteString(before + r.text(inner))
		rest = after
	}
	return text.String() + rest
}

// wrapped are the errors that an error was made of, in their order.
func wrapped(err error) []error {
	switch err := err.(type) { //nolint:errorlint // as above
	case interface{ Unwrap() []error }:
		return err.Unwrap()
	case interface{ Unwrap() error }:
		if inner := err.Unwrap(); inner != nil {
			return []error{inner}
		}
	}
	return nil
}

// worded is an error in the words for its reader.
type worded struct {
	text string
	err  error
}

// Error is the text for one reader.
func (w *worded) Error() string { return w.text }

// Unwrap gives the error as it came.
func (w *worded) Unwrap() error { return w.err }
