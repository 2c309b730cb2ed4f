package runs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

const (
	// mostUnread is how many offsets of the topic one question reads at most. Running workers remember
	// their own failures, so the limit can hide only those of a worker that has stopped.
	mostUnread = 100_000
	fetchBytes = 1 << 20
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
	lookAt  time.Time // no read comes earlier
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
	if time.Now().Before(f.lookAt) || h.Taken() {
		return f.ends.list(), nil
	}
	err := h.catchUp(ctx)
	switch { // An application need not have the topic.
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		f.next, err = 0, nil
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, errOtherPurpose):
		f.lookAt, err = time.Now().Add(lookEvery), nil // Brokers log each denial.
	}
	return f.ends.list(), err
}

func (h *History) catchUp(ctx context.Context) error {
	f := &h.follower
	end, err := h.seek(ctx)
	if err != nil {
		return err
	}
	for f.next < end {
		part, err := h.Cluster.Read(ctx, h.Topic, 0, f.next, fetchBytes)
		if err != nil || part.Next <= f.next { // A transaction may be open.
			return err
		}
		for _, r := range part.Records {
			if !bytes.Contains(r.Value, []byte(`"failed"`)) && !bytes.Contains(r.Value, []byte(`"epoch"`)) {
				continue // Most runs are done, and need no decoding.
			}
			if e := parse(r); e.Run != nil {
				f.ends.add(e.Run)
			}
		}
		f.next = part.Next
	}
	return nil
}

// seek moves the follower past the records that are too old, and returns the end of the topic.
func (h *History) seek(ctx context.Context) (int64, error) {
	f := &h.follower
	id, _, err := h.Cluster.Topic(ctx, h.Topic)
	if err != nil {
		return 0, err
	}
	if f.next == 0 || id != f.topicID {
		if _, _, err := h.oldest(ctx); err != nil {
			return 0, err
		}
		f.topicID, f.next = id, 0
	}
	first, firstErr := h.Cluster.Since(ctx, h.Topic, 0, time.Now().Add(-control.FailedRunsFor))
	end, endErr := h.Cluster.End(ctx, h.Topic, 0)
	if err := cmp.Or(firstErr, endErr); err != nil {
		return 0, err
	}
	f.next = max(f.next, first, end-mostUnread)
	return end, nil
}
