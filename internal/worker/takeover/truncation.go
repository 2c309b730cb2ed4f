package takeover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
)

// The log of a topic partition is cut off (truncated) when a broker becomes its leader that does not have all of it. What
// comes then takes the offsets of what is gone. An application that went on from its position would pass those records
// over, so it goes back to where the logs part:
//
//	reader     suspects it, has it confirmed, and ends
//	loop       lets the running transaction end, drops the rest, and takes its partitions over again
//	take-over  asks where the leader epoch ends in which the source was read last, and commits a start there
//
// Both ask cluster.Client.Truncations, because the log of a stale broker looks cut off too.
//
// So a crash at any point finds the same, and a start finds it when no worker ran. What was processed stays processed. See
// task.Source.Enter for records above the position.

// readSource is what a progress row says of a source.
type readSource struct {
	sources.Source
	progress state.Progress
}

// end is the offset behind everything that was finished.
func (r *readSource) end() int64 {
	if n := len(r.progress.Finished); n > 0 {
		return r.progress.Finished[n-1].To + 1
	}
	return r.progress.Position
}

// position is what the log is compared with. Without a leader epoch, nothing could be done about a cut among the finished offsets above the position.
func (r *readSource) position() cluster.Position {
	at := cluster.Position{TopicID: r.progress.TopicID, Offset: r.end(), Epoch: task.Epoch(r.progress), Covers: true}
	if at.Epoch == task.UnknownEpoch {
		at.Offset = r.progress.Position
	}
	return at
}

// truncations compares the sources with their logs. The result is indexed by topic and partition.
func (f *startFinder) truncations(reads []readSource) (map[string]map[int32]cluster.Truncation, error) {
	positions, all := map[string]map[int32]cluster.Position{}, map[string]map[int32]cluster.Truncation{}
	for _, r := range reads {
		if positions[r.Topic] == nil {
			positions[r.Topic], all[r.Topic] = map[int32]cluster.Position{}, map[int32]cluster.Truncation{}
		}
		positions[r.Topic][r.Partition] = r.position()
	}
	var questions []func() error
	for name := range positions {
		questions = append(questions, func() error {
			return f.retry("the bounds of a source", func() (done bool, err error) {
				l, topic := f.Sources.ClusterOf(name)
				found, err := l.Truncations(f.ctx, topic, positions[name])
				maps.Copy(all[name], found)
				return err == nil, err
			})
		})
	}
	return all, f.together(questions...)
}

// newFrom returns the offset from which the records of a log are new after it was cut off.
//
// Leader epochs do not tell that if the position has none, or if the topic was created again on a cluster without topic ids. But a log is cut off where
// an epoch begins, so the epoch of the first record that is younger than the progress row is taken. If that epoch has older records too, they may
// have been processed, and a person has to decide.
func (f *startFinder) newFrom(r readSource, log cluster.Truncation) (from int64, err error) {
	if log.NewFrom >= 0 {
		return log.NewFrom, nil
	}
	var younger bool
	err = f.retry("the first record after a log was cut off", func() (done bool, err error) {
		l, topic := f.Sources.ClusterOf(r.Topic)
		from, younger, err = l.EpochStart(f.ctx, topic, r.Partition, r.progress.Time)
		return err == nil, err
	})
	if err != nil || younger || f.AcceptOffsetReset {
		return from, err
	}
	return 0, wording.Errorf("topic %s partition %d ends at offset %d, the application has read up to %d: the log was cut off, and it is unknown which of "+
		"its records are new: bring back the broker that has the rest of the log, or start with %s to read from offset %d, which may process records again",
		r.Topic, r.Partition, log.End, r.end(), wording.AcceptOffsetReset, from)
}

// startWhereCut lets a source be read from where its log was cut off, and says what that means. Above the position nothing
// has to be committed: task.Source.Enter finds it again by the epochs of the records.
func (f *startFinder) startWhereCut(r readSource, from int64) {
	f.Truncations.WithLabelValues(r.Topic).Inc()
	text := "the log of a topic partition was cut off, as by an unclean leader election: " +
		"records are gone, and new ones have their offsets; every record that is there now and was not processed is read"
	if r.Topic == f.mailbox() {
		text = "the log of the mailbox topic was cut off, as by an unclean leader election: messages between functions that were not read yet are lost; " +
			"every one that is there now is read: set min.insync.replicas to 2 and unclean.leader.election.enable to false"
	}
	f.Log.Warn(text, "topic", r.Topic, "partition", r.Partition, "read_up_to", r.end(), "new_from", from)
	if from < r.progress.Position {
		f.startAt(r.Source, from)
	}
}

