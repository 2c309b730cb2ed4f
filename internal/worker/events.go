package worker

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/events"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// newEvents returns the log of what operators can watch. What happens to addresses comes from the goroutines that make calls.
func newEvents(book *failures.Book, r prometheus.Registerer) *events.Log {
	log := events.New()
	book.Began = func(t failures.Address) {
		log.AddSome(events.Alike{Type: control.EventFailing, Function: t.Address.Type, Kind: t.Last.Kind}, func() control.Event { return aboutFailing(&t) })
	}
	r.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "statefun_worker_events_left_out_total",
		Help: "Events that were combined because many were alike, or that a slow reader missed.",
	}, func() float64 { return float64(log.LeftOut()) }))
	return log
}

func aboutFailing(t *failures.Address) control.Event {
	return control.Event{
		Function: t.Address.Type.String(), Address: t.Address.String(), Status: t.Last.Status, Error: t.Last.Error,
		Attempts: t.Attempts, Seconds: time.Since(t.First).Seconds(),
	}
}

// failingEnded notes that an address has recovered, or that its messages were given up. Of one that did not fail it notes nothing.
func (w *runningWorker) failingEnded(how control.EventType, was failures.Address) {
	if was.Attempts > 0 {
		w.events.AddSome(events.Alike{Type: how, Function: was.Address.Type, Kind: was.Last.Kind}, func() control.Event { return aboutFailing(&was) })
	}
}

// circuitChanged notes what became of an endpoint.
func (w *Worker) circuitChanged(endpoint module.Pattern, to invoker.CircuitState, cause *invoker.Error, down time.Duration) {
	what := map[invoker.CircuitState]control.EventType{
		invoker.CircuitOpen: control.EventDown, invoker.CircuitRamping: control.EventReturning, invoker.CircuitClosed: control.EventUp,
	}[to]
	e := control.Event{Endpoint: endpoint.String(), Seconds: down.Seconds()}
	a := events.Alike{Type: what, Function: protocol.TypeName(endpoint)}
	if cause != nil {
		a.Kind, e.Status, e.Error = cause.Kind, cause.Status, cause.Error()
	}
	w.events.AddSome(a, func() control.Event { return e })
}

// committedEvents notes what a transaction has done that operators watch for. Dead letters know where their records lie by now.
func (w *runningWorker) committedEvents(tx *cutTransaction) {
	if len(tx.requests)+len(tx.Letters) == 0 {
		return
	}
	w.background.run(func() { // beside the loop: there may be very many letters
		for _, r := range tx.requests {
			e := control.Event{Type: control.EventChanged, Change: r.Entry}
			if r.Entry.Action == control.ActionImport { // a file has thousands of them
				w.events.AddSome(events.Alike{Type: e.Type, Kind: r.Entry.Action}, func() control.Event { return e })
				continue
			}
			w.events.Add(e)
		}
		for _, r := range tx.Letters {
			w.wroteLetter(r)
		}
	})
}

func (w *runningWorker) wroteLetter(r *kgo.Record) {
	l := deadletter.Parse(r)
	a := events.Alike{Type: control.EventDeadLetter, Kind: l.Reason}
	if l.Target != nil {
		a.Function = l.Target.Type
	}
	w.events.AddSome(a, func() control.Event {
		e := control.Event{DeadLetter: control.LetterPosition{Partition: r.Partition, Offset: r.Offset}.String(), Error: l.Detail}
		if l.Target != nil {
			e.Function, e.Address = l.Target.Type.String(), l.Target.String()
		}
		return e
	})
}

// endEvents notes why the worker ends, and ends all who watch its events.
func (w *runningWorker) endEvents(err error) {
	e := control.Event{Type: control.EventLeft}
	if err != nil {
		e.Error = err.Error()
	}
	w.events.Add(e)
	w.events.End()
}
