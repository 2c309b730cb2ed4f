package sources

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// confirmAfter is the pause before the second look at a topic that seems deleted. The client asks another broker then, and the first one may
// only have been late to learn of a new topic.
const confirmAfter = 250 * time.Millisecond

// CheckOwnTopics fails with topics.ErrLost if the changelog or the mailbox is not the topic that the worker started with.
func (s *Sources) CheckOwnTopics(ctx context.Context) error {
	_, err := s.describeWithOwn(ctx, nil)
	return err
}

// describeWithOwn returns the metadata of topics, and does what CheckOwnTopics does with the same request.
func (s *Sources) describeWithOwn(ctx context.Context, list []topics.Topic) ([]kmsg.MetadataResponseTopic, error) {
	names := []string{s.c.Plan.ChangelogName(), s.c.Plan.MailboxName()}
	for _, t := range list {
		names = append(names, t.Name)
	}
	found, err := s.describe(ctx, names)
	if err == nil && s.lostIn(found) != nil {
		backoff.Sleep(ctx, confirmAfter)
		if err = cluster.DropFenced(ctx, s.c.Client); err == nil {
			found, err = s.describe(ctx, names)
		}
	}
	if err != nil {
		return nil, err
	}
	lost := s.lostIn(found)
	if known := s.lost.Swap(lost != nil); lost != nil && !known && s.c.Lost != nil {
		s.c.Lost(lost)
	}
	return found, lost
}

// lostIn returns the error for a deleted changelog, or else that for a deleted mailbox.
func (s *Sources) lostIn(found []kmsg.MetadataResponseTopic) (lost error) {
	for _, t := range found {
		if t.Topic == nil {
			continue
		}
		id, existed := s.ids[*t.Topic]
		deleted := existed && (t.ErrorCode == kerr.UnknownTopicOrPartition.Code || !state.SameTopic(id, t.TopicID))
		const text = "topic %s was deleted since this worker started"
		switch {
		case deleted && *t.Topic == s.c.Plan.ChangelogName():
			return topics.LostChangelog(text, *t.Topic)
		case deleted && *t.Topic == s.c.Plan.MailboxName():
			lost = topics.LostMailbox(text, *t.Topic)
		}
	}
	return lost
}
