package offline

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A changelog that has lost its records must not pass for the state. Its backup or export would replace the last good one, and after its rescale the
// workers would empty their folders.

// WorkerOffsets are the group's offsets that workers have committed with their work, by the partition of the application.
func (a *Application) WorkerOffsets(ctx context.Context, generation int, partitions int32) (map[int32][]kadm.OffsetResponse, error) {
	all, err := a.Adm.FetchOffsets(ctx, a.id)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("fetch the offsets of group %s: %w", a.id, err)
	}
	for topic := range all {
		if of := topics.GenerationOf(a.id, topic); of > 0 && of != generation {
			delete(all, topic)
		}
	}
	offsets := map[int32][]kadm.OffsetResponse{}
	for _, o := range all.Sorted() {
		m, _, err := transaction.ParseMetadata(o.Metadata)
		if err != nil {
			return nil, a.refuse("the group's offset of topic %s partition %d: %w", o.Topic, o.Partition, err)
		}
		if p := o.Partition % partitions; topics.CommittedByWorker(o.Metadata) && !m.Guess {
			offsets[p] = append(offsets[p], o)
		}
	}
	return offsets, nil
}

// Witnesses are the WorkerOffsets for CheckWhole. The user who makes a backup or an export needs no right to the group.
func (a *Application) Witnesses(ctx context.Context, generation int, partitions int32) (map[int32][]kadm.OffsetResponse, error) {
	a.NoteRetention(ctx, topics.ChangelogOf(a.id, generation))
	offsets, err := a.WorkerOffsets(ctx, generation, partitions)
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		a.log.Warn("without the right to describe the group, a changelog that was deleted and created again is not noticed", "group", a.id)
		return nil, nil
	}
	return offsets, err
}

// CheckWhole refuses a changelog, read into store, that lacks its beginning or fails CheckDeletions. The offsets must have been fetched before it was read.
func (a *Application) CheckWhole(ctx context.Context, store *state.Store, generation int, partitions int32, offsets map[int32][]kadm.OffsetResponse) error {
	topic, mailbox := topics.ChangelogOf(a.id, generation), topics.MailboxOf(a.id, generation)
	spans, err := a.Spans(ctx, topic, partitions, nil)
	if err != nil {
		return err
	}
	for p := range partitions {
		if p > 0 && spans[p].From == 0 { // it may have been added by hand, and partition 0 shows a topic that was created again
			continue
		}
		lacks, err := changelog.LacksStart(store, p, mailbox, spans[p].From, TopicsRead(mailbox, offsets[p], generation > 1))
		if err != nil {
			return err
		}
		if lacks {
			return a.refuse("%w", topics.LostChangelog("changelog %s partition %d lacks the application's first rows: "+
				"its records were deleted, or the topic was created again", topic, p))
		}
	}
	return a.CheckDeletions(ctx, store, topic)
}

// NoteRetention must be called before a changelog is read for CheckDeletions. Witnesses calls it.
func (a *Application) NoteRetention(ctx context.Context, topic string) {
	ctx, cancel := context.WithTimeout(ctx, cluster.Timeout)
	defer cancel()
	settings, err := cluster.New(a.Admin).LeaderSettings(ctx, []string{topic}, 0, topics.CleanupSettings())
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed): // backups have never needed that right
		if a.tombstones.Latest() == 0 {
			a.log.Warn("without the right DescribeConfigs, the changelog is taken to keep deletions for a day", "topic", topic)
		}
		a.tombstones.Note(nil)
	case err != nil:
		a.tombstones.Missed()
	default:
		a.tombstones.Note(settings[topic])
	}
}

// CheckDeletions refuses a store that may have missed tombstones while the changelog was read into it.
func (a *Application) CheckDeletions(ctx context.Context, store *state.Store, topic string) error {
	a.NoteRetention(ctx, topic)
	for p, at := range store.Positions() {
		err := changelog.CheckFill(ctx, cluster.New(a.Admin), topic, p, at, a.tombstones.LowestSince(at.Fill.Began))
		if errors.Is(err, changelog.ErrOutdated) {
			return a.refuse("run the command again: %w", err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// TopicsRead are the topics of a partition's offsets, and the mailbox if something else shows that the partition has begun.
func TopicsRead(mailbox string, offsets []kadm.OffsetResponse, begun bool) (read []string) {
	for _, o := range offsets {
		read = append(read, o.Topic)
	}
	if begun {
		read = append(read, mailbox)
	}
	return read
}
