package calls

import (
	"errors"
	"fmt"
	"runtime/pprof"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// ErrState marks a call that was not made because its state cannot be read: the fault of this machine, or of an older
// program, and not of the function.
var ErrState = errors.New("read the state")

// requests keeps the buffers of request bodies.
var requests = sync.Pool{New: func() any { return new([]byte) }}

// requestKept bounds the buffers that are kept.
const requestKept = 1 << 20

// execute sends a call to its function, and gives the answer to the loop.
func (c *Calls) execute(call *dispatch.Call) {
	a := &Answer{Call: call}
	if c.Tracer != nil && call.Trace == nil { // else it is sent once more
		call.Trace = c.Tracer.Begin(call.Target, call.Invocations(), call.Started, call.Waited)
	}
	a.Err = c.answer(a)
	a.Ended = time.Now()
	c.hand(a)
}

// answer makes the call of an answer and fills in what came of it.
func (c *Calls) answer(a *Answer) error {
	parsed, err := c.exchange(a)
	if retyped := (*task.Retyped)(nil); errors.As(err, &retyped) && mayDeclareAnew(a.Call) {
		parsed, err = c.declareAnew(a, retyped.State, err)
	}
	if err != nil {
		return err
	}
	if parsed.Incomplete {
		a.Asks, a.Missing = true, parsed.Missing
		return nil
	}
	if err := c.check(a, &parsed); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return nil
}

// exchange sends a call to its function and reads the answer.
func (c *Calls) exchange(a *Answer) (protocol.Answer, error) {
	body, err := c.send(a)
	if err != nil {
		return protocol.Answer{}, err
	}
	return a.parse(body)
}

// parse reads the body of an answer.
func (a *Answer) parse(body []byte) (protocol.Answer, error) {
	a.Body, a.Size = body, a.Size+len(body)
	parsed, err := a.Spec.Generation.ParseAnswer(body)
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return parsed, err
}

// send sends a call to its function and gives the body of the answer.
func (c *Calls) send(a *Answer) (body []byte, err error) {
	call := a.Call
	if call.Spec.Transport.Kind == module.TransportInProcess {
		return c.sendInProcess(call)
	}
	buffer := requests.Get().(*[]byte)
	request, err := c.request(call, (*buffer)[:0])
	if err == nil {
		body, err = call.Caller.Call(attempts(call), call.Target, request, (*inquiry)(a))
	} else { // the call may be the probe of an open circuit, which would wait for its outcome
		call.Caller.Circuit().Abandoned(call.Started, time.Now())
	}
	*buffer = request
	if cap(request) <= requestKept {
		requests.Put(buffer)
	}
	return body, err
}

// sendInProcess is send for a function that may keep the request: what it sees of a message is a view of it.
func (c *Calls) sendInProcess(call *dispatch.Call) ([]byte, error) {
	request, err := c.request(call, nil)
	if err != nil {
		call.Caller.Circuit().Abandoned(call.Started, time.Now())
		return nil, err
	}
	body, err := call.Caller.Call(attempts(call), call.Target, request, nil)
	pprof.SetGoroutineLabels(call.Context) // those of the worker: the next call on this goroutine may be another function's
	return body, err
}

// request appends what the function is sent to dst.
func (c *Calls) request(call *dispatch.Call, dst []byte) ([]byte, error) {
	get := func(key []byte) ([]byte, error) {
		value, err := c.State(call.Task.Partition, key)
		if err != nil {
			err = fmt.Errorf("%w: %w", ErrState, err)
		}
		return value, err
	}
	if err := call.Complete(get, time.Now()); err != nil {
		if retyped, ok := errors.AsType[*task.Retyped](err); ok && !errors.Is(err, ErrRefused) {
			err = fmt.Errorf("%w, or delete the value: statefun-kafka state delete %s %s", err,
				wording.AddressWord(call.Target.String()), wording.ShellWord(retyped.State))
		}
		if errors.Is(err, protocol.ErrNewer) { // nothing that the failure policy may decide on
			err = fmt.Errorf("%w: %w", ErrState, err)
		}
		return dst, err
	}
	return call.Request(dst, call.Spec.Generation)
}
