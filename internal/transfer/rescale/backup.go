package rescale

import (
	"context"
	"io"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
)

// Backup writes everything that an application has to a file, as it was at one moment: the rows of the changelog, and the unread
// messages of the mailbox. The application may run: its workers notice nothing.
func Backup(ctx context.Context, c Config, to io.Writer) (*Report, error) {
	return c.unlocked("backup", func(j *job) error { return j.backup(ctx, to) })
}

func (j *job) backup(ctx context.Context, to io.Writer) error {
	g, err := topics.FindGenerations(ctx, j.Admin, j.ApplicationID)
	if err != nil {
		return err
	}
	if g.Rescaling {
		return refuse("a rescale or a restore of application %s is incomplete: complete it, and then make a backup", j.ApplicationID)
	}
	if err := j.layOut(g, g.Current); err != nil {
		return err
	}
	j.report.ToTopics = nil
	s := newSnapshot(j)
	if s.store, err = j.OpenStore("from"); err != nil {
		return err
	}
	offsets, err := j.Witnesses(ctx, j.from.generation, j.from.partitions)
	if err != nil {
		return err
	}
	j.Seen = s.see
	if err := s.take(ctx); err != nil {
		return err
	}
	if err := j.CheckWhole(ctx, s.store, j.from.generation, j.from.partitions, offsets); err != nil {
		return err
	}
	if err := s.write(ctx, to); err != nil {
		return err
	}
	j.report.State, j.report.Backup = StateBackedUp, &s.at
	return nil
}
