package worker

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// names are the topics and ids of the application.
type names struct {
	mailbox, changelog, deadLetter string
	recorded                       string // the topic of recorded calls, which need not exist
	worker                         string
	topicIDs                       *cluster.TopicIDs
	generationID                   [16]byte // stands in for the id of the changelog where the cluster tells none
}

func namesOf(plan *topics.Plan, worker string) *names {
	deadLetter, _ := plan.Topic(topics.RoleDeadLetter)
	return &names{
		mailbox: plan.MailboxName(), changelog: plan.ChangelogName(), deadLetter: deadLetter.Name, recorded: plan.RecordedCallsName(), worker: worker,
		topicIDs: cluster.NewTopicIDs(plan.IDs()), generationID: state.GenerationID(plan.Generation()),
	}
}

func (n *names) changelogID() [16]byte {
	if id := n.topicIDs.Of(n.changelog); id != [16]byte{} {
		return id
	}
	return n.generationID
}

// isEgress tells the topics that functions write to from the application's own.
func (n *names) isEgress(topic string) bool {
	return topic != n.mailbox && topic != n.changelog && topic != n.deadLetter
}

// writtenBy are the topics that a transaction writes to; the changelog and the brokers' own in any case.
func (n *names) writtenBy(tx *txContent) []string {
	written := []string{n.changelog, n.mailbox, topics.TransactionsTopic, topics.OffsetsTopic}
	if tx == nil {
		return written
	}
	if tx.recorded != nil && tx.recorded.Run != "" {
		written = append(written, n.recorded)
	}
	for _, r := range tx.records {
		if !slices.Contains(written, r.Topic) {
			written = append(written, r.Topic)
		}
	}
	return written
}
