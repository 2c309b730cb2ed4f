package statefile

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// countRows counts the rows of a partition that no file has, whichever states are selected.
func (e *exporter) countRows(ctx context.Context, p int32) error {
	return e.store.Scan(p, nil, nil, 0, func(key, value []byte) error {
		e.kinds[task.KindOf(state.Row{Key: key, Value: value})]++
		return context.Cause(ctx)
	})
}

// countUnread counts the messages of the mailbox that were not done when the changelog was read. They have no rows yet.
func (e *exporter) countUnread(ctx context.Context, spans map[int32]offline.Span) error {
	finished := map[int32][]state.Run{}
	for p, span := range spans {
		done, _, err := task.Progress(e.store.Partition(p), e.mailbox, p)
		if err != nil {
			return err
		}
		spans[p], finished[p] = offline.Span{From: max(span.From, done.Position), Last: span.Last}, done.Finished
	}
	e.Meter.Phase("read "+e.mailbox, 0)
	return e.Records(ctx, e.mailbox, spans, func(p int32, records []*kgo.Record) error {
		for _, r := range records {
			if !state.InRuns(finished[p], r.Offset) {
				e.kinds[kindOfMessage(r.Value)]++
			}
		}
		return nil
	})
}

// kindOfMessage is the kind of row that a message of the mailbox would become. An invalid message waits for a worker as others do.
func kindOfMessage(value []byte) task.RowKind {
	message, err := router.Decode(value)
	if err != nil {
		return task.RowPending
	}
	return task.KindOf(state.Row{Key: state.PendingPrefix(message.Target)})
}

// leaveOutExpired notes entries of maps that workers keep only for messages from before their expiry.
func (r *Report) leaveOutExpired(entries int64) {
	if entries > 0 {
		r.LeftOut = append(r.LeftOut, LeftOut{
			Kind: task.RowEntry, Count: entries, What: "expired entries of maps", Loss: "records from before their expiry do not see them",
		})
	}
}

// leaveOut notes how many there are of each kind that a user has to be told of.
func (r *Report) leaveOut(kinds map[task.RowKind]int64, partitions int64) {
	kinds[task.RowFunctionPause] = (kinds[task.RowFunctionPause] + partitions - 1) / partitions // each partition has a row of a pause
	for _, d := range task.RowKinds {
		if n := kinds[d.Kind]; n > 0 && d.What != "" {
			r.LeftOut = append(r.LeftOut, LeftOut{Kind: d.Kind, Count: n, What: d.What, Loss: d.Loss})
		}
	}
	r.Inputs = kinds[task.RowPending] + kinds[task.RowHeldMessage] + kinds[task.RowWebAnswer]
	r.Delayed = kinds[task.RowTimer] + kinds[task.RowWebDelayedAnswer]
	r.Undelivered = kinds[task.RowOutbox] + kinds[task.RowHTTPRequest]
}
