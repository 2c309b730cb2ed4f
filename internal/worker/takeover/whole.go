package takeover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// This file proves that a copy is whole, for restores and standbys. Package changelog has the rules.

// ErrCannotFill means that a new standby has found records of the changelog deleted. The worker must go
// on, even at its start, because it may have the last copies of other partitions.
var ErrCannotFill = errors.New("the standby cannot be filled")

// settingsTimeout bounds a look at the settings of the topics.
const settingsTimeout = 3 * time.Second

// lookAtSettings asks the leader of a changelog partition for the settings, and returns the wrong ones.
func (e *Env) lookAtSettings(ctx context.Context, id int32) (topics.Errors, error) {
	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	settings, err := e.Cluster.LeaderSettings(ctx, e.Plan.Watched(), id, topics.CleanupSettings())
	if err != nil {
		e.Plan.Tombstones.Missed()
		return nil, err
	}
	e.Plan.Tombstones.Note(settings[e.changelog()])
	return e.Plan.Changed(settings), nil
}

// checkTail must pass before fetched records are applied. With changelog.ErrOutdated the copy is gone.
func (e *Env) checkTail(ctx context.Context, id int32, records []*kgo.Record) error {
	at, known, err := e.Store.Position(id)
	if err != nil || !known {
		return final(err)
	}
	return e.dropOutdated(ctx, id, changelog.CheckTail(ctx, e.Cluster, at, records, e.Plan.Tombstones.LowestSince(at.CaughtUpAt)))
}

// resumeFill checks an interrupted read from the start before it goes on. If all its rows are still
// there, the read is as good as one that begins now. With changelog.ErrOutdated the copy is gone.
func (e *Env) resumeFill(ctx context.Context, id int32) error {
	at, _, err := e.Store.Position(id)
	if err != nil || !at.Filling() || changelog.KeepsTombstones(at.Fill.Began, e.Plan.Tombstones.LowestSince(at.Fill.Began)) {
		return final(err)
	}
	at.Fill.Began = time.Now()
	if err := changelog.CheckFill(ctx, e.Cluster, e.changelog(), id, at, 0); err != nil {
		return e.dropOutdated(ctx, id, err)
	}
	return final(e.Store.Apply([]state.Change{{Partition: id, Position: at}}))
}

// endFills accepts the copies that were read from the start of the changelog to its end, and have
// passed changelog.LacksStart. With changelog.ErrOutdated one of the copies is gone.
func (e *Env) endFills(ctx context.Context, partitions []int32) error {
	positions := e.Store.Positions()
	filled := slices.DeleteFunc(slices.Clone(partitions), func(id int32) bool { return !positions[id].Filling() })
	if len(filled) == 0 {
		return nil
	}
	_, _ = e.lookAtSettings(ctx, filled[0]) // the history allows for a failure, and Watch reports problems
	for _, id := range filled {
		at := positions[id]
		if err := changelog.CheckFill(ctx, e.Cluster, e.changelog(), id, at, e.Plan.Tombstones.LowestSince(at.Fill.Began)); err != nil {
			return e.dropOutdated(ctx, id, err)
		}
		at.Fill = state.Fill{}
		if err := e.Store.Apply([]state.Change{{Partition: id, Position: at}}); err != nil {
			return final(err)
		}
	}
	return final(e.Store.StartFlush()) // or a kill would bring the fills back
}

// dropOutdated returns the result of a check. If that is changelog.ErrOutdated, it removes the copy
// first. A copy that may have rows which the changelog has lost is set aside.
func (e *Env) dropOutdated(ctx context.Context, id int32, result error) error {
	if !errors.Is(result, changelog.ErrOutdated) {
		return result
	}
	start, err := e.Cluster.Start(ctx, e.changelog(), id)
	if err != nil {
		return err
	}
	whole, err := e.keepsStart(ctx, id, start, proven)
	switch {
	case err != nil:
	case whole:
		e.Log.Warn("the state of a partition on disk is dropped and restored", "partition", id, "why", result.Error())
		err = final(e.Store.Wipe(id))
	default: // the restore decides whether the rest of the changelog will do
		err = e.setAside(id, result.Error())
	}
	if err != nil {
		return err
	}
	return result
}

// startsOver reports whether a restore has to look again where the store and the changelog stand.
func startsOver(err error) bool {
	return errors.Is(err, changelog.ErrOutdated) || errors.Is(err, kerr.OffsetOutOfRange)
}

// prove repeats a check until the brokers have answered it.
func (t *Takeover) prove(check func() error) (result error) {
	err := t.retry("the proof that the state is whole", func() (bool, error) {
		result = check()
		if startsOver(result) {
			return true, nil
		}
		return true, result
	})
	if err != nil {
		return err
	}
	return result
}

// checkRestored refuses a restored partition that lacks the beginning of its changelog, and ends the fills.
func (t *Takeover) checkRestored(logs cluster.Bounds) error {
	for _, id := range t.partitions {
		start, _, err := logs.Of(id)
		if err != nil {
			return err
		}
		lacks, err := changelog.LacksStart(t.Store, id, t.mailbox(), start, t.committedIn(id, false))
		switch {
		case err != nil:
			return err
		case lacks && !t.acceptsLoss():
			return t.errLacksStart(id, start)
		case lacks:
			t.Log.Warn("the changelog has lost state; continuing without that state", "changelog", t.changelog(), "partition", id)
		case start > 0:
			t.Log.Warn("the changelog does not begin at offset 0: if its records were deleted, the state folders have their last copy, "+
				"which statefun-kafka recover writes back", "changelog", t.changelog(), "partition", id, "begins", start)
		}
		t.logStarts[id] = logStart{offset: start, lossAccepted: lacks}
	}
	return t.prove(func() error { return t.endFills(t.ctx, t.partitions) })
}

// checkFilled is checkRestored for a standby that has caught up. Only an owner can accept a loss.
func (s *Standby) checkFilled(ctx context.Context, id int32) error {
	e := s.env
	if at, _, err := e.Store.Position(id); err != nil || !at.Filling() {
		return err
	}
	start, _, err := s.logs.Of(id)
	if err != nil {
		return err
	}
	lacks, err := changelog.LacksStart(e.Store, id, e.mailbox(), start, nil)
	switch {
	case err != nil, lacks && e.acceptsLoss():
		return err
	case lacks: // with the copy in the folder, the group would move the partition away from its last whole copy
		return final(errors.Join(fmt.Errorf("%w: %w", ErrCannotFill, e.errLacksStart(id, start)), e.Store.Wipe(id)))
	}
	return e.endFills(ctx, []int32{id})
}

func (e *Env) errLacksStart(id int32, start int64) error {
	return topics.LostChangelog("changelog %s partition %d begins at offset %d and lacks the application's first rows: "+
		"its records were deleted, or the topic was created again", e.changelog(), id, start)
}
