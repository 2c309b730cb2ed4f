package takeover

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// checkGeneration refuses to work on topics that a rescale has left, which a worker finds that was started before it. The
// rescale clears the topic id in the mailbox's progress rows. A cluster that tells no ids has none there either, so the
// row's transaction tells; and because the rescale command of the first release has not written that word, the cluster is
// asked for topics of a later generation too.
func (f *startFinder) checkGeneration() error {
	untold := false
	for _, id := range f.partitions {
		progress, known, err := task.Progress(f.Store.Partition(id), f.mailbox(), id)
		switch {
		case err != nil:
			return err
		case !known || progress.TopicID != [16]byte{}:
		case progress.Transaction == topics.RetiredBy(f.Plan.Generation()+1):
			return errRescaled(f.mailbox())
		default:
			untold = true
		}
	}
	if !untold {
		return nil
	}
	found, err := f.generations()
	if err == nil && found.Current > f.Plan.Generation() {
		err = errRescaled(f.mailbox())
	}
	return err
}

func (f *startFinder) generations() (found topics.Generations, err error) {
	err = f.retry("the generations of the application's topics", func() (done bool, err error) {
		ctx, cancel := context.WithTimeout(f.ctx, cluster.Timeout)
		defer cancel()
		found, err = topics.FindGenerations(ctx, f.Cluster.Requests, f.Group.Name)
		return err == nil, err
	})
	return found, err
}

// checkImported refuses to run with a part of a savepoint. A worker looks for that when it starts; but one that was started just before
// the import is kept out of the group by it, and let in when the import is killed. The import can only be repeated while the changelog
// has no barrier row. An application that has run needs no look: the group has an offset of its mailbox.
func (f *startFinder) checkImported() error {
	hasRun := !slices.ContainsFunc(f.partitions, func(id int32) bool {
		return f.offsets[module.TopicPartition{Topic: f.mailbox(), Partition: id}].At < 0
	})
	if hasRun {
		return nil
	}
	found, err := f.generations()
	if err == nil && found.Importing {
		err = errors.New("the import of a savepoint into the application is incomplete: " +
			"run the same statefun-kafka state import --savepoint again before you start workers")
	}
	return err
}

func errRescaled(mailbox string) error {
	return fmt.Errorf("%w, and topic %s is no longer used: restart this worker; "+
		"if the newer topics were deleted, run statefun-kafka recover with the state folders", ErrRescaled, mailbox)
}
