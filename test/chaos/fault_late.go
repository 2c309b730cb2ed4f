package main

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
)

// lateRequests delays one request of each kind until the worker has repeated it on another connection and has gone on. The worker is restarted
// for that, because it sends some of the kinds only then.
func lateRequests(h *hazard) {
	keys := []kmsg.Key{kmsg.JoinGroup, kmsg.SyncGroup, kmsg.InitProducerID, kmsg.Produce}
	if !h.run.cluster.kind.sharesEpochs() { // otherwise they would act on the next transaction, which the manual names as a limit
		keys = append(keys, kmsg.AddPartitionsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn)
	}
	h.withWorker(func(f *fleet, s *slot) {
		defer h.run.cluster.disturb()()
		h.killBeforeRecords(f, s)
		starting := delayNext(s, keys)
		f.start(s)
		f.awaitReady(h.ctx, s)
		late := starting()
		working := delayNext(s, keys)
		h.pause(time.Second, 3*time.Second)
		late = append(late, working()...)
		if len(late) == 0 {
			h.run.skipped(h.kind)
		}
		var sending sync.WaitGroup
		defer sending.Wait()
		ctx, cancel := context.WithCancel(h.ctx) // a JoinGroup is answered only when the whole group has joined
		defer cancel()
		for _, i := range h.random.Perm(len(late)) {
			sending.Go(func() { h.note("a %s of %s has arrived late: %v", late[i].Key.Name(), s.name, late[i].Send(ctx)) })
			h.pause(100*time.Millisecond, 700*time.Millisecond)
		}
		h.pause(time.Second, 2*time.Second)
	})
}

// killBeforeRecords kills a worker whose next records have not reached a broker. Their transaction
// may have been announced, and is then open at its coordinator alone.
func (h *hazard) killBeforeRecords(f *fleet, s *slot) {
	var seen atomic.Bool
	defer s.proxies.intercept(func(r proxy.Request) bool {
		if r.Key == kmsg.Produce {
			seen.Store(true)
		}
		return r.Key != kmsg.Produce
	})()
	h.note("%s is killed before its records arrive: %v", s.name, h.pauseUntil(commitWait, seen.Load))
	f.kill(s)
}

// delayNext takes a worker's next request of each kind from its connection, which breaks. end returns the requests that were taken.
func delayNext(s *slot, keys []kmsg.Key) (end func() []proxy.Request) {
	var wanted sync.Map
	for _, key := range keys {
		wanted.Store(key, true)
	}
	taken := make(chan proxy.Request, len(keys))
	remove := s.proxies.intercept(func(r proxy.Request) bool {
		_, take := wanted.LoadAndDelete(r.Key)
		if take {
			taken <- r
		}
		return !take
	})
	return func() (all []proxy.Request) {
		remove()
		for len(taken) > 0 {
			all = append(all, <-taken)
		}
		return all
	}
}
