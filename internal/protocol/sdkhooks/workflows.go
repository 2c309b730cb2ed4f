package sdkhooks

import (
	"io"

	"github.com/statefun-kafka/statefun-kafka/internal/steps"
)

// The hooks of package statefun for the engine of workflows.
var (
	// Session returns a place that all messages of a call share, and whether the message of ctx is the
	// last one. What is in that place is closed when the call ends, however it ends.
	Session func(ctx any) (shared *io.Closer, isLast bool)
	// StepsAsState returns a statefun.State by which a function tells its Handler of steps to serve.
	StepsAsState func(all []*steps.Step) any
)

// Redeploy is a hook of package statefuntest. It gives a harness other functions, which are a
// []statefun.Function, and a statefuntest.Deployment. States and waiting messages stay.
var Redeploy func(harness, functions, deployment any) error
