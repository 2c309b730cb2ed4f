// Package control defines what an operator can ask of a running application, and what can be changed in it.
//
// These are the resources of the admin API. Package worker answers for the partitions that one process owns, package adminapi
// asks all workers and serves the result over HTTP, and the command line prints it.
//
//	control.go   the worker as the API sees it
//	resources.go what is shown: workers, partitions, endpoints, functions
//	address.go   what is shown of one address: messages, state, delayed messages; entry.go: of its maps
//	change.go    what can be changed about an address, function.go: about a function
//	import.go    many values that are written together
//	letter.go    dead letters: what is shown of them, and what can be done with one
//	request.go   HTTP requests that functions have sent, and what can be done with one
//	call.go      recorded calls, and the state at an earlier time
//	run.go       the runs of workflows
//	backlog.go   what waits beside the inputs of functions; hindrance.go: problems that a worker finds by itself
//	event.go     what happens, audit.go: what operators have changed
//	module.go    which module runs, and how it is changed
package control

import (
	"context"
	"errors"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Worker answers for one process of an application. Any goroutine may use it. Except for Application, Workers, Owner, Audit, EndedRuns and Calls,
// all answers are about the partitions that this process owns.
type Worker interface {
	DeadLetters
	Requests
	Events
	Audit
	Runs
	Past
	Modules

	// Name returns this worker's name in the group, or "" until it runs.
	Name() string
	// Allowance returns the time to add to the time-out of a read while the brokers are slow.
	Allowance() time.Duration

	// Application describes the application as a whole.
	Application(ctx context.Context) (Application, error)
	// Workers lists the processes of the application, as the consumer group knows them.
	Workers(ctx context.Context) ([]Member, error)
	// Owner returns the worker that owns the partition of an address.
	Owner(ctx context.Context, a protocol.Address) (Member, error)

	// Hindrances lists what keeps this worker from its work.
	Hindrances(ctx context.Context) ([]Hindrance, error)
	// Holdups lists what has waited for earlier messages on this worker, and its addresses that may be the cause.
	Holdups(ctx context.Context) (Holdups, error)
	// Notes lists what operators should know of this worker's results and speed.
	Notes(ctx context.Context) ([]Note, error)
	// Backlog tells what waits beside the inputs of functions.
	Backlog(ctx context.Context) (Waiting, error)
	// Standby lists the partitions of others that this worker keeps a copy of.
	Standby(ctx context.Context) ([]int32, error)
	// Partitions lists the partitions. With ErrNoEnds the list is valid, but lacks unread records.
	Partitions(ctx context.Context) ([]Partition, error)
	// Running returns the epoch of each partition that runs here. It is another one whenever the
	// partition has been restored.
	Running(ctx context.Context) (map[int32]any, error)
	// Endpoints lists the endpoints of the module.
	Endpoints(ctx context.Context) ([]Endpoint, error)
	// Functions lists the functions that have messages, failures or a pause, and those that the module names.
	Functions(ctx context.Context) ([]Function, error)

	// Addresses lists addresses in the order of CompareAddresses.
	Addresses(ctx context.Context, q AddressQuery) (AddressPage, error)
	// Address describes one address. One that the application has never seen is idle; if no endpoint serves its function either, the
	// error is ErrNotFound.
	Address(ctx context.Context, a protocol.Address) (Address, error)
	// Inputs lists the first messages that wait for an address, in their order.
	Inputs(ctx context.Context, a protocol.Address, limit int) ([]Input, error)
	// State lists the committed values of an address, by name. The error is ErrNotFound if there are none and no endpoint serves the
	// function.
	State(ctx context.Context, a protocol.Address) ([]StateValue, error)
	// Entries lists committed entries of a map in the order of their keys. A map that is declared and not stored is empty. The error is
	// ErrNotFound for any other name, also that of a plain state.
	Entries(ctx context.Context, a protocol.Address, q EntryQuery) (EntryPage, error)
	// Timers lists the delayed messages that an address has sent, in the order in which they are due.
	Timers(ctx context.Context, a protocol.Address, limit int) ([]Timer, error)

	// Change changes something about an address. It returns once the change is committed to Kafka.
	Change(ctx context.Context, a protocol.Address, c Change) (Committed, error)
	// Import writes values of many addresses in one transaction, which is committed when it returns. A value is left out, with the reason, if
	// it cannot be written, another worker owns its address, or a call of the address is in flight. If that is so for all of them, it waits
	// some seconds for the first call to end. The error is for all values.
	Import(ctx context.Context, in Import) (Imported, error)
	// ChangeFunction changes something about a function in all partitions of this worker, in one transaction. Every worker of the
	// application has to be told.
	ChangeFunction(ctx context.Context, fn protocol.TypeName, c FunctionChange) (Committed, error)
}

// Errors that a Worker wraps.
var (
	// ErrNotRunning means that the worker has not started yet, or has ended.
	ErrNotRunning = errors.New("the worker is not running")
	// ErrRestoring means that the worker is still restoring the partition.
	ErrRestoring = errors.New("the partition is being restored")
	// ErrNotOwned means that another worker owns the partition, or none does at the moment.
	ErrNotOwned = errors.New("this worker does not own the partition")
	// ErrNoEnds means that the brokers have not told where a topic ends.
	ErrNoEnds = errors.New("the number of unread records is unknown")
	// ErrNoGroup means that the brokers do not tell which workers there are.
	ErrNoGroup = errors.New("the brokers do not report which worker has which partitions")
	// ErrNotWritten means that the transaction with the change was aborted. Nothing was changed.
	ErrNotWritten = errors.New("the transaction was aborted, nothing was changed")
	// ErrUnknown means that nobody knows how the transaction ended. The change may be made or not: look before it is repeated.
	ErrUnknown = errors.New("whether the change was made is not known")
	// ErrNotFound means that what was to be changed does not exist.
	ErrNotFound = errors.New("not found")
	// ErrConflict means that something is not as the change needs it, or as its caller has seen it.
	ErrConflict = errors.New("not possible now")
	// ErrBusy means that a call of the address was in flight for too long. Nothing was changed.
	ErrBusy = errors.New("a call of this address is in flight, nothing was changed")
	// ErrInvalid means that the change cannot be made, whoever asks.
	ErrInvalid = errors.New("invalid change")
	// ErrEmbedded means that a worker cannot reload its module, because a Go program has put it together.
	ErrEmbedded = errors.New("this worker runs inside a Go program, which reads its module only at its start")
)
