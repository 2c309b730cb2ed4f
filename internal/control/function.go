package control

import (
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// FunctionAction is what can be done to all addresses of a function.
type FunctionAction string

// The actions for a function.
const (
	FunctionPause  FunctionAction = "pause"  // keeps all its messages without calling it
	FunctionResume FunctionAction = "resume" // ends the pause
	FunctionRetry  FunctionAction = "retry"  // calls all its failing addresses at once
)

// FunctionChange is what an operator wants to have done to a function.
type FunctionChange struct {
	Action FunctionAction
	DryRun bool
	Caller string // who asks, for the audit record
	From   string // network address of the caller
}

// retried is the sentence in which a worker says that it has retried a function. Nothing else in its answer has the
// number, and commands and workers of 0.9.0 use the same sentence during a rolling upgrade.
const retried = "called %d failing addresses of %s again"

// SayRetried is what a worker has done that has called so many failing addresses of a function again.
func SayRetried(n int, fn protocol.TypeName) string { return fmt.Sprintf(retried, n, fn) }

// Retried reads from it how many that were.
func Retried(done string) (n int) {
	_, _ = fmt.Sscanf(done, retried, &n, new(string)) // 0 for any other sentence
	return n
}
