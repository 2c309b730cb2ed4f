package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
)

// openOrReplaceStore opens the store. A damaged store makes way for an empty one if the changelog is
// whole. A refusal comes before the worker joins the group, so its partitions go to other workers.
func (r *resources) openOrReplaceStore(ctx context.Context, log *slog.Logger) (*state.Store, error) {
	store, damage := r.config.openStore(r.clusterID, log)
	if !errors.Is(damage, state.ErrDamaged) {
		return store, damage
	}
	deletable := false
	if !r.plan.AcceptLoss {
		why, proven, err := r.unrestorable(ctx)
		if err != nil {
			return nil, fmt.Errorf("%w; it is unknown whether the changelog can replace it: %w", damage, err)
		}
		if why != "" {
			return nil, wording.Errorf("%w. It may be the last copy of the state, because %s. Run statefun-kafka recover with the folders of the other workers "+
				"and without this damaged one, or restore a backup. To go on with what the changelog has, start with %s", damage, why, wording.AcceptOffsetReset)
		}
		deletable = proven
	}
	dir, err := state.SetDamagedAside(r.config.storeOptions(r.clusterID))
	if err != nil {
		return nil, fmt.Errorf("%w; %w", damage, err)
	}
	log.Warn("the damaged store is set aside, and the state is restored from the changelog: check the disk, and then delete that copy",
		"error", damage, "kept_in", dir)
	if deletable {
		if deleted, err := state.MakeRoomForRestore(r.config.storeOptions(r.clusterID)); err != nil {
			log.Warn("the restore may lack room beside the damaged store", "folder", dir, "error", err)
		} else if deleted {
			log.Warn("the files of the damaged store are deleted, because the restore needs their room", "folder", dir)
		}
	}
	return r.config.openStore(r.clusterID, log)
}

// unrestorable compares the changelog with what can still be read of a damaged store.
func (r *resources) unrestorable(ctx context.Context) (why string, provenWhole bool, err error) {
	env := takeover.Env{Plan: r.plan, Cluster: cluster.New(r.admin), ChangelogID: commit.TopicsOf(r.plan).ChangelogID()}
	o := r.config.storeOptions(r.clusterID)
	o.ReadOnly = true
	if store, err := state.Open(o); err == nil {
		defer func() { _ = store.Close() }() // it was only read
		env.Store = store
	}
	provenWhole, err = env.ProvenRestorable(ctx)
	if err == nil && !provenWhole {
		why, err = env.Unrestorable(ctx)
	}
	return why, provenWhole, err
}
