package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// This file judges whether workers make progress under a fault. Waits are counted in the writes of a
// plain producer under the same fault, so a slow broker or a busy machine stretches the bound too.

const (
	// plainPause is the pause between two writes of the plain producer.
	plainPause = 250 * time.Millisecond
	// mostWrites bounds the wait for a commit: 20 writes take 5 s and 20 round trips.
	mostWrites = 20
	// probeDelay is the delay of a probe's timers. It lets the workers go idle: they make some requests
	// only when a transactional id has been unused for a second.
	probeDelay = 1200 * time.Millisecond
	// The ends of the names of the plain producer's topic, and of an ingress topic that is never cut off.
	plainTopic, probeTopic = "plain", "wide"
)

// span is how long a wait took. Only writes is judged.
type span struct {
	writes int64 // of the plain producer
	took   time.Duration
}

func (s span) String() string {
	return fmt.Sprintf("%v (%d writes of a plain producer)", s.took.Round(time.Millisecond), s.writes)
}

// probe is what became of one record for each partition of the application. Each record sets a timer.
type probe struct {
	commit       span  // from the acknowledgement of the records until their output is committed
	timer        span  // from when the last timer is due until the output of the timers is committed
	newProducers int64 // InitProducerId requests of the workers meanwhile
}

// limit is how many writes a wait may take, given a probe without the fault. On a starved machine the
// workers' own time-outs expire, which slows workers down far more than it does a plain producer.
func (p probe) limit() int64 { return max(mostWrites, 3*p.commit.writes, 3*p.timer.writes) }

// judgeProgress returns the promises that the probes of one fault show to be broken. The baseline is the
// last probe before the fault.
func judgeProgress(baseline probe, probes []probe) (found []violation) {
	limit, replacing := baseline.limit(), 0
	for _, p := range probes {
		if p.commit.writes > limit {
			found = append(found, violation{"commit-gap", fmt.Sprintf("records waited for their commit for %v; the limit is %d writes", p.commit, limit)})
		}
		if p.timer.writes > limit {
			found = append(found, violation{"timer-late", fmt.Sprintf("timers were late by %v; the limit is %d writes", p.timer, limit)})
		}
		if p.newProducers > 0 && baseline.newProducers == 0 {
			replacing++
		}
	}
	if replacing > 2 { // a busy machine can cost a worker its session, and the take-over can reach into the next probe
		found = append(found, violation{"producer-replaced", fmt.Sprintf("workers replaced producers during %d of %d probes", replacing, len(probes))})
	}
	return found
}

// plainProducer writes to a topic of one partition again and again, through the operator's proxies.
type plainProducer struct {
	writes atomic.Int64
	stop   func()
}

