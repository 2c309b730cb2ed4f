// Package controltest has an application in memory, for tests of what asks and changes one through package control.
//
//	application.go  the application and its workers: who owns what
//	read.go         what a worker tells
//	change.go       what it changes; import.go: many values together
//	request.go      HTTP requests of functions, letter.go: dead letters
//	entries.go      maps
//	call.go         recorded calls
//	event.go        what has happened, and what was changed
package controltest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/events"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// Application is an application whose functions are never called. Any goroutine may use it.
type Application struct {
	// PreviewRetry stands for the code of a workflow in a dry run. Set it before the first request.
	PreviewRetry func(retry []byte) *workflow.RetryPreview

	mu         sync.Mutex
	partitions int32
	workers    []*Worker
	addresses  map[protocol.Address]*address
	order      []protocol.Address // the keys of addresses; too short if some are new
	letters    map[control.LetterPosition]control.DeadLetter
	requests   []control.OpenRequest
	runs       []workflow.Row
	runGaps    map[*Worker][]control.RunGap
	changes    []Made
	expired    bool
	recorded   *Recorded // nil: nothing was ever recorded
}

// Made is a change that was made.
type Made struct {
	Address protocol.Address
	Change  control.Change
	At      time.Time
}

type address struct {
	partition int32
	state     map[string]control.Value
	entries   map[string]map[string][]byte // of the states that are maps
	messages  []control.Input
	timers    []control.Timer
	failure   *control.Failure
	paused    bool
	called    bool // a call is in flight
}

// New makes an application with as many partitions.
func New(partitions int32) *Application {
	return &Application{
		partitions: partitions, addresses: map[protocol.Address]*address{}, letters: map[control.LetterPosition]control.DeadLetter{},
		runGaps: map[*Worker][]control.RunGap{},
	}
}

// Worker is one worker of an application.
type Worker struct {
	// Noted is what Notes returns.
	Noted []control.Note
	// Read is how many of the ten records of each partition it has read.
	Read int64

	application *Application
	name        string
	admin       string
	partitions  []int32

	// Log has what has happened to it.
	Log *events.Log
	// Reloaded is what comes of a new look at its module files.
	Reloaded control.Reloaded
	// Refused is what it has refused of them.
	Refused *control.ModuleRefusal
	// RefusesCalls says that its endpoint refuses every call because there are too many.
	RefusesCalls bool
	// Down is why the circuit of its endpoint is open.
	Down *control.Failure
	// HasNoCalls says that no address waits for the endpoint that is down.
	HasNoCalls bool
	// Services are its HTTP egresses.
	Services []control.HTTPEgress
	// Waits is what waits beside the inputs of functions.
	Waits control.Waiting
	// HeldBack is what it holds back of its first partition.
	HeldBack []control.HeldBack
	// TopicPartitions is how many partitions it has found in the mailbox topic, if they are too many.
	TopicPartitions int32
	// Err is the answer to everything but Workers and Owner, if it is set.
	Err error
	// Pause is how long each address takes in a list.
	Pause time.Duration
}

var _ control.Worker = (*Worker)(nil)

// Join adds a worker that owns these partitions, and no other worker does.
func (a *Application) Join(name string, partitions ...int32) *Worker {
	w := a.Start(name, partitions...)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.workers = append(a.workers, w)
	return w
}

// Start makes a worker that joins when it advertises its address, so that nobody sees it without one.
func (a *Application) Start(name string, partitions ...int32) *Worker {
	return &Worker{application: a, name: name, partitions: partitions, Log: events.New()}
}

// Advertise says where the worker serves its admin API.
func (w *Worker) Advertise(url string) {
	w.application.mu.Lock()
	defer w.application.mu.Unlock()
	w.admin = url
	if !slices.Contains(w.application.workers, w) {
		w.application.workers = append(w.application.workers, w)
	}
}

// SetState writes a value.
func (a *Application) SetState(at protocol.Address, name, typename string, value []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.at(at).state[name] = control.Value{Type: typename, Size: len(value), Bytes: value}
}

// Expire lets all values and entries be expired, and kept for waiting messages.
func (a *Application) Expire() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.expired = true
}

// Send lets a message wait.
func (a *Application) Send(to protocol.Address, typename string, value []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.at(to).send(typename, value)
}

// Delay adds a delayed message to the address itself.
func (a *Application) Delay(from protocol.Address, token string, due time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	entry := a.at(from)
	entry.timers = append(entry.timers, control.Timer{Due: due, Token: token, Target: from.String()})
}

// Fail makes the last call of an address one that failed.
func (a *Application) Fail(at protocol.Address, reason string) { a.FailWith(at, 500, reason) }

// FailWith is Fail with the HTTP status of the answer.
func (a *Application) FailWith(at protocol.Address, status int, reason string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now().UTC()
	a.at(at).failure = &control.Failure{First: now, Last: now, Attempts: 1, Kind: "status", Status: status, Error: reason}
}

// Changes lists what was changed.
func (a *Application) Changes() []Made {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.changes)
}

// at is the entry of an address, made if there is none.
func (a *Application) at(at protocol.Address) *address {
	entry := a.addresses[at]
	if entry == nil {
		entry = &address{partition: a.partition(at), state: map[string]control.Value{}}
		a.addresses[at] = entry
	}
	return entry
}

// sorted lists all addresses. Whoever gets the list does not change it.
func (a *Application) sorted() []protocol.Address {
	if len(a.order) != len(a.addresses) {
		a.order = slices.SortedFunc(maps.Keys(a.addresses), protocol.CompareAddresses)
	}
	return a.order
}

func (e *address) send(typename string, value []byte) {
	e.messages = append(e.messages, control.Input{Arrived: time.Now().UTC(),
		ETag: fmt.Sprint(len(e.messages), typename), Value: control.Value{Type: typename, Size: len(value), Bytes: value}})
}

func (a *Application) partition(at protocol.Address) int32 {
	return int32(protocol.KeyHash(at.ID) % uint32(a.partitions))
}

func (w *Worker) owns(at protocol.Address) bool {
	return slices.Contains(w.partitions, w.application.partition(at))
}

func (w *Worker) member(of *Worker) control.Member {
	return control.Member{Name: of.name, Host: "127.0.0.1", Admin: of.admin, Self: of == w, Partitions: slices.Clone(of.partitions)}
}

// enter takes the lock if the worker answers at all.
func (w *Worker) enter(ctx context.Context) error {
	if w.Err != nil {
		return w.Err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	w.application.mu.Lock()
	return nil
}

// enterAt is enter for one address.
func (w *Worker) enterAt(ctx context.Context, at protocol.Address) error {
	if !w.owns(at) {
		return control.ErrNotOwned
	}
	return w.enter(ctx)
}

func (w *Worker) leave() { w.application.mu.Unlock() }

func etag(v control.Value) string {
	sum := sha256.Sum256(append([]byte(v.Type+"\n"), v.Bytes...))
	return hex.EncodeToString(sum[:8])
}
