package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// loadTick is how often the load adds records; a burst has burstFactor times as many.
const (
	loadTick    = 20 * time.Millisecond
	burstFactor = 25
	burstOneIn  = 100
)

// trickleTicks is how many ticks lie between the records of a load that only waits for its faults, and trickle how many records come then.
const trickleTicks, trickle = 25, 8

// feed produces roots until feeding ends, and a few for as long as faults are falling. It then produces what the last ones need, and waits until
// the broker has them all.
func (r *run) feed(feeding, falling, ctx context.Context) error {
	random := rand.New(rand.NewPCG(r.plan.Seed, 3))
	var mu sync.Mutex
	var failed error
	produce := func(root load.Root) {
		r.produce(ctx, root, func(err error) {
			mu.Lock()
			defer mu.Unlock()
			failed = errors.Join(failed, err)
		})
	}
	share := float64(r.options.Rate) * loadTick.Seconds()
	for due := share; process.Pause(feeding, loadTick); due += share {
		if random.IntN(burstOneIn) == 0 {
			due += burstFactor * share
		}
		for ; due >= 1; due-- {
			produce(r.generator.Next())
		}
	}
	for process.Pause(falling, trickleTicks*loadTick) {
		if r.cluster.starting.Load() { // it takes several times as long beside brokers that work
			continue
		}
		for range trickle {
			produce(r.generator.Next())
		}
	}
	for r.generator.Owes() {
		produce(r.generator.Next())
	}
	if err := errors.Join(r.cluster.client.Flush(ctx), r.cut.flush(ctx)); err != nil {
		return fmt.Errorf("flush the load: %w", err)
	}
	mu.Lock()
	defer mu.Unlock()
	r.note("the load is over: %d inputs", len(r.generator.Inputs))
	return failed
}

func (r *run) produce(ctx context.Context, root load.Root, done func(error)) {
	record := &kgo.Record{
		Topic: root.Ingress.Topic, Partition: root.Partition, Key: []byte(root.Key), Value: root.Command.Encode(),
	}
	acknowledged := func(_ *kgo.Record, err error) {
		if err != nil {
			done(fmt.Errorf("produce the load: %w", err))
			return
		}
		r.acknowledged.Add(1)
	}
	if r.cut.has(record.Topic) {
		r.cut.produce(ctx, root, record, acknowledged)
		return
	}
	r.cluster.client.Produce(ctx, record, acknowledged)
}

// entries collects what a read_committed consumer sees on the egress topic.
type entries struct {
	client *kgo.Client
	cancel context.CancelFunc
	done   chan struct{}

	mu   sync.Mutex
	log  history.Log
	got  map[delivery]history.Entry
	last time.Time // when the last one came
	err  error

	progress func() // told of the first entry of each input; may be nil

	replies []load.Reply // what functions wrote there of the answers of the service
}

// delivery is an input at an address: a record with several targets is one input to each.
type delivery struct{ input, address string }

// newReader opens a read_committed consumer of a topic from its start.
func newReader(brokers []string, topic string) (*kgo.Client, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMinBytes(64<<10), // it need not be woken by every commit
		kgo.FetchMaxWait(100*time.Millisecond), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return nil, fmt.Errorf("open a reader of %s: %w", topic, err)
	}
	return client, nil
}

func readEntries(brokers []string, topic string) (*entries, error) {
	client, err := newReader(brokers, topic)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	e := &entries{client: client, cancel: cancel, done: make(chan struct{}), got: map[delivery]history.Entry{}}
	go func() {
		defer close(e.done)
		for ctx.Err() == nil {
			e.add(client.PollFetches(ctx).Records())
		}
	}()
	return e, nil
}

func (e *entries) add(records []*kgo.Record) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, r := range records {
		var is struct {
			history.Entry
			Reply *load.Reply `json:"reply"`
		}
		if err := json.Unmarshal(r.Value, &is); err != nil {
			e.err = fmt.Errorf("an egress record is not an entry: %w: %.100q", err, r.Value)
			continue
		}
		e.last = time.Now()
		if is.Reply != nil {
			e.replies = append(e.replies, *is.Reply)
			continue
		}
		e.log.Add(is.Entry, r.Timestamp)
		known := len(e.got)
		e.got[delivery{is.Input, is.Address}] = is.Entry
		if len(e.got) > known && e.progress != nil {
			e.progress()
		}
	}
}

func (e *entries) onProgress(tell func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.progress = tell
}

func (e *entries) close() {
	e.cancel()
	<-e.done
	e.client.Close()
}

// all is what was seen so far, in the order of arrival.
func (e *entries) all() (history.Log, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.log, e.err
}

// count is how many inputs have an entry.
func (e *entries) count() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.got)
}

// came tells whether an input has an entry.
func (e *entries) came(id, address string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	_, came := e.got[delivery{id, address}]
	return came
}

// missing are the inputs among those that must be processed that have no entry, and how long nothing has come.
func (e *entries) missing(inputs []history.Input) (missing []history.Input, quiet time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, in := range inputs {
		if in.Never || in.Canceller != "" {
			continue
		}
		if _, came := e.got[delivery{in.ID, in.Address}]; !came {
			missing = append(missing, in)
		}
	}
	return missing, time.Since(e.last)
}

// lastDue is when the last message is due that the run has to wait for: one whose cancellation was lost, or a cancelled one that was sent by
// the given time. Later ones are not worth the wait, because the audit finds a timer that its cancellation has left.
func (e *entries) lastDue(inputs []history.Input, sentBy time.Time) (due time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	sent := map[string]int64{}
	for d, entry := range e.got {
		sent[d.input] = entry.At
	}
	for _, in := range inputs {
		at, known := sent[in.Parent]
		_, cancelled := sent[in.Canceller]
		if !known || in.Canceller == "" || cancelled && at > sentBy.UnixMilli() {
			continue
		}
		if d := time.UnixMilli(at).Add(in.Delay); d.After(due) {
			due = d
		}
	}
	return due
}