// startPlainProducer returns after the first write. The client then knows its leader, and needs no other broker.
func (r *run) startPlainProducer(ctx context.Context) (*plainProducer, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(r.cluster.operatorProxies.addr(), ",")...), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1), kgo.DisableIdempotentWrite())
	if err != nil {
		return nil, fmt.Errorf("open the plain producer: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var writing sync.WaitGroup
	p := &plainProducer{stop: func() {
		cancel()
		client.Close()
		writing.Wait()
	}}
	writing.Go(func() {
		for process.Pause(ctx, plainPause) {
			if err := client.ProduceSync(ctx, &kgo.Record{Topic: r.topic(plainTopic)}).FirstErr(); err == nil {
				p.writes.Add(1)
			} else if ctx.Err() == nil {
				r.fail(fmt.Errorf("write with the plain producer: %w", err))
			}
		}
	})
	if err := p.awaitWrite(ctx); err != nil {
		p.stop()
		return nil, err
	}
	return p, nil
}

// awaitWrite proves that the producer works. Beside one that stands still, every wait would be short.
func (p *plainProducer) awaitWrite(ctx context.Context) error {
	before := p.writes.Load()
	if !wait.Eventually(ctx, func() bool { return p.writes.Load() > before }) {
		return errors.New("the plain producer writes nothing, so the progress of the workers cannot be judged")
	}
	return nil
}

// measure waits until done returns true, or for a minute. The run later finds work that is never done.
func (p *plainProducer) measure(ctx context.Context, done func() bool) span {
	began, before := time.Now(), p.writes.Load()
	wait.Eventually(ctx, done)
	return span{writes: p.writes.Load() - before, took: time.Since(began)}
}

// sendProbe produces the records of a probe, which the audit checks like all others. The functions that it
// returns report whether the records are committed, and whether their timers are.
func (r *run) sendProbe(ctx context.Context) (committed, fired func() bool) {
	in := r.ingresses[slices.IndexFunc(r.ingresses, func(in load.Ingress) bool { return in.Topic == r.topic(probeTopic) })]
	var keyOf [partitions]string
	for _, key := range r.generator.Keys() {
		keyOf[router.Partition(key, partitions)] = key
	}
	var records, timers []delivery
	for _, key := range keyOf {
		root, address := r.generator.Probe(in, key), in.Targets[0]+"/"+key
		timer := load.Command{ID: root.Command.ID + "-timer"}
		root.Command.Steps = []load.Step{{Op: load.OpAfter, Target: address, DelayMs: probeDelay.Milliseconds(), Then: &timer}}
		r.generator.Inputs = append(r.generator.Inputs, history.Input{ID: timer.ID, Address: address, Parent: root.Command.ID, Delay: probeDelay})
		records, timers = append(records, delivery{root.Command.ID, address}), append(timers, delivery{timer.ID, address})
		r.produce(ctx, root, r.check)
	}
	r.check(r.cluster.client.Flush(ctx))
	waits := func(d delivery) bool { return !r.entries.came(d.input, d.address) }
	return func() bool { return !slices.ContainsFunc(records, waits) }, func() bool { return !slices.ContainsFunc(timers, waits) }
}

// probe sends one probe, and waits until it is done.
func (h *hazard) probe(plain *plainProducer) (p probe) {
	var inits atomic.Int64
	defer slices.Concat(h.run.cluster.workerProxies...).intercept(func(r proxy.Request) bool {
		if r.Key == kmsg.InitProducerID {
			inits.Add(1)
		}
		return true
	})()
	h.pause(0, probeDelay/2)
	committed, fired := h.run.sendProbe(h.ctx)
	p.commit = plain.measure(h.ctx, committed)
	process.Pause(h.ctx, probeDelay)
	p.timer = plain.measure(h.ctx, fired)
	p.newProducers = inits.Load()
	h.note("a probe is committed after %v, its timers are late by %v, and workers asked for %d producers", p.commit, p.timer, p.newProducers)
	return p
}

// expectProgress places the leaders, begins a fault that leaves them reachable, and judges n probes.
func (h *hazard) expectProgress(leaders placement, n int, begin func() (end func())) {
	r := h.run
	r.check(r.cluster.createTopics(h.ctx, map[string]int32{r.topic(plainTopic): 1}))
	h.withCluster(func(*cluster) {
		h.place(leaders)
		plain, err := r.startPlainProducer(h.ctx)
		if err != nil {
			r.fail(err)
			return
		}
		defer plain.stop()
		var baseline probe
		for range transactionsOfWorker { // each client learns of the new leaders from the old ones, which still answer
			baseline = h.probe(plain)
		}
		h.note("a wait may take %d writes", baseline.limit())
		defer begin()()
		var probes []probe
		for len(probes) < n && len(judgeProgress(baseline, probes)) == 0 {
			probes = append(probes, h.probe(plain))
		}
		if err := plain.awaitWrite(h.ctx); err != nil {
			r.fail(err)
			return
		}
		for _, v := range judgeProgress(baseline, probes) {
			r.violate(v.Rule, "under %s, %s", h.kind, v.Text)
		}
		r.probes = append(r.probes, probes...)
	})
}
