// Package calls makes one call: it completes the request, sends it and checks the answer.
//
// Package dispatch decides who is called; invoker has the connections and attempts. The worker's loop gives each call to Make
// and gets it back through Answers, with effects that fit the topics they go to. It applies them in an order of Inbox.
//
//	calls.go    the goroutines that carry calls
//	request.go  states, request, and the call itself
//	declared.go a function that declares other states than before
//	answer.go   the effects of an answer, and what is refused; egress.go: those for egresses; large.go: those that fit only compressed
//	identity.go the ids of what a function sends
//	schemas.go  writes records with the schemas of a registry
//	topics.go   looks up the topics that records go to
//	trace.go    the trace that a call and what it sends belong to
//	inbox.go    answers that wait for the loop
package calls

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/registry"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/traces"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Config is what calls need of the worker. Any goroutine may use it.
type Config struct {
	// State reads a row of a partition's state.
	State func(partition int32, key []byte) ([]byte, error)
	// Serves gives the endpoint of a function: a message to one without an endpoint is refused.
	Serves func(protocol.TypeName) (*module.Endpoint, bool)
	// Module has the egresses and sinks that functions may send to, until SetModule gives others.
	Module *module.Module
	// Sizes is what a record of the application's topics takes, Changelog the name of one of them.
	Sizes     *recordsize.Limits
	Changelog string
	// Catalog knows the topics of egresses, and Learn looks up one that it does not know.
	Catalog *egress.Catalog
	Learn   func(ctx context.Context, topic string) error
	// Registries have the schemas of egresses.
	Registries registry.Clients
	// Bodies counts what answers hold, and so what their records gain by schemas; nil: nobody counts.
	Bodies *invoker.Bodies
	// Salt chooses the partition of egress records without a key, another for each transaction.
	Salt *atomic.Uint32
	Log  *slog.Logger
	// Tracer records calls; nil: nobody does.
	Tracer *traces.Tracer
}

// Calls makes calls on goroutines of its own.
type Calls struct {
	Config
	egresses   atomic.Pointer[map[protocol.TypeName]*target]
	identified atomic.Bool // see identifies
	answers    chan *Answer
	done       <-chan struct{}
	remote     goroutinePool
	local      goroutinePool // functions in process
	end        sync.Once
}

// answersWaiting is how many answers wait for the loop before calls wait to hand theirs over.
const answersWaiting = 256

// New returns Calls that drop their answers once done is closed.
func New(c Config, done <-chan struct{}) *Calls {
	calls := &Calls{
		Config: c, answers: make(chan *Answer, answersWaiting), done: done,
		remote: goroutinePool{next: make(chan *dispatch.Call)}, local: goroutinePool{next: make(chan *dispatch.Call)},
	}
	calls.SetModule(c.Module)
	return calls
}

// Answers gives each call back.
func (c *Calls) Answers() <-chan *Answer { return c.answers }

// A goroutinePool reuses goroutines for calls, because on a new goroutine each call would first grow the stack, which costs more than a small function
// does. A call goes to an idle goroutine, or else to a new one, so no call waits behind a slow function.
type goroutinePool struct {
	group sync.WaitGroup
	next  chan *dispatch.Call // without a buffer; closed by Wait
	idle  atomic.Int32
}

// maxIdleGoroutines bounds the goroutines of a pool that wait for a call. It is about the number of answers that the loop applies at once. Each
// goroutine keeps a stack of some 8 KiB.
const maxIdleGoroutines = 256

// Make makes a call, on a goroutine of its own for as long as it takes.
func (c *Calls) Make(call *dispatch.Call) {
	pool := &c.remote
	if call.Spec.Transport.Kind == module.TransportInProcess {
		pool = &c.local
	}
	select {
	case pool.next <- call:
	default:
		pool.group.Go(func() { c.serve(pool, call) })
	}
}

// serve executes a call, and then further calls of the pool, until the pool has enough idle goroutines.
func (c *Calls) serve(pool *goroutinePool, call *dispatch.Call) {
	defer func() {
		if call != nil { // else its address would wait for ever, and say nothing
			c.hand(&Answer{Call: call, Err: errGoexit, Ended: time.Now()})
		}
	}()
	for {
		c.execute(call)
		call = nil
		if pool.idle.Add(1) > maxIdleGoroutines {
			pool.idle.Add(-1)
			return
		}
		call = <-pool.next // no select with done, whose lock all of them would share
		if pool.idle.Add(-1); call == nil {
			return
		}
	}
}

// errGoexit is the failure of a function that ended the goroutine on which it was called.
var errGoexit = &invoker.Error{Kind: invoker.KindPanic, URL: "in-process", Attempts: 1,
	Err: errors.New("the function ended its goroutine (runtime.Goexit, which the FailNow of a test calls too)")}

// hand gives an answer to the loop; it is dropped once the loop has ended.
func (c *Calls) hand(a *Answer) {
	select {
	case c.answers <- a: // mostly there is room, and this costs a fraction of the select below
		return
	default:
	}
	select {
	case c.answers <- a:
	case <-c.done:
	}
}

// Wait returns when all calls have ended, whose contexts must be done. No call is made after it. It waits
// for a function in process until a moment: such a function ends when it likes. Wait reports whether all have ended; the answers of the
// others are dropped.
func (c *Calls) Wait(until time.Time) (all bool) {
	c.end.Do(func() {
		close(c.remote.next)
		close(c.local.next)
	})
	c.remote.group.Wait()
	over := make(chan struct{})
	go func() {
		c.local.group.Wait()
		close(over)
	}()
	patience := time.NewTimer(time.Until(until))
	defer patience.Stop()
	select {
	case <-over:
		return true
	case <-patience.C:
		return false
	}
}
