package operate

import (
	"context"
	"iter"
	"time"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/registry"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpin"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpout"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/membership"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/recorder"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/runs"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/view"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// Worker is what any goroutine may ask of the worker.
type Worker interface {
	// Ask lets the loop run f, and returns when it has. If it returns an error, f has not run and never will.
	Ask(ctx context.Context, f func()) error

	// Members are the workers of the application, as the group has told of them a moment ago. The list must not be changed.
	Members(ctx context.Context) ([]membership.Peer, error)
	// View reads the committed state of an address.
	View(ctx context.Context, a protocol.Address) (view.State, error)
	// Module is the module that runs, and since when it does.
	Module() (*module.Module, time.Time)
	// PrepareModule does what takes time before the loop can take over another version of the module that runs.
	// A dry run creates no topic of recorded calls.
	PrepareModule(ctx context.Context, to *module.Module, changes []control.ModuleChange, dryRun bool) (ModuleVersion, error)
	// PrepareAudit sees to it that the audit topic takes a record. The record of a change is in one transaction with the effects of
	// everybody else, so one that is refused would cost them all that transaction.
	PrepareAudit(ctx context.Context) error
}

// Loop is what only the loop's goroutine may use: the functions that Ask and a Request give to it, and the methods of Control that
// it calls.
type Loop interface {
	// Now is when the loop's step began.
	Now() time.Time
	// Tick moves Now on by a microsecond at least, so that a change is recorded with a later time than the call that it has waited for.
	Tick()
	// Stopping reports whether the worker is about to end, and makes no changes any more.
	Stopping() bool

	// Owned returns the task of a partition, or why this worker cannot answer for it: control.ErrRestoring or control.ErrNotOwned. The epoch
	// is another one whenever the partition has been with somebody else.
	Owned(partition int32) (t *task.Task, epoch any, err error)
	// Partitions are all that are assigned to this worker and taken over, or about to be, in ascending order.
	Partitions() []Partition
	// Standby are the partitions of others that this worker keeps a copy of.
	Standby() []int32

	// HeedPauses has to be called after a function was paused or resumed in a partition.
	HeedPauses()
	// Hindrances are what keeps the worker from its work.
	Hindrances() []control.Hindrance

	// Full reports whether the next transaction has no room for more changes.
	Full() bool
	// Commit adds the record of a request to the next transaction, which answers the request when it has ended.
	Commit(r *Request)
}

// Parts are the parts of the worker that operators see and change. Like Loop, they are only for the loop's goroutine.
type Parts struct {
	Tasks      iter.Seq[*task.Task]        // those of the partitions that are owned, or are being handed over
	Functions  iter.Seq[protocol.TypeName] // those that had a message since the worker began
	Dispatcher *dispatch.Dispatcher
	Failures   *failures.Handler
	Recorder   *recorder.Recorder
	Messages   *router.Sender
	Outbox     *outbox.Partitions
	Web        *httpin.Service
	Tables     func() []string       // returns the tables for which other topics wait
	Notes      func() []control.Note // returns what operators should know, although the worker works
	Holdups    func() control.Holdups
	// RetrySuspects is deaths.Guard.Retry.
	RetrySuspects func(fn protocol.TypeName, dryRun bool) int
}

// ModuleVersion is another version of the module on its way into the worker.
type ModuleVersion interface {
	// Apply takes the version over. Only the loop may call it.
	Apply()
	// Drop closes what was opened for a version that does not come.
	Drop()
}

// Partition is one that is assigned to this worker.
type Partition struct {
	// Partition has what the loop knows of it beside its task.
	control.Partition
	// Task is nil while the partition is being restored.
	Task *task.Task
}

// Application is what is known once the worker has found its application on the cluster. It does not change any more.
type Application struct {
	ID         string
	Partitions int32
	Worker     string // name of this one
	DeadLetter string // topic
	// Mailbox is the topic beside whose offsets the group has the runs of the recording, RecordedCalls the topic of that, which need not exist.
	Mailbox, RecordedCalls string
	// DevelopmentBroker is the address of the embedded broker, empty without one.
	DevelopmentBroker string
	Routes            map[protocol.TypeName]ingress.Route // of the program that the worker is in

	Router     *router.Router
	Registries registry.Clients
	Sizes      *recordsize.Limits
	Cluster    func() *cluster.Client // for the next question
	Store      *state.Store
	Group      *cluster.Group // the consumer group of the workers
	Runs       *runs.History
	// States returns the states that a function has declared. Only the loop may call it.
	States func(protocol.TypeName) []protocol.StateSpec
	// Topic is that of the worker's sources. Only the loop may call it.
	Topic func(source string) (*module.IngressTopic, [16]byte)
	// Access returns the login and the dialer of an endpoint.
	Access func(*module.Endpoint) invoker.Shared
	// Functions serves the endpoints in this process.
	Functions invoker.Function
	// HTTPEgresses are those of the module, sorted by their ids.
	HTTPEgresses []*httpout.Service
	// Ended is closed when the loop has ended.
	Ended <-chan struct{}
}
