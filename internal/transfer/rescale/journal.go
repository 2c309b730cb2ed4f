package rescale

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
)

func (j *job) entry(switched bool) (*kgo.Record, error) {
	e := offline.Entry{
		Work: j.work, FromGeneration: j.from.generation, ToGeneration: j.to.generation,
		FromPartitions: j.from.partitions, ToPartitions: j.to.partitions, Switched: switched, Backup: j.report.Backup,
	}
	return e.Record(j.ApplicationID)
}

// beginJournal keeps workers from starting, and notes which topics are going to be written.
func (j *job) beginJournal(ctx context.Context) error {
	name := topics.RescaleJournal(j.ApplicationID)
	if err := j.createTopic(ctx, name, 1, offline.JournalSettings()); err != nil {
		return err
	}
	if err := j.At("journal/created"); err != nil {
		return err
	}
	record, err := j.entry(false)
	if err != nil {
		return err
	}
	return j.Writer.Transact(ctx, func() error {
		j.Writer.Put(ctx, record)
		return nil
	})
}

// readJournal gives the last entry once no transaction is open on the journal. A switch whose markers are still to be
// written must not be taken for one that did not happen.
func (j *job) readJournal(ctx context.Context) (last offline.Entry, err error) {
	if err := j.awaitStable(ctx, topics.RescaleJournal(j.ApplicationID)); err != nil {
		return last, err
	}
	return j.lastEntry(ctx)
}

// lastEntry gives the last committed entry. The import of a savepoint has a journal too, which is not for a rescale to end.
func (j *job) lastEntry(ctx context.Context) (offline.Entry, error) {
	last, err := j.LastEntry(ctx)
	if err == nil && last.Work == offline.Import {
		err = refuse("the import of savepoint %s is incomplete: run statefun-kafka state import --savepoint again", last.Savepoint)
	}
	return last, err
}

// resume looks where an earlier run stood. What it has written is thrown away, unless it only lacks its end.
func (j *job) resume(ctx context.Context) error {
	g, err := topics.FindGenerations(ctx, j.Admin, j.ApplicationID)
	if err != nil {
		return err
	}
	if !g.Rescaling {
		return j.layOut(g, g.Current)
	}
	last, err := j.readJournal(ctx)
	if err != nil {
		return err
	}
	if err := j.checkEntry(ctx, g, last); err != nil {
		return err
	}
	if (last.Work == offline.Restore || last.Work == offline.Recover) && !last.Switched {
		return refuse("a %s of application %s is incomplete: run it again, or undo it with statefun-kafka rescale --abort", last.Work, j.ApplicationID)
	}
	j.report.Resumed = true
	current := g.Current
	switch {
	case last.Switched:
		if err := j.endJournal(ctx); err != nil {
			return err
		}
		j.report.State = StateComplete // unless this run is to another count
	case last.FromGeneration > 0:
		if err := j.dropIncomplete(ctx, g, last); err != nil {
			return err
		}
		current = last.FromGeneration
	}
	if g, err = topics.FindGenerations(ctx, j.Admin, j.ApplicationID); err != nil {
		return err
	}
	if err := j.layOut(g, current); err != nil {
		return err
	}
	if !last.Switched && j.from.partitions == j.Partitions {
		return j.endJournal(ctx) // the incomplete one was to another count, and this one asks for what there is
	}
	return nil
}

// dropIncomplete deletes the topics that an earlier run has begun to write, unless the changelog that a rescale has read them from is gone.
func (j *job) dropIncomplete(ctx context.Context, g topics.Generations, last offline.Entry) error {
	from, to := j.layout(last.FromGeneration, 0), j.layout(last.ToGeneration, 0)
	_, has := g.Topics[from.changelog]
	if _, begun := g.Topics[to.changelog]; last.Work == offline.Rescale && begun && !has {
		return refuse("topic %s was deleted during a rescale, so the incomplete %s is kept: run statefun-kafka recover with a --state-dir for each worker's "+
			"folder; or, to go on with what the rescale has written, delete topic %s", from.changelog, to.changelog, topics.RescaleJournal(j.ApplicationID))
	}
	return j.deleteIncomplete(ctx, g.Topics, last)
}

func (j *job) deleteIncomplete(ctx context.Context, existing map[string]topics.Existing, last offline.Entry) error {
	if last.FromGeneration == 0 {
		return nil
	}
	l := j.layout(last.ToGeneration, last.ToPartitions)
	_, err := j.deleteTopics(ctx, existing, []string{l.mailbox, l.changelog})
	return err
}

// endJournal lets workers start.
func (j *job) endJournal(ctx context.Context) error {
	g, err := topics.FindGenerations(ctx, j.Admin, j.ApplicationID)
	if err != nil {
		return err
	}
	_, err = j.deleteTopics(ctx, g.Topics, []string{topics.RescaleJournal(j.ApplicationID)})
	return err
}
