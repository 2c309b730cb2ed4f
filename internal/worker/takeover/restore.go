package takeover

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

const (
	// progressEvery is how often a restore that takes long says how far it is.
	progressEvery = 500 * time.Millisecond
	// fenceEvery is how long a restore that gets nothing waits before it looks for open transactions.
	fenceEvery = 200 * time.Millisecond
	// restoredAtOnce bounds the rows that go into the store at once.
	restoredAtOnce = 20000
	// restoreFetchBytes is large, because a restore reads a lot and nothing else runs.
	restoreFetchBytes = 16 << 20
)

// restore replays the changelog of the partitions of a take-over, up to their barriers.
type restore struct {
	*Takeover
	client      *kgo.Client
	replays     map[int32]*changelog.Replay
	reached     map[int32]bool // the partitions that have reached their barriers, also before the restore began again
	barrierTime time.Time
	fenced      time.Time // last looked for open transactions
	stuck       time.Time // since when nothing has come, or last looked for transactions that hang
	began       time.Time
	logged      time.Time
	read        int // rows so far
}

// restore replays the changelog into the store up to the barriers. It begins again when what is on disk turns out to be outdated, or to end
// below the log's start.
func (t *Takeover) restore(b *Barrier) error {
	reached := map[int32]bool{}
	for {
		err := t.replay(b, reached)
		if !startsOver(err) {
			return err
		}
	}
}

// replay reads the changelog from where the store stands up to the barriers.
func (t *Takeover) replay(b *Barrier, reached map[int32]bool) error {
	r := &restore{
		Takeover: t, barrierTime: b.cutAt, replays: map[int32]*changelog.Replay{}, reached: reached,
		fenced: time.Now(), stuck: time.Now(), began: time.Now(), logged: time.Now(),
	}
	start := map[int32]kgo.Offset{}
	logs, positions, err := t.positions()
	if err != nil {
		return err
	}
	for id, from := range positions {
		if from > b.ends[id] && reached[id] { // the restore begins again for another partition
			continue
		}
		if from > b.ends[id] { // the log was cut off, and the barrier has made it as long again
			if !t.AcceptOffsetReset {
				return t.errChangelogLost(id, b.ends[id], from)
			}
			if err := t.setAside(id, "the changelog has lost a part of it"); err != nil {
				return err
			}
			return t.replay(b, reached)
		}
		start[id] = kgo.NewOffset().At(from)
		r.replays[id] = changelog.NewReplay(t.Store, id, t.ChangelogID, from, b.ends[id])
	}
	given := map[string]map[int32]kgo.Offset{t.changelog(): start}
	client, err := t.Settings.Open(
		kgo.ConsumePartitions(given), kgo.KeepControlRecords(), kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxBytes(restoreFetchBytes), kgo.FetchMaxPartitionBytes(restoreFetchBytes/2),
	)
	if err != nil {
		return fmt.Errorf("open a client to restore: %w", err)
	}
	defer t.Spawn(func() { kafka.CloseReader(client, given) }) // it takes its leave of the brokers, for which nobody has to wait
	defer r.forgetLeft()
	r.client = client
	r.tellLeft()
	for len(r.replays) > 0 {
		if err := r.poll(); err != nil {
			return err
		}
	}
	return t.checkRestored(logs)
}

// positions are the changelog offsets from which the partitions are restored, with the bounds of their logs.
func (t *Takeover) positions() (logs cluster.Bounds, from map[int32]int64, err error) {
	err = t.retry("the bounds of the changelog", func() (done bool, err error) {
		logs, err = t.changelogs(t.ctx)
		if err != nil {
			return false, err
		}
		from, _, err = t.positionsIn(t.ctx, logs, t.partitions)
		return err == nil, err
	})
	return logs, from, err
}

