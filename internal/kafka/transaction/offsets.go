package transaction

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

// Offset is what the group's offset of a partition becomes.
type Offset struct {
	Topic     string
	TopicID   [16]byte // all zero where the cluster has none
	Partition int32
	Offset    int64
	Guess     bool   // see Metadata
	Recording string // likewise
	Reading   string // likewise
}

// Member is a member of the consumer group, in its current generation.
type Member struct {
	ID         string
	Generation int32
	Instance   *string // nil: it has no name of its own
}

// ErrOwnership says that the group no longer takes this member's offsets: it has lost every partition.
var ErrOwnership = errors.New("ownership was lost")

// ErrOutcomeUnknown says that it cannot be found out in time whether a transaction was committed. It comes with ErrOwnership.
var ErrOutcomeUnknown = errors.New("the outcome of the transaction is not known")

// offsetsRetry is the pause before offsets are sent again to a group that is busy with a rebalance.
const offsetsRetry = 5 * time.Millisecond

// CommitOffsets adds offsets of the group to the transaction, with its id in their metadata. They guard the partitions: the
// broker takes them only from a member of the group's current generation, so a worker that has lost its partitions cannot commit.
//
// A group that is busy with a rebalance is retried. Member is called before each try, because the old generation is refused
// then; CommitOffsets returns its error. Under the consumer protocol a generation is the member's epoch: the broker raises it before
// the client hears of it, and takes the next try. Who has really lost its partitions is told so by the broker, or by member.
func (p *Producer) CommitOffsets(ctx context.Context, member func() (Member, error), transaction string, offsets []Offset) error {
	if len(offsets) > 0 {
		p.scope.offset = offsets[0]
	}
	err := whileGroupIsBusy(ctx, member, func(m Member) error { return p.sendOffsets(ctx, m, transaction, offsets) })
	p.group.hasOffsets = err == nil && len(offsets) > 0
	return err
}

// whileGroupIsBusy repeats a request that the group refuses for the moment.
func whileGroupIsBusy(ctx context.Context, member func() (Member, error), send func(Member) error) error {
	for {
		m, err := member()
		if err != nil {
			return err
		}
		err = send(m)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.FencedInstanceID), errors.Is(err, kerr.FencedMemberEpoch), errors.Is(err, kerr.GroupIDNotFound):
			return fmt.Errorf("%w: %w", ErrOwnership, err)
		case errors.Is(err, kerr.IllegalGeneration), errors.Is(err, kerr.StaleMemberEpoch), errors.Is(err, kerr.ConcurrentTransactions),
			errors.Is(err, kerr.RebalanceInProgress), kerr.IsRetriable(err):
			// Again, without waiting for the client to tell of the new generation: it may tell only after this commit.
		default:
			return err
		}
		if !backoff.Sleep(ctx, offsetsRetry) {
			return err
		}
	}
}

func (p *Producer) sendOffsets(ctx context.Context, m Member, transaction string, offsets []Offset) error {
	id, epoch, err := p.client.ProducerID(ctx) // read each time: the second protocol changes it with each transaction
	if err != nil {
		return fmt.Errorf("producer id: %w", err)
	}
	if err := p.addGroup(ctx); err != nil {
		return err
	}
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.TransactionalID, r.Group, r.ProducerID, r.ProducerEpoch = p.ID, p.Group, id, epoch
	r.MemberID, r.Generation, r.InstanceID = m.ID, m.Generation, m.Instance
	r.Topics = p.offsetTopics(transaction, offsets)
	response, err := r.RequestWith(ctx, p.client)
	if err != nil {
		return fmt.Errorf("commit offsets: %w", err)
	}
	for _, t := range response.Topics {
		for _, q := range t.Partitions {
			if err := kerr.ErrorForCode(q.ErrorCode); err != nil {
				return fmt.Errorf("commit offset of %s partition %d: %w", topicOf(&t, offsets), q.Partition, err)
			}
		}
	}
	return nil
}

// topicOf names the topic of an answer, whose newer versions have only its id.
func topicOf(t *kmsg.TxnOffsetCommitResponseTopic, offsets []Offset) string {
	if at := slices.IndexFunc(offsets, func(o Offset) bool { return o.TopicID == t.TopicID }); t.Topic == "" && at >= 0 {
		return offsets[at].Topic
	}
	return t.Topic
}

func (p *Producer) offsetTopics(transaction string, offsets []Offset) (topics []kmsg.TxnOffsetCommitRequestTopic) {
	var last Metadata
	var text *string // of last: most offsets of a transaction have the same
	places := map[string]int{}
	for _, o := range offsets {
		at, is := places[o.Topic]
		if !is {
			at = len(topics)
			places[o.Topic] = at
			t := kmsg.NewTxnOffsetCommitRequestTopic()
			t.Topic, t.TopicID = o.Topic, o.TopicID
			topics = append(topics, t)
		}
		q := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		m := Metadata{Transaction: transaction, Producer: p.ID, Admin: p.Admin, Recording: o.Recording, Reading: o.Reading, Guess: o.Guess}
		if m != last || text == nil {
			written := m.String()
			last, text = m, &written
		}
		q.Partition, q.Offset, q.Metadata = o.Partition, o.Offset, text
		topics[at].Partitions = append(topics[at].Partitions, q)
	}
	return topics
}

// addGroup adds the group to the transaction, once. On Redpanda, a second request would begin a new
// transaction after an abort, and would fail once offsets are stored.
func (p *Producer) addGroup(ctx context.Context) error {
	if p.Version >= 2 || p.group.added {
		return nil
	}
	id, epoch, err := p.client.ProducerID(ctx)
	if err != nil {
		return fmt.Errorf("producer id: %w", err)
	}
	err = addOffsets(ctx, p.client, cluster.Status{ID: p.ID, Producer: id, Epoch: epoch}, p.Group)
	p.group.added = err == nil
	return err
}

// addOffsets tells the first protocol that offsets follow; the second needs no word.
func addOffsets(ctx context.Context, client *kgo.Client, s cluster.Status, group string) error {
	r := kmsg.NewPtrAddOffsetsToTxnRequest()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Group = s.ID, s.Producer, s.Epoch, group
	response, err := r.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("add the group's offsets to the transaction: %w", err)
	}
	return nil
}
