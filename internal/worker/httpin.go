package worker

import (
	"context"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpin"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// Web answers requests of web clients below httpin.Prefix at the admin address, where other workers forward them to.
func (w *Worker) Web() *httpin.Service { return w.web }

func (w *Worker) newWeb() (*httpin.Service, error) {
	return httpin.New(httpin.Config{
		Ingresses: w.given.Module.HTTPIngresses, Worker: webWorker{w}, Registerer: w.given.Registerer, Logger: w.log, Listen: w.given.Listen,
	})
}

// webWorker is the worker for requests of web clients.
type webWorker struct{ w *Worker }

func (a webWorker) running() *runningWorker { return a.w.running.Load() }

// Begun is httpin.Worker's.
func (a webWorker) Begun() bool { return a.running() != nil }

// Serves is httpin.Worker's.
func (a webWorker) Serves(fn protocol.TypeName) bool {
	_, served := a.w.router.Endpoint(fn)
	return served
}

// Wake is httpin.Worker's.
func (a webWorker) Wake() { a.running().background.post(func() {}) }

// Name is httpin.Worker's.
func (a webWorker) Name() string { return a.running().self.Name }

// Ready is httpin.Worker's.
func (a webWorker) Ready() error { return a.w.Ready() }

// Partition is httpin.Worker's.
func (a webWorker) Partition(id string) int32 {
	return router.Partition(id, a.running().plan.Partitions)
}

// Owner is httpin.Worker's.
func (a webWorker) Owner(ctx context.Context, of protocol.Address) (control.Member, error) {
	return a.w.control.Owner(ctx, of)
}

// Owns waits until the group's last answer is out of date, so that web clients cannot make the worker ask the brokers more often.
func (a webWorker) Owns(ctx context.Context, of protocol.Address) bool {
	select {
	case <-time.After(membersFor):
	case <-ctx.Done():
		return false
	}
	owner, err := a.Owner(ctx, of)
	return err == nil && owner.Self
}

// Read is httpin.Worker's.
func (a webWorker) Read(partition int32, key []byte) ([]byte, error) {
	return a.running().store.Get(partition, key)
}

// Fits is httpin.Worker's.
func (a webWorker) Fits(e protocol.Envelope) error {
	return a.running().recordSize.CheckEnvelopes([]protocol.Envelope{e})
}

// Reserve is httpin.Worker's.
func (a webWorker) Reserve(bytes int64) bool {
	budget := a.running().readers.Budget
	if budget.Used()+bytes > budget.Limit() {
		return false
	}
	budget.Add(bytes)
	return true
}

// Free is httpin.Worker's.
func (a webWorker) Free(bytes int64) { a.running().readers.Budget.Add(-bytes) }

// Now is httpin.Loop's.
func (a webWorker) Now() time.Time { return a.running().now }

// Task is httpin.Loop's.
func (a webWorker) Task(partition int32) (*task.Task, error) {
	r := operated{a.running()}
	if _, err := r.Owned(partition); err != nil {
		return nil, err
	}
	return r.Task(partition), nil
}

// Has is httpin.Loop's.
func (a webWorker) Has(t *task.Task) bool {
	p := a.running().partitions[t.Partition]
	return p != nil && p.task == t
}

// Full is httpin.Loop's. Answers leave room for new messages, as they do for delayed ones.
func (a webWorker) Full() bool { return a.running().effects.fullForDue() }

// IsFull is httpin.Loop's.
func (a webWorker) IsFull(t *task.Task, fn protocol.TypeName) bool {
	return a.running().readers.IsFull(t, fn)
}

// Stopping is httpin.Loop's.
func (a webWorker) Stopping() bool { return a.running().end.stopping() }

// Sent is httpin.Loop's.
func (a webWorker) Sent(to protocol.TypeName) { a.w.metrics.flows.add(webClients, to, 1) }

// Fail is httpin.Loop's.
func (a webWorker) Fail(err error) { a.running().end.fail(err) }

// webChanged lets the client of a request know of it when the next transaction is committed.
func (w *runningWorker) webChanged(r *task.WebRequest, err error) {
	if err != nil {
		w.end.fail(err)
		return
	}
	w.effects.web = append(w.effects.web, r)
}