// poll replays what one fetch gives. For as long as nothing comes a dead owner's open transaction may be in the
// way, so it asks now and then whom to fence.
func (r *restore) poll() error {
	wait, cancel := context.WithTimeout(r.ctx, fenceEvery)
	fetches := r.client.PollRecords(wait, restoredAtOnce)
	cancel()
	if r.ctx.Err() != nil {
		return r.ctx.Err()
	}
	var err error
	fetches.EachError(func(_ string, p int32, fault error) {
		switch {
		case errors.Is(fault, context.DeadlineExceeded):
		case r.replays[p] != nil && r.fromStaleBroker(r.ctx, r.client, p, r.replays[p].Report().Next, fault):
		case errors.Is(fault, kerr.OffsetOutOfRange):
			err = fault
		default:
			r.Retries.Report(retried.Failure{Job: "read the changelog", Err: fault})
			r.Log.Warn("could not read the changelog, trying again", "partition", p, "error", fault)
			backoff.Sleep(r.ctx, fenceEvery) // such an error comes back with every poll
		}
	})
	if err != nil {
		backoff.Sleep(r.ctx, fenceEvery)
		return err
	}
	rows := 0
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		replay := r.replays[p.Partition]
		if replay == nil || len(p.Records) == 0 || err != nil {
			return
		}
		if err = r.prove(func() error { return r.checkTail(r.ctx, p.Partition, p.Records) }); err != nil {
			return
		}
		before := replay.Report().Rows
		var done bool
		done, err = replay.Records(p.Records, r.barrierTime)
		rows += int(replay.Report().Rows - before)
		if done {
			r.reached[p.Partition] = true
			delete(r.replays, p.Partition)
			r.client.PauseFetchPartitions(map[string][]int32{r.changelog(): {p.Partition}})
		}
	})
	r.Restored.Add(float64(rows))
	r.read += rows
	r.tellLeft()
	r.logProgress()
	if rows > 0 {
		r.stuck = time.Now()
	}
	if err == nil && time.Since(r.stuck) > hangingLook {
		if fault := r.endHanging(); fault != nil {
			r.Retries.Report(retried.Failure{Job: "read the changelog to its end", Err: fault})
			r.Log.Warn("the changelog cannot be read to its end, trying again", "error", fault)
		}
		r.stuck = time.Now()
	}
	if err == nil && rows == 0 && time.Since(r.fenced) > fenceEvery {
		r.fenced = time.Now()
		if fault := r.Fence(r.ctx, r.changelog(), r.partitions); fault != nil {
			r.Retries.Report(retried.Failure{Job: "look for open transactions", Err: fault})
			r.Log.Warn("could not look for open transactions, trying again", "error", fault)
		}
	}
	return err
}

// tellLeft sets the metric of what the partitions lack.
func (r *restore) tellLeft() {
	for _, id := range r.partitions {
		left := int64(0)
		if replay := r.replays[id]; replay != nil {
			report := replay.Report()
			left = max(report.Barrier+1-report.Next, 0)
		}
		r.Left.WithLabelValues(strconv.Itoa(int(id))).Set(float64(left))
	}
}

// forgetLeft removes it when the restore has ended.
func (r *restore) forgetLeft() {
	for _, id := range r.partitions {
		r.Left.DeleteLabelValues(strconv.Itoa(int(id)))
	}
}

// logProgress reports a restore that takes long: what is read so far, and what the partition that is furthest behind lacks.
func (r *restore) logProgress() {
	if time.Since(r.logged) < progressEvery {
		return
	}
	r.logged = time.Now()
	took := time.Since(r.began)
	left := time.Duration(0)
	for _, replay := range r.replays {
		if remaining, known := replay.Report().Remaining(); known {
			left = max(left, remaining)
		}
	}
	r.progress.Store(&Progress{Rows: r.read, Remaining: left})
	r.Log.Info("restoring", "partitions_left", len(r.replays), "rows", r.read, "rows_per_second", int64(float64(r.read)/took.Seconds()),
		"remaining", left.Round(100*time.Millisecond).String())
}
