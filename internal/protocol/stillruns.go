package protocol

import "context"

// StillRuns is the error of a call that has left a goroutine of the program behind.
type StillRuns struct {
	Err error
	// Code is done when that goroutine has ended. All errors about one goroutine have the same.
	Code context.Context
}

// Error is the text of Err.
func (s *StillRuns) Error() string { return s.Err.Error() }

// Unwrap returns Err.
func (s *StillRuns) Unwrap() error { return s.Err }
