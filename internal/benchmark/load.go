package benchmark

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// poll is how often it is looked how far the worker is.
	poll = 100 * time.Millisecond
	// warmUp is left out of the latency: connections are opened, and functions load their code.
	warmUp = 3 * time.Second
	// startTimeout is how long a worker may take for its first record.
	startTimeout = time.Minute
)

// source makes records out of those that the user gave.
type source struct {
	topic   string
	given   []*kgo.Record
	ids     int
	keys    [][]byte // of the ids; nil: the format makes them
	format  module.KeyFormat
	counter int
}

func (t *trial) source() *source {
	return &source{topic: t.input, given: t.Records, ids: t.IDs, keys: t.Keys, format: t.module.Ingresses[0].Topics[0].Format.Key}
}

// next is the next record. With ids, record n goes to id n modulo ids.
func (s *source) next() *kgo.Record {
	from := s.given[s.counter%len(s.given)]
	r := &kgo.Record{Topic: s.topic, Key: from.Key, Value: from.Value, Headers: from.Headers}
	switch {
	case s.keys != nil:
		r.Key = s.keys[s.counter%s.ids]
		r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool { return h.Key == schemas.KeyHeader }) // of the old key
	case s.ids > 0:
		r.Key = keyOf(s.format, s.counter%s.ids)
	}
	s.counter++
	return r
}

// keyOf is the key of the id with a number.
func keyOf(format module.KeyFormat, n int) []byte {
	if format == module.KeyHex || format == module.KeyBase64 { // for bytes, of which a number is one way to make some
		return binary.BigEndian.AppendUint64(nil, uint64(n))
	}
	if format == module.KeyUUID {
		return binary.BigEndian.AppendUint64(make([]byte, 8, 16), uint64(n))
	}
	key, err := format.Key(strconv.Itoa(n))
	if err != nil {
		panic(err) // a small number fits every format
	}
	return key
}

// produce hands over a record; the first failure is kept.
type failures struct {
	mu    sync.Mutex
	first error
}

func (f *failures) promise(_ *kgo.Record, err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.first == nil {
		f.first = fmt.Errorf("write a record of the benchmark: %w", err)
	}
}

func (f *failures) err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.first
}

// drain writes a backlog, then lets the worker begin and measures until all of it is done, or the time is over.
func (c Config) drain(ctx context.Context, t *trial) (span, error) {
	var f failures
	from := t.source()
	for range c.Backlog {
		t.client.Produce(ctx, from.next(), f.promise)
	}
	if err := errors.Join(t.client.Flush(ctx), f.err()); err != nil {
		return span{}, err
	}
	t.start()
	if err := t.awaitAnswer(ctx); err != nil {
		return span{}, err
	}
	first, err := t.look()
	if err != nil {
		return span{}, err
	}
	// The lag is known a moment late, so the time of the last answer is the end.
	active := first
	last, err := t.await(ctx, c.For, func(s sample) bool {
		if s.messages > active.messages {
			active = s
		}
		return s.known && s.lag == 0
	})
	last.at = active.at
	return span{first: first, last: last, records: c.Backlog - last.lag}, err
}

// flow writes records at an even rate and measures after the warm-up.
func (c Config) flow(ctx context.Context, t *trial) (span, error) {
	var f failures
	from := t.source()
	t.start()
	t.client.Produce(ctx, from.next(), f.promise)
	if err := t.awaitAnswer(ctx); err != nil {
		return span{}, errors.Join(err, f.err())
	}
	var first sample
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for sent, began := 0, time.Now(); ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			if first.at.IsZero() {
				return span{}, ctx.Err()
			}
			last, err := t.look()
			return span{first: first, last: last}, errors.Join(ctx.Err(), err)
		}
		passed := time.Since(began)
		for due := int(passed.Seconds() * float64(c.Rate)); sent < due; sent++ {
			t.client.Produce(ctx, from.next(), f.promise)
		}
		if passed < warmUp || !first.at.IsZero() && time.Since(first.at) < c.For { // a stall before the first sample must not shorten the measurement
			continue
		}
		s, err := t.look()
		switch err = errors.Join(err, f.err()); {
		case !first.at.IsZero():
			return span{first: first, last: s}, err
		case err != nil: // nothing was measured yet
			return span{}, err
		}
		first = s
	}
}

// awaitAnswer waits until a function has answered.
func (t *trial) awaitAnswer(ctx context.Context) error {
	s, err := t.await(ctx, startTimeout, func(s sample) bool { return s.messages > 0 })
	if err == nil && s.messages == 0 {
		return fmt.Errorf("no function answered within %s: statefun-kafka doctor says whether the functions can be reached", startTimeout)
	}
	return err
}

// await looks again and again, until done says so or the time is over. It returns what it saw last.
func (t *trial) await(ctx context.Context, atMost time.Duration, done func(sample) bool) (sample, error) {
	began := time.Now()
	for {
		s, err := t.look()
		if err != nil || done(s) || time.Since(began) > atMost {
			return s, err
		}
		if !backoff.Sleep(ctx, poll) {
			return s, ctx.Err()
		}
	}
}
