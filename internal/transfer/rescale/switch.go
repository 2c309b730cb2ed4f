package rescale

import (
	"context"
	"errors"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
)

// change lets the new topics count: all of it in one transaction, or nothing.
//
//	offsets  of the group: the positions of the ingresses, under our metadata, and the beginning of the new mailbox
//	retired  the progress of the old mailbox under no topic id, by a transaction that no worker has: a worker that was
//	         started before the rescale, and joins the group after it, finds that and refuses. A restore has none
//	journal  the word that there is nothing left to do but to delete it
func (j *job) change(ctx context.Context) error {
	done, err := j.entry(true)
	if err != nil {
		return err
	}
	err = j.Writer.Transact(ctx, func() error {
		for p, row := range j.source.retired {
			j.Writer.Put(ctx, changelog.Encode(j.from.changelog, p, row))
		}
		j.Writer.Put(ctx, done)
		if err := j.Writer.Acknowledged(ctx); err != nil {
			return err
		}
		if err := j.CommitOffsets(ctx, j.word(), j.offsets()); err != nil {
			return err
		}
		return j.At("switch/end")
	})
	if err != nil {
		return fmt.Errorf("%w: run it again, which finds out how far it came", err)
	}
	if err := j.At("switch/ended"); err != nil {
		return err
	}
	last, err := j.readJournal(ctx)
	if err == nil && !last.Switched {
		err = errors.New("the broker has aborted it, nothing was switched: run it again")
	}
	return err
}

// word stands in the place of the transaction in what workers find of it.
func (j *job) word() string {
	if j.work != offline.Rescale {
		return string(j.work)
	}
	return topics.RetiredBy(j.to.generation)
}

// offsets are the group's offsets on the new topics. A topic that is gone has none.
func (j *job) offsets() []transaction.Offset {
	var list []transaction.Offset
	for _, s := range j.source.sources {
		if t, is := j.existing[s.topic]; is && s.partition < t.Partitions {
			list = append(list, transaction.Offset{Topic: s.topic, TopicID: t.ID, Partition: s.partition, Offset: s.position})
		}
	}
	for p := range j.to.partitions {
		list = append(list, transaction.Offset{Topic: j.to.mailbox, TopicID: j.existing[j.to.mailbox].ID, Partition: p})
	}
	return list
}
