package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	groupSize = 12
	// tolerance is how long after its timestamp Kafka may get a record. A later record is like one
	// with a wrong clock, so its id is only checked for losses and duplicates.
	tolerance = 500 * time.Millisecond
	// mostRounds ends a run on a machine that writes no group on time.
	mostRounds = 100
)

// produce begins a group of ids in each round, so each fault meets ids at every step. It goes on until
// the faults are over and a group was written on time.
func (r *run) produce(ctx context.Context) error {
	random, began := rand.New(rand.NewPCG(r.seed, 0)), time.Now()
	for n := range mostRounds {
		if n == r.groups && (!r.calm.Load() || r.punctualGroups() == 0) {
			r.groups++
		}
		if n == r.groups+steps-1 {
			return nil
		}
		at := began.Add(time.Duration(n) * round)
		process.Pause(ctx, time.Until(at))
		var records []*kgo.Record
		for id := max(0, n-steps+1) * groupSize; id < r.groups*groupSize; id++ {
			for _, s := range stories {
				records = append(records, r.record(random, s, id, n-id/groupSize, at))
			}
		}
		if err := r.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return fmt.Errorf("write round %d: %w", n, err)
		}
		r.late = append(r.late, time.Since(at) > tolerance)
	}
	return errors.New("the machine is too busy to write the records on time")
}

func (r *run) record(random *rand.Rand, s story, id, step int, at time.Time) *kgo.Record {
	record := &kgo.Record{
		Topic: r.application + "-" + s.topicOf(step), Partition: random.Int32N(topicPartitions), Timestamp: at,
		Headers: []kgo.RecordHeader{{Key: "id", Value: fmt.Append(nil, id)}}, Value: fmt.Append(nil, step),
	}
	if r.wrongClocks { // Kafka refuses a timestamp that is more than an hour ahead.
		clocks := []time.Time{at, at.Add(-5 * time.Second), at.Add(5 * time.Second), at.Add(-24 * time.Hour), at.Add(50 * time.Minute), time.UnixMilli(-1)}
		record.Partition, record.Timestamp = int32(id%topicPartitions), clocks[random.IntN(len(clocks))]
	}
	return record
}

func (r *run) isPunctual(group int) bool {
	return group+steps <= len(r.late) && !slices.Contains(r.late[group:group+steps], true)
}

func (r *run) punctualGroups() (n int) {
	for group := range r.groups {
		if r.isPunctual(group) {
			n++
		}
	}
	return n
}

// read takes the outputs that have come, and returns their number.
func (r *run) read(ctx context.Context) int {
	if r.client.BufferedFetchRecords() == 0 {
		return 0
	}
	records := r.client.PollFetches(ctx).Records()
	for _, record := range records {
		r.outputs[string(record.Key)] = append(r.outputs[string(record.Key)], string(record.Value))
	}
	return len(records)
}

// awaitOutputs gives up when no more outputs come. Then check names those that are missing.
func (r *run) awaitOutputs(ctx context.Context) {
	missing := 0
	for _, s := range stories {
		missing += r.groups * groupSize * len(strings.Fields(s.live))
	}
	wait.Poll(ctx, func() (int, bool) {
		missing -= r.read(ctx)
		return missing, missing <= 0
	})
}

func (r *run) check() error {
	var all []error
	for _, s := range stories {
		var wrong []string
		for id := range r.groups * groupSize {
			if got := r.outputs[fmt.Sprint(s.name, " ", id)]; !r.isRight(id, got, s.live) {
				wrong = append(wrong, fmt.Sprint(id, " has ", got))
			}
		}
		if len(wrong) > 0 {
			all = append(all, fmt.Errorf("%s: %d of %d ids differ from [%s]: %s", s.name, len(wrong), r.groups*groupSize, s.live, strings.Join(wrong[:min(len(wrong), 8)], ", ")))
		}
	}
	return errors.Join(all...)
}

var result = regexp.MustCompile(`:\w*`)

func (r *run) isRight(id int, got []string, live string) bool {
	switch {
	case r.wrongClocks: // The records of the id are in one partition, so the steps have their order.
	case r.isPunctual(id / groupSize):
		return strings.Join(got, " ") == live
	default:
		got = slices.Sorted(slices.Values(got))
	}
	return result.ReplaceAllString(strings.Join(got, " "), "") == result.ReplaceAllString(live, "")
}
