package takeover

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const (
	// standbyPoll bounds a poll, so that the lag of a quiet partition is told all the same.
	standbyPoll = 500 * time.Millisecond
	// standbyRetry is the pause after a fault: the owner works on meanwhile, only the lag grows.
	standbyRetry = time.Second
	// standbyFetchBytes bounds what a poll brings.
	standbyFetchBytes = 8 << 20
)

// Standby follows the changelog of partitions that others own, into the store.
type Standby struct {
	env        *Env
	partitions []int32
	lag        func(partition int32, rows int64)
	follows    map[int32]*changelog.Follow
	logs       cluster.Bounds // when the session began
	client     *kgo.Client
}

// Standby follows partitions; lag is told how many rows each is behind, after each poll.
func (e *Env) Standby(partitions []int32, lag func(partition int32, rows int64)) *Standby {
	return &Standby{env: e, partitions: partitions, lag: lag, follows: map[int32]*changelog.Follow{}}
}

// Run follows until ctx is done. A fault starts it again, from what the store has then. It returns an error that the worker
// cannot go on from.
func (s *Standby) Run(ctx context.Context) error {
	working := func() bool { return ctx.Err() == nil && s.env.Store.Err() == nil } // the worker stops for an error of the store
	for working() {
		err := s.session(ctx)
		if !working() {
			break
		}
		if errors.Is(err, protocol.ErrNewer) || errors.Is(err, errFinal) {
			return err
		}
		s.env.Retries.Report(retried.Failure{Job: "follow the changelog as a standby", Err: err})
		s.env.Log.Warn("could not follow the changelog as a standby, trying again", "error", err)
		backoff.Sleep(ctx, standbyRetry)
	}
	return nil
}

func (s *Standby) session(ctx context.Context) error {
	e := s.env
	start := map[int32]kgo.Offset{}
	logs, err := e.changelogs(ctx)
	if err != nil {
		return err
	}
	positions, ends, err := e.positionsIn(ctx, logs, s.partitions)
	if err != nil {
		return err
	}
	for id, from := range positions {
		start[id] = kgo.NewOffset().At(from)
		follow := changelog.NewFollow(e.Store, id, e.ChangelogID, from)
		follow.Seen(ends[id])
		s.follows[id] = follow
	}
	given := map[string]map[int32]kgo.Offset{e.changelog(): start}
	client, err := e.Settings.Open(
		kgo.ConsumePartitions(given), kgo.KeepControlRecords(),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxBytes(standbyFetchBytes), kgo.FetchMaxPartitionBytes(standbyFetchBytes/4),
	)
	if err != nil {
		return err
	}
	defer e.Spawn(func() { kafka.CloseReader(client, given) }) // a take-over waits for the end of the session, and not for the client's leave of the brokers
	s.client, s.logs = client, logs
	for ctx.Err() == nil {
		if err := s.poll(ctx); err != nil {
			return err
		}
		if ctx.Err() == nil {
			s.reportLag()
		}
	}
	return nil
}

// poll applies what one fetch gives.
func (s *Standby) poll(ctx context.Context) error {
	asked := time.Now()
	wait, cancel := context.WithTimeout(ctx, standbyPoll)
	fetches := s.client.PollRecords(wait, restoredAtOnce)
	cancel()
	var faults []error
	fetches.EachError(func(_ string, id int32, fault error) {
		if follow := s.follows[id]; follow != nil && s.env.fromStaleBroker(ctx, s.client, id, follow.Next(), fault) {
			return
		}
		if !errors.Is(fault, context.DeadlineExceeded) && ctx.Err() == nil {
			faults = append(faults, fault)
		}
	})
	failed := len(faults) > 0
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		follow := s.follows[p.Partition]
		if follow == nil || len(p.Records) == 0 || failed {
			return
		}
		if err := s.apply(ctx, follow, &p.FetchPartition, asked); err != nil {
			faults = append(faults, err)
			failed = !errors.Is(err, changelog.ErrOutdated) // or each outdated copy would cost a session and its pause
		}
	})
	return errors.Join(faults...)
}

// apply stores the fetched records of one partition.
func (s *Standby) apply(ctx context.Context, follow *changelog.Follow, p *kgo.FetchPartition, asked time.Time) error {
	if err := s.env.checkTail(ctx, p.Partition, p.Records); err != nil {
		return err
	}
	if err := follow.Records(p.Records, p.LastStableOffset, asked); err != nil {
		return err
	}
	if lag, _ := follow.Lag(); lag > 0 {
		return nil
	}
	return s.checkFilled(ctx, p.Partition)
}

// reportLag tells how far behind the partitions are, where that is known.
func (s *Standby) reportLag() {
	for id, follow := range s.follows {
		if rows, known := follow.Lag(); known {
			s.lag(id, rows)
		}
	}
}
