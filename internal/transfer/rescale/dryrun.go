package rescale

import (
	"context"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
)

// DryRun tells what a run would do and what stands in its way. It writes nothing.
func DryRun(ctx context.Context, c Config) (*Report, error) {
	if err := c.checkPartitions(); err != nil {
		return nil, err
	}
	return c.unlocked("dry-run", func(j *job) error { return j.dryRun(ctx) })
}

func (j *job) dryRun(ctx context.Context) error {
	g, err := topics.FindGenerations(ctx, j.Admin, j.ApplicationID)
	if err != nil {
		return err
	}
	current := g.Current
	if g.Rescaling {
		last, err := j.lastEntry(ctx)
		if err == nil {
			err = j.checkEntry(ctx, g, last)
		}
		if err != nil {
			return err
		}
		j.report.Resumed = true
		if !last.Switched && last.FromGeneration > 0 {
			current = last.FromGeneration
		}
	}
	if err := j.layOut(g, current); err != nil {
		return err
	}
	if j.from.partitions == j.Partitions {
		if added, err := j.partitionsAdded(ctx); err != nil || !added {
			j.report.State = StateNothing
			return err
		}
	}
	workers, _, err := j.Members(ctx)
	if err != nil {
		return err
	}
	for _, w := range workers {
		j.obstacle("a worker runs: " + w)
	}
	_, open, err := j.producers(ctx)
	if err != nil {
		return err
	}
	for _, id := range open {
		j.obstacle("a transaction is open: " + id)
	}
	spans, err := j.Spans(ctx, j.from.changelog, j.from.partitions, nil)
	if err != nil {
		return err
	}
	s, err := j.loadFrom(ctx, j.from, spans)
	if err == nil {
		err = j.survey(ctx, s, j.to.partitions)
	}
	if err != nil {
		return err
	}
	j.report.source(s.tally)
	if err := j.checkOffsets(ctx, s); err != nil {
		j.obstacle(err.Error())
	}
	j.report.State = StateDryRun
	return nil
}

func (j *job) obstacle(what string) { j.report.Obstacles = append(j.report.Obstacles, what) }
