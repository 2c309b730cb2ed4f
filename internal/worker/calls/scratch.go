package calls

import (
	"context"
	"runtime/pprof"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

// A scratch has what the calls share that one goroutine makes or checks in a row. Unlike the memory
// of a call, it stays in the cache of one processor.
type scratch struct {
	egressCache
	series   invoker.Series
	contexts dispatch.Contexts
	request  protocol.Request // of the running call in process; a function keeps none of its lists
	answer   protocol.Answer  // of that call, until takeBack
	lent     *Call            // that call
	isLate   bool             // the loop has taken the last call

	labels, labelsOf context.Context // see restoreLabels
}

// restoreLabels gives the goroutine the profiler's labels of the worker again, because its next call
// may be another function's. They are kept in a context of their own, where they are found at once.
func (s *scratch) restoreLabels(worker context.Context) {
	if s.labelsOf != worker {
		s.labels, s.labelsOf = pprof.WithLabels(worker, pprof.Labels()), worker
	}
	pprof.SetGoroutineLabels(s.labels)
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// newScratch returns a scratch that knows nothing. Its goroutine should release it.
func newScratch() *scratch { return scratches.Get().(*scratch) }

func (s *scratch) release() {
	s.forget()
	s.series.End()
	s.contexts.End()
	s.request = protocol.Request{States: emptied(s.request.States[:cap(s.request.States)])}
	s.answer = protocol.Answer{}
	scratches.Put(s)
}
