package httpin

import (
	"context"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

const (
	// ownerTime is how long the group may take to say who owns a partition.
	ownerTime = time.Second
	// ownerFor is how long it is believed who the owner of a partition is, unless that one says otherwise.
	ownerFor = 30 * time.Second
	// watchEvery is how often a forwarded request that waits for its answer looks whether its partition has another owner.
	watchEvery = time.Second
)

// findOwner asks the group who owns the address.
func (e *exchange) findOwner(ctx context.Context) (control.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, ownerTime)
	defer cancel()
	return e.server.service.worker.Owner(ctx, e.to)
}

// watchOwner calls moved when the address has got another owner, until stop is called. A worker that is frozen, or has lost its machine, does
// not end its connections, so only the group tells that nobody will answer.
func (e *exchange) watchOwner(ctx context.Context, owner control.Member, moved func()) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(watchEvery, func() {
		for ctx.Err() == nil {
			now, err := e.findOwner(ctx)
			if err == nil && (now.Name != owner.Name || now.Admin != "" && now.Admin != owner.Admin) && ctx.Err() == nil {
				moved()
				return
			}
			backoff.Sleep(ctx, watchEvery)
		}
	})
	return func() { timer.Stop(); cancel() }
}

// owners are the workers that own partitions, as far as requests have asked for them.
type owners struct {
	mu    sync.Mutex
	known map[int32]owner
}

type owner struct {
	control.Member
	until time.Time
}

func (o *owners) of(partition int32) (control.Member, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	one, known := o.known[partition]
	return one.Member, known && time.Now().Before(one.until)
}

func (o *owners) learn(partition int32, m control.Member) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.known[partition] = owner{m, time.Now().Add(ownerFor)}
}

func (o *owners) forget(partition int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.known, partition)
}

func (o *owners) clear() {
	o.mu.Lock()
	defer o.mu.Unlock()
	clear(o.known)
}
