package rescale

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
)

// verifyWritten reads the new topics back. For each kind of row it compares the count and a sum of hashes of what does not change. Rows
// get new numbers, so the hash of a pending row or a delayed message has its place among those whose order must be kept.
func (j *job) verifyWritten(ctx context.Context) error {
	spans := map[int32]offline.Span{}
	for p := range j.to.partitions {
		spans[p] = offline.Span{Last: j.Writer.Results.Last(p)}
	}
	written, err := j.readBack(ctx, spans)
	if err != nil {
		return err
	}
	j.report.Differences = j.source.tally.differences(written)
	if len(j.report.Differences) > 0 {
		return fmt.Errorf("what was written is not what was read, nothing was switched: %v: run it again, and report it when it happens again", j.report.Differences)
	}
	j.report.written(written)
	return nil
}

// readBack counts what is in the new topics.
func (j *job) readBack(ctx context.Context, spans map[int32]offline.Span) (*tally, error) {
	store, err := j.OpenStore("to")
	if err != nil {
		return nil, err
	}
	phase := "verify " + j.to.changelog
	if err := j.Replay(ctx, store, j.to.changelog, phase, spans); err != nil {
		return nil, err
	}
	read := j.Meter.Now.Done
	s := &source{layout: j.to, store: store, tally: newTally(j.to.partitions, j.to.partitions), everywhere: map[task.PartitionRow]bool{}}
	s.tally.readBack = true
	rows := int64(0)
	for p := range j.to.partitions {
		from, to := state.KindRange(state.KindBarrier) // the rows that mark the start, of which a changelog of an earlier release has fewer
		err := store.Scan(p, from, to, 0, func(_, _ []byte) error {
			rows++
			return nil
		})
		if err := errors.Join(err, j.checkMailbox(store, p)); err != nil {
			return nil, err
		}
	}
	s.tally.leftOut, err = s.each(func(p int32, c *carried) error {
		rows++
		return s.tally.take(p, c)
	})
	if err != nil {
		return nil, err
	}
	s.tally.countPartitionRows(s.everywhere)
	own := 1 + len(s.everywhere) // of each partition: the progress of its mailbox, and the rows that all have
	rows += int64(j.to.partitions)*int64(own) + s.tally.leftOut
	if rows != read {
		return nil, fmt.Errorf("topic %s has %d records for %d rows: something was written twice", j.to.changelog, read, rows)
	}
	if err := j.awaitStable(ctx, j.to.mailbox); err != nil {
		return nil, err
	}
	invalid, err := j.Spans(ctx, j.to.mailbox, j.to.partitions, nil)
	if err != nil {
		return nil, err
	}
	return s.tally, j.Records(ctx, j.to.mailbox, invalid, func(_ int32, records []*kgo.Record) error {
		for _, r := range records {
			s.tally.count(kindInvalid, invalidSame(r), int64(len(r.Key)+len(r.Value)))
		}
		return nil
	})
}

// checkMailbox compares the progress of a new mailbox partition with the topic.
func (j *job) checkMailbox(store rowStore, p int32) error {
	if row, err := store.Get(p, state.BarrierKey()); err != nil || row != nil {
		return errors.Join(err, refuse("topic %s has rows of a worker: the application has run since the rescale, so there is nothing to compare any more",
			j.to.changelog))
	}
	row, err := store.Get(p, state.ProgressKey(j.to.mailbox, p))
	if err != nil {
		return err
	}
	if row == nil {
		return fmt.Errorf("topic %s partition %d lacks the progress of its mailbox", j.to.changelog, p)
	}
	done, err := state.ParseProgress(row)
	if err == nil && (done.Position != 0 || !state.SameTopic(done.TopicID, j.existing[j.to.mailbox].ID)) {
		err = fmt.Errorf("topic %s partition %d: the progress of the mailbox does not begin it: the application has run since, or the topic is another one",
			j.to.changelog, p)
	}
	return err
}

// Verify compares the topics that count with those of the generation before, as long as the application has not run on them.
func Verify(ctx context.Context, c Config) (*Report, error) {
	return c.unlocked("verify-only", func(j *job) error { return j.verify(ctx) })
}

func (j *job) verify(ctx context.Context) error {
	g, err := topics.FindGenerations(ctx, j.Admin, j.ApplicationID)
	if err != nil {
		return err
	}
	if g.Rescaling {
		return refuse("the rescale of application %s is incomplete: run statefun-kafka rescale --partitions N again", j.ApplicationID)
	}
	if g.Current < 2 {
		return refuse("application %s was never rescaled", j.ApplicationID)
	}
	if _, is := g.Topics[topics.ChangelogOf(j.ApplicationID, g.Current-1)]; !is {
		return refuse("the old topics of application %s were deleted: there is nothing to compare with", j.ApplicationID)
	}
	j.Partitions = g.Topics[topics.ChangelogOf(j.ApplicationID, g.Current)].Partitions
	if err := j.layOut(g, g.Current-1); err != nil {
		return err
	}
	old, err := j.Spans(ctx, j.from.changelog, j.from.partitions, nil)
	if err != nil {
		return err
	}
	s, err := j.loadFrom(ctx, j.from, old)
	if err == nil {
		err = j.survey(ctx, s, j.to.partitions)
	}
	if err != nil {
		return err
	}
	now, err := j.Spans(ctx, j.to.changelog, j.to.partitions, nil)
	if err != nil {
		return err
	}
	written, err := j.readBack(ctx, now)
	if err != nil {
		return err
	}
	j.report.source(s.tally)
	j.report.written(written)
	j.report.State = StateVerified
	j.report.Differences = s.tally.differences(written)
	if len(j.report.Differences) > 0 {
		j.report.State = StateDiffers
	}
	return nil
}