// checkChangelog refuses a take-over when the state on disk has rows that the changelog has lost: to restore from there would
// delete what may be their last copy.
func (t *Takeover) checkChangelog() error {
	var logs map[int32]cluster.Truncation
	err := t.retry("the bounds of the changelog", func() (done bool, err error) {
		logs, err = t.changelogTruncations(t.ctx, t.partitions...)
		return err == nil, err
	})
	if err != nil || t.AcceptOffsetReset {
		return err
	}
	var lost []error
	for _, id := range t.partitions {
		if logs[id].Cut {
			lost = append(lost, t.errChangelogLost(id, logs[id].End, t.Store.Positions()[id].Offset))
		}
	}
	return errors.Join(lost...)
}

// changelogTruncations compares the state folder with the changelog, for those partitions that the folder has of this changelog.
func (e *Env) changelogTruncations(ctx context.Context, partitions ...int32) (map[int32]cluster.Truncation, error) {
	positions := map[int32]cluster.Position{}
	for id, at := range e.Store.Positions() {
		if at.TopicID == e.ChangelogID && slices.Contains(partitions, id) {
			positions[id] = cluster.Position{TopicID: at.TopicID, Offset: at.Offset, Epoch: at.LeaderEpoch}
		}
	}
	return e.Cluster.Truncations(ctx, e.changelog(), positions)
}

// confirmEnds fails if the bounds of a partition end below the state folder, unless the changelog is proven to be cut off. Then the caller has to ask again.
func (e *Env) confirmEnds(ctx context.Context, bounds cluster.Bounds, partitions []int32) error {
	stored := e.Store.Positions()
	short := slices.DeleteFunc(slices.Clone(partitions), func(id int32) bool {
		_, end, err := bounds.Of(id)
		return err != nil || end >= stored[id].Offset
	})
	logs, err := e.changelogTruncations(ctx, short...)
	for id, log := range logs {
		if !log.Cut && state.SameTopic(log.TopicID, e.ChangelogID) {
			return fmt.Errorf("a stale broker has told the end of changelog %s partition %d", e.changelog(), id)
		}
	}
	return err
}

// fromStaleBroker reports whether a consumer of the changelog has got a fault only because it fetches from a stale broker. That consumer should go on,
// because a new one may begin with the same broker.
func (e *Env) fromStaleBroker(ctx context.Context, consumer *kgo.Client, partition int32, next int64, fault error) bool {
	if !errors.Is(fault, kerr.OffsetOutOfRange) {
		return false
	}
	at := cluster.Position{TopicID: e.ChangelogID, Offset: next, Epoch: e.Store.Positions()[partition].LeaderEpoch}
	in, err := cluster.InRange(ctx, consumer, e.changelog(), partition, at)
	return err == nil && in
}

func (e *Env) errChangelogLost(partition int32, end, had int64) error {
	return wording.Errorf("changelog %s partition %d ends at offset %d, the state in folder %s goes up to %d: Kafka has lost committed state, "+
		"as by an unclean leader election, and this folder may have its last copy: keep a copy of the folder, and bring back the broker that has the rest "+
		"of the log if there is one; or stop all workers and write the changelog anew with statefun-kafka recover --state-dir %s; "+
		"or start with %s to continue with the state that the changelog has, which sets the folder's state aside",
		e.changelog(), partition, end, e.StateFolder, had, e.StateFolder, wording.AcceptOffsetReset)
}

// verifyLost decides what to do when the group's offset and the progress row are of different transactions. An older offset
// does no harm. An older row says that the changelog has lost committed rows, and state with them.
func (f *startFinder) verifyLost(r readSource, offset int64) error {
	position := r.progress.Position
	if offset < position {
		f.Log.Warn("Kafka has lost committed offsets of the group, as by an unclean leader election of __consumer_offsets; the application continues from its own",
			"topic", r.Topic, "partition", r.Partition, "group_offset", offset, "position", position)
		return nil
	}
	if !f.AcceptOffsetReset {
		return wording.Errorf("changelog %s partition %d has lost committed state, as by an unclean leader election: "+
			"it says that topic %s partition %d was read up to offset %d, the group's offset, which was committed together with the state, says %d: "+
			"start a worker whose folder has the state, or start with %s to continue with the state that the changelog has: inputs from offset %d on are processed again",
			f.changelog(), r.Owner, r.Topic, r.Partition, position, offset, wording.AcceptOffsetReset, position)
	}
	f.Log.Warn("the changelog has lost committed state; continuing with the rest, and messages since then are processed again",
		"changelog", f.changelog(), "partition", r.Owner, "topic", r.Topic, "topic_partition", r.Partition, "from", position, "group_offset", offset)
	return nil
}
