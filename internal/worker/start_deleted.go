package worker

import (
	"context"
	"errors"
	"io/fs"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// This file has what a worker does about a deleted changelog or mailbox. Package takeover finds one that was created again.

// createTopics creates the missing topics of a plan, unless the cluster or the state folder shows that they were deleted.
func (a *application) createTopics(ctx context.Context, plan *topics.Plan, clusterID string) error {
	plan.AcceptLoss = a.AcceptOffsetReset || a.WipeOtherCluster
	if !plan.Has(topics.RoleChangelog) && !plan.AcceptLoss {
		has, err := hasState(a.storeOptions(clusterID))
		if err != nil {
			return folderError{err}
		}
		if has {
			plan.FolderWithState = a.StateDir
		}
	}
	hadRetention := plan.HasUnchosenRetention()
	err := plan.Create(ctx, a.admin)
	if hadRetention && !plan.HasUnchosenRetention() {
		a.log.Info(topics.RetentionLifted, "topic", plan.DeadLetterName())
	}
	if errors.Is(err, topics.ErrLost) {
		return folderError{err}
	}
	return err
}

func hasState(o state.Options) (bool, error) {
	o.ReadOnly = true
	store, err := state.Open(o)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return len(store.Positions()) > 0, store.Close()
}
