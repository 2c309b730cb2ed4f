package takeover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// WatchEvery is how often a running worker looks at the settings of its topics, at the start of the
// changelog, and for copies to remove.
const WatchEvery = 5 * time.Second

// Watch notices when Kafka may delete, or has deleted, what the application needs. It also removes old
// copies of partitions that have moved away. No work waits for its requests.
type Watch struct {
	Env Env
	// Used returns the partitions that the worker owns or follows, and whether the group has decided that.
	Used func(context.Context) (partitions []int32, settled bool)
	// Wipe removes a partition that is still unused and at that position, and reports whether it has.
	Wipe func(context.Context, int32, state.Position) bool

	wrong      topics.Errors
	whole      map[int32]int64 // the start offset with which a changelog partition was last found whole
	lost       []int32
	hindrances atomic.Pointer[[]control.Hindrance]
}

// Hindrances returns what the last look has found. Any goroutine may call it.
func (w *Watch) Hindrances() []control.Hindrance {
	if list := w.hindrances.Load(); list != nil {
		return *list
	}
	return nil
}

// Run watches until ctx is done.
func (w *Watch) Run(ctx context.Context) {
	w.whole = map[int32]int64{}
	for round := 0; backoff.Sleep(ctx, WatchEvery); round++ {
		used, settled := w.Used(ctx)
		asked := int32(round) % w.Env.Plan.Partitions // in turn, so that one silent leader hides nothing
		if len(used) > 0 {
			asked = used[round%len(used)]
		}
		err := w.checkSettings(ctx, asked)
		if err == nil {
			err = w.checkStarts(ctx, used)
		}
		if err == nil && settled && len(w.wrong) == 0 {
			err = w.removeOldCopies(ctx, used)
		}
		if errors.Is(err, kerr.TopicAuthorizationFailed) { // the work itself reports brokers that are away
			w.Env.Retries.Report(retried.Failure{Job: "check the settings of its topics", Topic: w.Env.changelog(), Err: err, Independent: true})
		}
		if err != nil && ctx.Err() == nil {
			w.Env.Log.Debug("could not check the changelog, trying again", "error", err)
		}
	}
}

func (w *Watch) checkSettings(ctx context.Context, id int32) error {
	e := &w.Env
	before := e.Plan.Tombstones.Latest()
	wrong, err := e.lookAtSettings(ctx, id)
	if err != nil {
		return err
	}
	if now := e.Plan.Tombstones.Latest(); now != before {
		e.Log.Info("delete.retention.ms of the changelog has changed", "from", before.String(), "to", now.String())
	}
	if len(wrong) > 0 && !slices.Equal(wrong, w.wrong) {
		e.Log.Error("the settings of a topic have changed, so that Kafka may delete state or messages", "error", wrong)
	}
	w.wrong = wrong
	w.publish()
	return nil
}

// checkStarts finds the partitions whose changelog has lost its first rows.
func (w *Watch) checkStarts(ctx context.Context, used []int32) (err error) {
	e := &w.Env
	var starts map[int32]int64
	if len(used) > 0 {
		if starts, err = e.Cluster.Offsets(ctx, e.changelog(), used, cluster.AtStart); err != nil {
			return err
		}
	}
	var lost []int32
	positions := e.Store.Positions()
	for _, id := range used {
		if at, known := positions[id]; !known || at.Filling() || starts[id] == w.whole[id] {
			continue
		}
		switch whole, err := e.keepsStart(ctx, id, starts[id], likely); {
		case err != nil:
			return err
		case whole:
			w.whole[id] = starts[id]
		default:
			lost = append(lost, id)
		}
	}
	if len(lost) > 0 && !slices.Equal(lost, w.lost) {
		e.Log.Error("records of the changelog were deleted: the state folder has their last copy", "changelog", e.changelog(), "partitions", lost)
		err = e.Store.Flush() // a kill would lose the rows that are only in memory
	}
	w.lost = lost
	w.publish()
	return err
}

func (w *Watch) publish() {
	var list []control.Hindrance
	for _, p := range w.wrong { // without p.Fix, because every role may see a hindrance, and the fix names the brokers
		list = append(list, control.Hindrance{
			Kind: control.HindranceTopicChanged, What: fmt.Sprintf("topic %s has got %s=%s, so Kafka may delete state or messages", p.Topic, p.Setting, p.Found),
			Advice: fmt.Sprintf("Set %s=%s at once; the worker's log has the command", p.Setting, p.Wanted),
		})
	}
	if len(w.lost) > 0 {
		list = append(list, control.Hindrance{
			Kind: control.HindranceTopicChanged, What: fmt.Sprintf("records of changelog %s were deleted in partitions %v", w.Env.changelog(), w.lost),
			Advice: "Keep the state folders, which have the last copy. Stop all workers without killing them, and run statefun-kafka recover",
		})
	}
	w.hindrances.Store(&list)
}

// removeOldCopies removes the unused copies that are older than half of delete.retention.ms. By then
// Kafka has most likely compacted what they lack.
func (w *Watch) removeOldCopies(ctx context.Context, used []int32) error {
	e := &w.Env
	positions := e.Store.Positions()
	for _, id := range slices.Sorted(maps.Keys(positions)) {
		at := positions[id]
		if slices.Contains(used, id) || time.Since(at.CaughtUpAt) < e.Plan.Tombstones.Latest()/2 {
			continue
		}
		replaced, err := e.supersedes(ctx, id, at)
		if err == nil && replaced && w.Wipe(ctx, id, at) {
			e.Log.Info("removed the old copy of a partition that has moved to another worker", "partition", id, "as_of", at.CaughtUpAt)
			err = e.Store.Reclaim(ctx, id)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// supersedes reports whether the changelog is whole, and another owner has gone on from a copy.
func (e *Env) supersedes(ctx context.Context, id int32, at state.Position) (bool, error) {
	if now, err := e.Cluster.TopicID(ctx, e.changelog()); err != nil || !state.SameTopic(e.ChangelogID, now) {
		return false, err
	}
	logs, err := e.changelogs(ctx)
	if err != nil {
		return false, err
	}
	log := e.changelogByID()
	if log.IsOther(at) {
		return e.carriedOver(logs, id)
	}
	log.Began = logs.Began(id)
	log.Start, log.End, err = logs.Of(id)
	if err != nil || log.Stale(at) != "" || log.End <= at.Offset+1 { // a marker follows the last row
		return false, err
	}
	// The log may have grown past the copy again after an unclean election. If the copy's last rows
	// are newer than its epoch, a whole log looks cut off too, which only keeps the copy.
	found, err := e.Cluster.Truncations(ctx, e.changelog(), map[int32]cluster.Position{
		id: {TopicID: at.TopicID, Offset: at.Offset, Epoch: at.LeaderEpoch, Covers: true},
	})
	if err != nil || found[id].Cut {
		return false, err
	}
	return e.keepsStart(ctx, id, log.Start, proven)
}

// carriedOver reports whether a rescale has put the state of a copy into the present changelog, and all
// of that changelog is still there. A folder with a partition of that changelog has passed checkFolder.
func (e *Env) carriedOver(logs cluster.Bounds, id int32) (bool, error) {
	for p := range e.Plan.Partitions {
		if start, end, err := logs.Of(p); err != nil || start > 0 || end == 0 {
			return false, err
		}
	}
	passed := false
	for _, at := range e.Store.Positions() {
		passed = passed || !e.changelogByID().IsOther(at)
	}
	generation, err := topics.StoredGeneration(e.Store, e.Group.Name, id)
	return passed && e.isEarlier(generation), err
}
