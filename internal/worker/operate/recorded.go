package operate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/lookback"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Calls is control.Worker's.
func (c *Control) Calls(ctx context.Context, q control.CallQuery) (page control.CallPage, err error) {
	if err := c.started(); err != nil {
		return page, err
	}
	return lookback.Calls(ctx, recordedTopic{c}, q)
}

// recordedTopic is the topic of recorded calls on the application's cluster.
type recordedTopic struct{ *Control }

// Stamps is lookback.Topic's.
func (t recordedTopic) Stamps(ctx context.Context) ([]recording.Stamp, error) {
	mailbox := make([]module.TopicPartition, t.app.Partitions)
	for p := range t.app.Partitions {
		mailbox[p] = module.TopicPartition{Topic: t.app.Mailbox, Partition: p}
	}
	offsets, err := t.app.Group.Offsets(ctx, mailbox)
	if err != nil {
		return nil, err
	}
	stamps := make([]recording.Stamp, len(mailbox))
	for p := range mailbox {
		stamps[p] = transaction.StampOf(offsets[mailbox[p]].Metadata)
	}
	return stamps, nil
}

// Bounds is lookback.Topic's.
func (t recordedTopic) Bounds(ctx context.Context) (first, end []int64, err error) {
	bounds, err := t.app.Cluster().Bounds(ctx, t.app.RecordedCalls)
	first, end = make([]int64, t.app.Partitions), make([]int64, t.app.Partitions)
	for p := int32(0); p < t.app.Partitions && err == nil; p++ {
		first[p], end[p], err = bounds.Of(p)
	}
	return first, end, t.explain(err)
}

// explain says what to do about a topic that cannot be read.
func (t recordedTopic) explain(err error) error {
	m, _ := t.worker.Module()
	missing, forbidden := errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.TopicAuthorizationFailed)
	switch {
	case m.Application.Recording == nil && (missing || forbidden):
		return control.Refuse(control.ErrNotFound,
			"recording is off: add \"recording: {functions: [NAMESPACE/NAME]}\" to the spec of the application in the module, and reload it")
	case missing:
		return control.Refuse(control.ErrNotFound,
			"no calls are recorded, because topic %s is missing or lacks partitions: the status says why", t.app.RecordedCalls)
	case forbidden:
		return fmt.Errorf("%w; let the workers describe and read topic %s", err, t.app.RecordedCalls)
	}
	return err
}

// Since is lookback.Topic's.
func (t recordedTopic) Since(ctx context.Context, at time.Time) ([]int64, error) {
	return t.app.Cluster().SinceAll(ctx, t.app.RecordedCalls, t.app.Partitions, at)
}

// Read is lookback.Topic's.
func (t recordedTopic) Read(ctx context.Context, partition int32, offset int64, size int) (lookback.Part, error) {
	read, err := t.app.Cluster().Read(ctx, t.app.RecordedCalls, partition, offset, int32(size))
	if errors.Is(err, kerr.OffsetOutOfRange) {
		if first, failed := t.app.Cluster().Start(ctx, t.app.RecordedCalls, partition); failed == nil && first > offset { // retention has deleted it meanwhile
			return lookback.Part{Next: first, First: first}, nil
		}
	}
	part := lookback.Part{Next: read.Next, First: read.First}
	for _, r := range read.Records {
		part.Records = append(part.Records, lookback.Record{Offset: r.Offset, Time: r.Timestamp, Value: bytes.Clone(r.Value)})
	}
	return part, t.explain(err)
}
