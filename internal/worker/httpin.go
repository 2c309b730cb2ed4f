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
		Ingresses: w.given.Module.HTTPIngresses, Worker: webAdapter{w}, Registerer: w.given.Registerer, Logger: w.log, Listen: w.given.Listen,
	})
}

// webAdapter implements httpin.Worker and httpin.Loop, through which the requests of web clients reach the worker.
type webAdapter struct{ w *Worker }

func (a webAdapter) running() *runningWorker { return a.w.running.Load() }

// Begun is httpin.Worker's.
func (a webAdapter) Begun() bool { return a.running() != nil }

// Serves is httpin.Worker's.
func (a webAdapter) Serves(fn protocol.TypeName) bool {
	_, served := a.w.router.Endpoint(fn)
	return served
}

// Wake is httpin.Worker's.
func (a webAdapter) Wake() { a.running().background.post(func() {}) }

// Name is httpin.Worker's.
func (a webAdapter) Name() string { return a.running().self.Name }

// Ready is httpin.Worker's.
func (a webAdapter) Ready() error { return a.w.Ready() }

// Partition is httpin.Worker's.
func (a webAdapter) Partition(id string) int32 {
	return router.Partition(id, a.running().plan.Partitions)
}

// Owner is httpin.Worker's.
func (a webAdapter) Owner(ctx context.Context, of protocol.Address) (control.Member, error) {
	return a.w.control.Owner(ctx, of)
}

// Owns waits until the group's last answer is out of date, so that web clients cannot make the worker ask the brokers more often.
func (a webAdapter) Owns(ctx context.Context, of protocol.Address) bool {
	select {
	case <-time.After(memberCacheTTL):
	case <-ctx.Done():
		return false
	}
	owner, err := a.Owner(ctx, of)
	return err == nil && owner.Self
}

// Read is httpin.Worker's.
func (a webAdapter) Read(partition int32, key []byte) ([]byte, error) {
	return a.running().store.Get(partition, key)
}

// Fits is httpin.Worker's.
func (a webAdapter) Fits(e protocol.Envelope) error {
	return a.running().recordSize.CheckEnvelopes([]protocol.Envelope{e})
}

// Reserve is httpin.Worker's.
func (a webAdapter) Reserve(bytes int64) bool {
	budget := a.running().readers.Budget
	if budget.Used()+bytes > budget.Limit() {
		return false
	}
	budget.Add(bytes)
	return true
}

// Free is httpin.Worker's.
func (a webAdapter) Free(bytes int64) { a.running().readers.Budget.Add(-bytes) }

// Now is httpin.Loop's.
func (a webAdapter) Now() time.Time { return a.running().now }

// Task is httpin.Loop's.
func (a webAdapter) Task(partition int32) (*task.Task, error) {
	r := adminAdapter{a.running()}
	if _, err := r.Owned(partition); err != nil {
		return nil, err
	}
	return r.Task(partition), nil
}

// Has is httpin.Loop's.
func (a webAdapter) Has(t *task.Task) bool {
	p := a.running().partitions[t.Partition]
	return p != nil && p.task == t
}

// Full is httpin.Loop's. Answers leave room for new messages, as they do for delayed ones.
func (a webAdapter) Full() bool { return a.running().next.fullForDue() }

// IsFull is httpin.Loop's.
func (a webAdapter) IsFull(t *task.Task, fn protocol.TypeName) bool {
	return a.running().readers.IsFull(t, fn)
}

// Stopping is httpin.Loop's.
func (a webAdapter) Stopping() bool { return a.running().shutdown.stopping() }

// Sent is httpin.Loop's.
func (a webAdapter) Sent(to protocol.TypeName) { a.w.metrics.flows.add(webClients, to, 1) }

// Fail is httpin.Loop's.
func (a webAdapter) Fail(err error) { a.running().shutdown.fail(err) }

// webChanged lets the client of a request know of it when the next transaction is committed.
func (w *runningWorker) webChanged(r *task.WebRequest, err error) {
	if err != nil {
		w.shutdown.fail(err)
		return
	}
	w.next.web = append(w.next.web, r)
}
