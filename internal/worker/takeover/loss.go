package takeover

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// This file finds a changelog that was deleted and created again, or whose records were deleted. Such a changelog looks like that of a new
// application. Two witnesses tell them apart: the state folder, and for a worker with an empty disk the group's offsets.

// firstRowBytes is about how much is read at once to find the first row of the changelog.
const firstRowBytes = 64 << 10

func (e *Env) acceptsLoss() bool { return e.AcceptOffsetReset || e.Plan.AcceptLoss }

// checkReplaced refuses a changelog that has taken the place of the one with the state. It must come BEFORE the barrier, which writes to the
// changelog and replaces the group's offset of the mailbox.
func (f *startFinder) checkReplaced() error {
	return f.retry("the first rows of the changelog", func() (done bool, err error) {
		if err = f.checkFolder(f.ctx); err == nil {
			err = f.checkEmpty()
		}
		return err == nil, err
	})
}

// checkEmpty refuses a partition that the folder lacks, and whose log has never had a record although a worker has written to it.
func (f *startFinder) checkEmpty() error {
	onDisk := f.Store.Positions()
	written := slices.DeleteFunc(slices.Clone(f.partitions), func(id int32) bool {
		_, known := onDisk[id]
		return known || len(f.committedIn(id, true)) == 0
	})
	if len(written) == 0 || f.acceptsLoss() {
		return nil
	}
	ends, err := f.Cluster.Ends(f.ctx, f.changelog(), written)
	if err != nil {
		return err
	}
	for _, id := range written {
		if ends[id] == 0 {
			return final(topics.LostChangelog("changelog %s partition %d is empty, as after the topic was deleted and created again, "+
				"although workers have committed offsets of group %s", f.changelog(), id, f.Group.Name))
		}
	}
	return nil
}

// committedIn returns the topics of a partition's sources that a worker has committed an offset of. That of a barrier counts only if barriers is set.
func (f *startFinder) committedIn(id int32, barriers bool) (read []string) {
	for _, s := range f.sources[id] {
		metadata := f.offsets[module.TopicPartition{Topic: s.Topic, Partition: s.Partition}].Metadata
		m, _, _ := transaction.ParseMetadata(metadata) // verify reports what cannot be read
		if topics.CommittedByWorker(metadata) && (barriers || !m.Guess) {
			read = append(read, s.Topic)
		}
	}
	return read
}

// checkFolder handles the partitions in the folder that are of another changelog. It refuses them unless a command has written the new changelog,
// or the loss is accepted. Then it sets them aside, except those that a rescale has carried over.
//
// It looks at the whole folder, whichever partitions the worker has got. So a folder with a partition of the present changelog has passed before.
func (e *Env) checkFolder(ctx context.Context) error {
	others := e.Store.Positions()
	all := len(others)
	maps.DeleteFunc(others, func(_ int32, at state.Position) bool { return !e.changelogByID().IsOther(at) })
	passed := len(others) < all
	newest, topicID := -1, [16]byte{}
	for id, at := range others {
		generation, err := topics.StoredGeneration(e.Store, e.Group.Name, id)
		if err != nil {
			return final(err)
		}
		if generation > newest {
			newest, topicID = generation, at.TopicID
		}
		if passed && e.isEarlier(generation) {
			delete(others, id)
		}
	}
	if len(others) == 0 {
		return nil
	}
	if !passed {
		if carried, err := e.explainChangelog(ctx, newest, topicID); carried || err != nil {
			return err
		}
	}
	kept, err := e.Store.SetAside(others)
	if kept != "" {
		e.Log.Warn("the state on disk is of another changelog and is set aside: delete that copy when you no longer need it",
			"partitions", slices.Sorted(maps.Keys(others)), "changelog", e.changelog(), "kept_in", kept)
	}
	return final(err)
}

func (e *Env) isEarlier(generation int) bool { return max(generation, 1) < e.Plan.Generation() }

// explainChangelog fails if nothing explains why the changelog is another one than that of the folder, which has the given generation and id.
// Carried means that a rescale has written it, and that the folder's changelog still exists.
func (e *Env) explainChangelog(ctx context.Context, generation int, topicID [16]byte) (carried bool, err error) {
	first, err := e.firstKey(ctx)
	switch {
	case err != nil:
		return false, err
	case bytes.Equal(first, state.OriginKey()) && generation <= e.Plan.Generation():
		return false, nil
	case first != nil && e.isEarlier(generation):
		return slices.Contains(e.earlierChangelogs(ctx), topicID), nil
	case e.acceptsLoss():
		return false, nil
	}
	return false, final(topics.LostChangelog("the changelog that folder %s was filled from was deleted: it had the topic id %x, and topic %s has %x",
		e.StateFolder, topicID, e.changelog(), e.ChangelogID))
}

// firstKey returns the key of the first committed row in partition 0 of the changelog, or nil.
func (e *Env) firstKey(ctx context.Context) ([]byte, error) {
	first, err := e.firstRow(ctx, 0, func([]byte) bool { return true })
	if first == nil {
		return nil, err
	}
	return first.Key, nil
}

// firstRow returns the first committed row with a wanted key in a partition of the changelog, or nil.
func (e *Env) firstRow(ctx context.Context, id int32, wanted func(key []byte) bool) (*kgo.Record, error) {
	at, err := e.Cluster.Start(ctx, e.changelog(), id)
	if err != nil {
		return nil, err
	}
	for {
		part, err := e.Cluster.Read(ctx, e.changelog(), id, at, firstRowBytes)
		for _, r := range part.Records {
			if wanted(r.Key) {
				return r, nil
			}
		}
		if err != nil || part.Next <= at {
			return nil, err
		}
		at = part.Next
	}
}

// earlierChangelogs are the ids of the changelogs that the application had before it was rescaled, as far as the cluster
// still has them.
func (e *Env) earlierChangelogs(ctx context.Context) (ids [][16]byte) {
	for generation := 1; generation < e.Plan.Generation(); generation++ {
		ids = append(ids, state.GenerationID(generation))
		if id, err := e.Cluster.TopicID(ctx, topics.ChangelogOf(e.Group.Name, generation)); err == nil && state.HasTopicID(id) {
			ids = append(ids, id)
		}
	}
	return ids
}
