package runs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

const (
	// mostUnread is how many offsets of the topic one question reads at most.
	mostUnread = 100_000
	fetchBytes = 1 << 20
	// commitTime is for how long a record may wait for its commit before it counts as hidden. A busy
	// application nearly always has an open transaction.
	commitTime = 5 * time.Second
)

// recentEnds has the latest end of each run that has lately failed unexpectedly, or was retried.
type recentEnds struct {
	mu         sync.Mutex
	byFunction map[string]workflow.LatestEnds
}

func (r *recentEnds) add(row *workflow.Row) {
	if !row.Unexpected && row.Epoch == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byFunction == nil {
		r.byFunction = map[string]workflow.LatestEnds{}
	}
	ends := r.byFunction[row.Function]
	if ends == nil {
		ends = workflow.LatestEnds{}
		r.byFunction[row.Function] = ends
	}
	ends.Add(*row)
	if len(ends) > 3*control.MostFailedRuns { // so that a sort is rare
		trim(ends)
	}
}

// trim drops old ends. Failures have their own limit, so that successful retries push none of them out.
func trim(ends workflow.LatestEnds) {
	rows := slices.SortedFunc(maps.Values(ends), workflow.NewestFirst)
	seen := map[bool]int{}
	for i := range rows {
		row := &rows[i]
		seen[row.Unexpected]++
		if seen[row.Unexpected] > control.MostFailedRuns || time.Since(row.Time) > control.FailedRunsFor {
			delete(ends, row.RunKey())
		}
	}
}

func (r *recentEnds) list() (rows []workflow.Row) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, ends := range r.byFunction {
		trim(ends)
		rows = slices.AppendSeq(rows, maps.Values(ends))
	}
	return rows
}

// follower reads the topic on demand, each record once.
type follower struct {
	ends    recentEnds
	reading chan struct{} // a lock for the fields below, which is held while the brokers are asked
	topicID [16]byte
	next    int64
	skipped int64          // records before this offset were passed over, because of mostUnread
	gap     control.RunGap // the latest one that the topic tells of
	lookAt  time.Time      // no read comes earlier
	refusal error          // why not
}

// OwnFailures returns the recent failures and retried ends that this worker has committed.
func (h *History) OwnFailures() []workflow.Row { return h.own.list() }

// RecordedFailures returns those that the topic has. With an error, it returns what it has read so far.
func (h *History) RecordedFailures(ctx context.Context) ([]workflow.Row, error) {
	f := &h.follower
	select {
	case f.reading <- struct{}{}:
		defer func() { <-f.reading }()
	case <-ctx.Done():
		return f.ends.list(), ctx.Err()
	}
	if h.Taken() {
		return f.ends.list(), control.ErrNoHistory
	}
	if time.Now().Before(f.lookAt) {
		return f.ends.list(), f.refusal
	}
	err := h.catchUp(ctx)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		f.next, err = 0, control.ErrNoHistory
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, errOtherPurpose):
		err = fmt.Errorf("%w: %w", control.ErrPartialHistory, err)
		f.lookAt, f.refusal = time.Now().Add(lookEvery), err // Brokers log each denial.
	}
	return f.ends.list(), err
}

// catchUp returns nil only if the follower has seen all recent ends.
func (h *History) catchUp(ctx context.Context) error {
	f := &h.follower
	first, end, err := h.seek(ctx)
	if err != nil {
		return err
	}
	for f.next < end {
		part, err := h.Cluster.Read(ctx, h.Topic, 0, f.next, fetchBytes)
		if err != nil {
			return err
		}
		if part.Next <= f.next {
			break
		}
		for _, r := range part.Records {
			f.take(r)
		}
		f.next = part.Next
	}
	switch {
	case first < f.skipped:
		return fmt.Errorf("%w: topic %s had more than %d new offsets, and the older ones were not read", control.ErrPartialHistory, h.Topic, mostUnread)
	case time.Since(f.gap.To) < control.FailedRunsFor:
		return fmt.Errorf("%w: %s", control.ErrPartialHistory, f.gap.Why)
	case f.next < end:
		return h.checkOpenTransaction(ctx)
	}
	return nil
}

func (f *follower) take(r *kgo.Record) {
	has := func(word string) bool { return bytes.Contains(r.Value, []byte(word)) }
	if !has(`"failed"`) && !has(`"epoch"`) && !has(`"gap"`) {
		return // Most runs are done, and need no decoding.
	}
	switch e := parse(r); {
	case e.Run != nil:
		f.ends.add(e.Run)
	case e.Gap != nil && e.Gap.To.After(f.gap.To):
		f.gap = *e.Gap
	}
}

// checkOpenTransaction fails if the transaction at which the follower stands hides a record that is
// older than commitTime, or than this worker.
func (h *History) checkOpenTransaction(ctx context.Context) error {
	h.mu.Lock()
	from := slices.MaxFunc([]time.Time{h.since, time.Now().Add(-commitTime)}, time.Time.Compare)
	h.mu.Unlock()
	young, err := h.Cluster.Since(ctx, h.Topic, 0, from)
	if err != nil || young <= h.follower.next {
		return err
	}
	return fmt.Errorf("%w: an open transaction hides topic %s from offset %d on", control.ErrPartialHistory, h.Topic, h.follower.next)
}

// seek moves the follower past the records that are too old or too many. It returns the offsets at
// which the recent records begin and end.
func (h *History) seek(ctx context.Context) (first, end int64, err error) {
	f := &h.follower
	id, _, err := h.Cluster.Topic(ctx, h.Topic)
	if err != nil {
		return 0, 0, err
	}
	if f.next == 0 || id != f.topicID {
		if _, _, err := h.oldest(ctx); err != nil {
			return 0, 0, err
		}
		f.topicID, f.next, f.skipped = id, 0, 0
	}
	first, firstErr := h.Cluster.Since(ctx, h.Topic, 0, time.Now().Add(-control.FailedRunsFor))
	end, endErr := h.Cluster.End(ctx, h.Topic, 0)
	if err := cmp.Or(firstErr, endErr); err != nil {
		return 0, 0, err
	}
	f.next = max(f.next, first)
	if end-f.next > mostUnread {
		f.next, f.skipped = end-mostUnread, end-mostUnread
	}
	return first, end, nil
}
