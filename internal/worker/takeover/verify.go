package takeover

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// verify compares the progress rows, which are the truth, with the topics and the group as they are. It finds what
// happened to them: a topic that was recreated, an offset changed, a log cut off, records deleted before they were read. What
// needs a decision is refused, all problems together, unless resets are accepted. For sources that start at another
// offset it adds rows.
//
// Topic ids are compared only if both sides know them, because a cluster may get them with an upgrade. Without them, a recreated ingress topic
// is noticed only if it ends before the stored position, and a recreated changelog by the time of its first record.
func (f *startFinder) verify() error {
	var reads []readSource
	for _, id := range f.partitions {
		for _, s := range f.sources[id] {
			progress, known, err := task.Progress(f.Store.Partition(id), s.Topic, s.Partition)
			if err != nil {
				return err
			}
			if known {
				reads = append(reads, readSource{s, progress})
			}
		}
	}
	logs, err := f.truncations(reads)
	if err != nil {
		return err
	}
	var problems []error
	for _, r := range reads {
		problems = append(problems, f.verifySource(r, logs[r.Topic][r.Partition]))
	}
	return errors.Join(problems...)
}

func (f *startFinder) verifySource(r readSource, log cluster.Truncation) error {
	position := r.progress.Position
	if err := cmp.Or(f.Sources.CheckTopicID(r.Topic, r.progress.TopicID), f.Sources.CheckTopicID(r.Topic, log.TopicID)); err != nil {
		return err
	}
	reset, offset, err := f.reset(r)
	if err != nil {
		return err
	}
	if reset {
		err := f.acceptReset(r, offset)
		if err == nil {
			f.startAt(r.Source, offset)
		}
		return err
	}
	first, err := f.first(r.Source)
	if err != nil {
		return err
	}
	if log.Cut {
		from, err := f.newFrom(r, log)
		if err == nil {
			f.startWhereCut(r, max(from, first))
		}
		return err
	}
	if position >= first {
		return nil
	}
	if !f.AcceptOffsetReset {
		return wording.Errorf("topic %s partition %d begins at offset %d, the application has read up to %d: %d offsets were deleted before they were read, "+
			"as by the topic's retention: restore them, or start with %s to continue with what is left",
			r.Topic, r.Partition, first, position, first-position, wording.AcceptOffsetReset)
	}
	f.Log.Warn("records were deleted before they were read", "topic", r.Topic, "partition", r.Partition, "offsets", first-position)
	f.startAt(r.Source, first)
	return nil
}

// acceptReset refuses an offset that somebody has set, unless that is accepted.
func (f *startFinder) acceptReset(r readSource, offset int64) error {
	position := r.progress.Position
	if !f.AcceptOffsetReset {
		return wording.Errorf("topic %s partition %d: group %s is at offset %d, the application at %d, so somebody has changed the group's offset: "+
			"put it back, or start with %s to read from there", r.Topic, r.Partition, f.Group.Name, offset, position, wording.AcceptOffsetReset)
	}
	f.Log.Warn("somebody has changed the group's offset, reading continues from there", "topic", r.Topic, "partition", r.Partition, "from", position, "to", offset)
	return nil
}

// reset tells whether somebody has changed the group's offset of a source. An offset that is not there has expired;
// one that was written with a barrier is a guess. The group has none of a source that has an ingress' id in its name.
//
// An offset that the application has committed itself differs from the progress row of the same transaction only when Kafka
// has lost one of them.
func (f *startFinder) reset(r readSource) (is bool, offset int64, err error) {
	if module.HasIngressID(r.Topic) || f.outdated {
		return false, 0, nil
	}
	o := f.offsets[module.TopicPartition{Topic: r.Topic, Partition: r.Partition}]
	m, ours, err := transaction.ParseMetadata(o.Metadata)
	if err != nil {
		return false, 0, fmt.Errorf("the group's offset of topic %s partition %d: %w", r.Topic, r.Partition, err)
	}
	if o.At < 0 || ours && m.Guess || o.At == r.progress.Position {
		return false, 0, nil
	}
	if ours {
		return false, 0, f.verifyLost(r, o.At)
	}
	return true, o.At, nil
}
