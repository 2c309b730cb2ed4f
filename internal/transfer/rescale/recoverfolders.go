package rescale

import (
	"context"
	"maps"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// folder is the state folder of a worker, open for reading.
type folder struct {
	name  string
	store *state.Store
	// A folder may have partitions of several changelogs. These fields are about the last one that it was filled from.
	generation int // 0: the folder has no usable partition
	topicID    [16]byte
	positions  map[int32]state.Position
	hasStart   map[int32]bool // see changelog.HasStart
}

// isBetter compares two copies of a partition. The one that is further may have been filled after the changelog's first records were deleted.
func (f *folder) isBetter(other *folder, p int32) bool {
	if f.hasStart[p] != other.hasStart[p] {
		return f.hasStart[p]
	}
	return f.positions[p].Offset > other.positions[p].Offset
}

// openFolders finds the newest copy of each partition. Folders of earlier generations are passed over.
func (r *recovery) openFolders(ctx context.Context) error {
	clusterID, err := cluster.ID(ctx, r.Admin, r.Logger)
	if err != nil {
		return err
	}
	newest := &folder{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(r.Folders))) {
		store, err := state.Open(state.Options{Dir: name, ApplicationID: r.ApplicationID, ClusterID: clusterID, ReadOnly: true, CacheBytes: folderCacheBytes})
		if err != nil {
			return refuse("%w", err)
		}
		f := &folder{name: name, store: store, positions: store.Positions(), hasStart: map[int32]bool{}}
		r.folders = append(r.folders, f)
		if err := f.findChangelog(r.ApplicationID); err != nil {
			return err
		}
		if f.generation > newest.generation {
			newest = f
		}
	}
	r.copies, r.lost = map[int32]*folder{}, r.layout(newest.generation, 0)
	for _, f := range r.folders {
		if f.generation < newest.generation {
			continue
		}
		if !state.SameTopic(f.topicID, newest.topicID) {
			return refuse("the folders %s and %s were filled from different topics of the name %s: leave out the folders of workers that have run "+
				"since it was deleted, and give the folder kept-N in them if there is one", newest.name, f.name, r.lost.changelog)
		}
		for p := range f.positions {
			if other := r.copies[p]; other == nil || f.isBetter(other, p) {
				r.copies[p] = f
			}
		}
	}
	if len(r.copies) == 0 {
		r.lost = r.from
	}
	now, exists := r.existing[r.from.changelog]
	r.sameChangelog = exists && r.lost.generation == r.from.generation && state.SameTopic(newest.topicID, now.ID)
	return nil
}

// folderCacheBytes is small, because each row is read once.
const folderCacheBytes = 8 << 20

// findChangelog leaves out the partitions of earlier changelogs, and those whose restore has not even come to the mailbox's progress.
func (f *folder) findChangelog(applicationID string) error {
	var last state.Position
	generations := map[int32]int{}
	for p, at := range f.positions {
		generation, err := topics.StoredGeneration(f.store, applicationID, p)
		if err != nil {
			return err
		}
		if f.hasStart[p], err = changelog.HasStart(f.store, p); err != nil {
			return err
		}
		generations[p] = generation
		if generation > 0 && at.CaughtUpAt.After(last.CaughtUpAt) {
			last, f.generation, f.topicID = at, generation, at.TopicID
		}
	}
	maps.DeleteFunc(f.positions, func(p int32, at state.Position) bool {
		return generations[p] != max(f.generation, 1) || !state.SameTopic(at.TopicID, f.topicID)
	})
	return nil
}

func (r *recovery) closeFolders() {
	for _, f := range r.folders {
		_ = f.store.Close() // nothing was written
	}
}
