package takeover

import (
	"context"
	"errors"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// This file finds where a restore or a standby goes on from what the state folder has, and removes from the folder what it cannot go on from.

// changelogs are the bounds of the changelog's partitions. Where topic ids do not tell whether the changelog was recreated,
// the times of the first records have to.
func (e *Env) changelogs(ctx context.Context) (cluster.Bounds, error) {
	b, err := e.Cluster.Bounds(ctx, e.changelog())
	told := state.HasTopicID(e.ChangelogID)
	for _, at := range e.Store.Positions() {
		told = told && state.HasTopicID(at.TopicID)
	}
	if err != nil || told {
		return b, err
	}
	return e.Cluster.WithTimes(ctx, b)
}

// positionsIn are the changelog offsets at which reading partitions begins, and where their logs end.
func (e *Env) positionsIn(ctx context.Context, logs cluster.Bounds, partitions []int32) (from, ends map[int32]int64, err error) {
	from, ends = map[int32]int64{}, map[int32]int64{}
	if err := e.Sources.CheckOwnTopics(ctx); err != nil { // or rows of a new changelog would be replayed on top of the old ones
		return nil, nil, err
	}
	if err := e.checkFolder(ctx); err != nil {
		return nil, nil, err
	}
	if err := e.confirmEnds(ctx, logs, partitions); err != nil {
		return nil, nil, err
	}
	var rescaled []int32
	for _, id := range partitions {
		before, known, err := e.Store.Position(id)
		if err != nil {
			return nil, nil, final(err)
		}
		if known && e.changelogByID().IsOther(before) {
			rescaled = append(rescaled, id)
		}
		if from[id], ends[id], err = e.positionIn(ctx, logs, id); err != nil {
			return nil, nil, err
		}
	}
	if len(rescaled) > 0 {
		e.Log.Info("the application was rescaled: the state folder is filled from the new changelog", "partitions", rescaled, "changelog", e.changelog())
	}
	return from, ends, nil
}

// positionIn is the changelog offset at which reading a partition begins, and where its log ends. What the folder has
// is dropped when reading cannot begin there, but for rows that the changelog has lost: the folder may have the last copy.
func (e *Env) positionIn(ctx context.Context, logs cluster.Bounds, id int32) (from, end int64, err error) {
	log := changelog.Log{TopicID: e.ChangelogID, Generation: e.Plan.Generation(), Began: logs.Began(id)}
	log.Start, log.End, err = logs.Of(id)
	if err != nil {
		return 0, 0, err
	}
	at, known, err := e.Store.Position(id)
	if err != nil {
		return 0, 0, final(err)
	}
	if !known {
		return log.Start, log.End, nil
	}
	why := log.Stale(at)
	if why == "" {
		if err := e.Store.AdoptTopicID(id, log.TopicID); err != nil {
			return 0, 0, final(err)
		}
		err = e.resumeFill(ctx, id)
		if errors.Is(err, changelog.ErrOutdated) {
			return log.Start, log.End, nil
		}
		return at.Offset, log.End, err
	}
	if log.HasLost(at) && !e.AcceptOffsetReset {
		return 0, 0, final(e.errChangelogLost(id, log.End, at.Offset))
	}
	if !log.IsOther(at) && at.Offset < log.Start && !e.acceptsLoss() {
		return 0, 0, final(topics.LostChangelog("records of changelog %s partition %d were deleted, as by retention: it begins at offset %d, "+
			"and the state in folder %s ends before %d", e.changelog(), id, log.Start, e.StateFolder, at.Offset))
	}
	return log.Start, log.End, e.drop(id, at, why)
}

// drop removes a partition from the folder. It keeps a copy, unless a changelog has all that the partition has.
func (e *Env) drop(id int32, at state.Position, why string) error {
	if e.changelogByID().IsOther(at) { // checkFolder leaves only those that a rescale has carried over
		return final(e.Store.Wipe(id))
	}
	return e.setAside(id, why)
}

// setAside removes a partition that may be the last copy of its state from the store, and keeps it in another folder.
func (e *Env) setAside(id int32, why string) error {
	kept, err := e.Store.SetAside(map[int32]state.Position{id: e.Store.Positions()[id]})
	if kept != "" {
		e.Log.Warn("the state of a partition on disk is dropped and restored", "partition", id, "why", why, "kept_in", kept)
	}
	return final(err)
}

// changelogByID is the changelog as far as the worker knows it without a request.
func (e *Env) changelogByID() changelog.Log {
	return changelog.Log{TopicID: e.ChangelogID, Generation: e.Plan.Generation()}
}

// final marks an error, if there is one, as errFinal.
func final(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", errFinal, err)
}
