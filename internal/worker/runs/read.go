package runs

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

// pageBytes bounds a page.
const pageBytes = 4 << 20

// Read returns a page of the history, the newest run first. What cannot be read is a gap, so that the caller can still list the runs that
// addresses know of.
func (h *History) Read(ctx context.Context, q control.RunQuery, after *int64) control.EndedRunPage {
	page, err := h.read(ctx, &q, after)
	if err != nil {
		page.Gaps = append(page.Gaps, control.RunGap{To: time.Now(), Why: err.Error()})
	}
	return page
}

func (h *History) read(ctx context.Context, q *control.RunQuery, after *int64) (page control.EndedRunPage, err error) {
	first, start, err := h.oldest(ctx)
	why := "topic " + h.Topic + " reaches back no further; select a later time"
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		why = "topic " + h.Topic + " does not exist; workers create it when a run ends, if they may"
	case err != nil:
		return page, err
	default:
		page, err = h.search(ctx, q, after)
		if err != nil || page.Next != nil {
			return page, err
		}
	}
	page.Begins = h.begins(ctx, first, start)
	quietAt := h.quietAt(ctx, first, start, page.Begins)
	if !quietAt.IsZero() && quietAt.Add(-quietTime).Before(page.Begins) {
		page.Begins = h.unlessYounger(ctx, quietAt.Add(-quietTime))
	}
	// A query without From asks for what is kept, so what retention has deleted, or what has left no trace, is no gap.
	if q.From.Before(page.Begins) && (start == 0 && quietAt.IsZero() || !q.From.IsZero() || !q.Overlaps(page.Begins, page.Begins)) {
		page.Gaps = append(page.Gaps, control.RunGap{To: page.Begins, Why: why})
	}
	return page, nil
}

// search does not seek to the end of the selected time, because the record of a gap is written after the gap.
func (h *History) search(ctx context.Context, q *control.RunQuery, after *int64) (page control.EndedRunPage, err error) {
	found, err := h.Cluster.Search(ctx, cluster.Search{
		Topic: h.Topic, From: q.From, After: after, Limit: q.Limit, Bytes: pageBytes, Until: q.Until,
		Selects: func(r *kgo.Record) bool {
			e := parse(r)
			return e.Run != nil && q.Selects(e.Run) || e.Gap != nil && q.Overlaps(e.Gap.From, e.Gap.To)
		},
	})
	for _, r := range found.Records {
		if e := parse(r); e.Run != nil {
			page.Runs = append(page.Runs, *e.Run)
		} else {
			page.Gaps = append(page.Gaps, *e.Gap)
		}
	}
	page.Next = found.Next
	return page, err
}

// oldest returns the first committed record, or nil, and the offset at which the topic starts. It fails for a topic that is somebody else's.
func (h *History) oldest(ctx context.Context) (first *kgo.Record, start int64, err error) {
	_, partitions, err := h.Cluster.Topic(ctx, h.Topic)
	if err != nil {
		return nil, 0, err
	}
	if partitions != 1 {
		return nil, 0, h.errTaken()
	}
	if start, err = h.Cluster.Start(ctx, h.Topic, 0); err != nil {
		return nil, 0, err
	}
	found, err := h.Cluster.Search(ctx, cluster.Search{Topic: h.Topic, Oldest: true, Limit: 1, Selects: func(*kgo.Record) bool { return true }})
	switch {
	case err != nil || len(found.Records) == 0:
		return nil, start, err
	case !IsRecord(found.Records[0]):
		return nil, start, h.errTaken()
	}
	return found.Records[0], start, nil
}

// begins returns the time from which on the topic has the ends, or zero if the application is no older than that. In doubt the time is later.
func (h *History) begins(ctx context.Context, first *kgo.Record, start int64) time.Time {
	if start > 0 {
		kept := time.Now().Add(-h.retention(ctx))
		if first != nil && first.Timestamp.Before(kept) {
			return first.Timestamp
		}
		return kept
	}
	h.mu.Lock()
	since, written := h.since, h.written
	h.mu.Unlock()
	if first != nil {
		since = parse(first).Since
	} else if written { // the topic was deleted
		return time.Now()
	}
	return h.unlessYounger(ctx, since)
}

// unlessYounger returns since, or zero if the application is no older than that.
//
// Redpanda begins each transaction with a control record, which a search by time passes over. Offset 1
// needs no look at the log, which compaction may have changed: no transaction can have ended before it.
func (h *History) unlessYounger(ctx context.Context, since time.Time) time.Time {
	offset, err := h.Cluster.Since(ctx, h.Changelog, 0, since)
	if err != nil || !h.FirstGeneration {
		return since
	}
	if offset > 1 {
		if only, err := h.Cluster.OnlyControlRecords(ctx, h.Changelog, 0, offset); err != nil || !only {
			return since
		}
	}
	return time.Time{}
}

// quietAt returns a time at which the application had no trace of an end, or zero. It looks only where that could move the beginning of the history.
func (h *History) quietAt(ctx context.Context, first *kgo.Record, start int64, begins time.Time) (at time.Time) {
	switch {
	case start > 0, begins.IsZero():
	case first != nil && parse(first).Quiet:
		at = first.Timestamp
	case first == nil && h.isQuiet(ctx):
		at = time.Now()
	}
	return at
}

// retention returns for how long the topic is sure to keep a record, or 0 if that is not known.
func (h *History) retention(ctx context.Context) time.Duration {
	found, _ := h.Cluster.DescribeTopicConfigs(ctx, h.Topic) // The worker may lack the right to describe configs.
	millis, err := strconv.ParseInt(found[h.Topic]["retention.ms"], 10, 40)
	if err != nil || found[h.Topic]["retention.bytes"] != "-1" {
		return 0
	}
	return time.Duration(max(millis, 0)) * time.Millisecond
}
