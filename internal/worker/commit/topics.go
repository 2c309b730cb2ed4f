package commit

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Topics has the names of the application's own topics, and the ids of all topics that the worker knows. Any goroutine may use it.
type Topics struct {
	Mailbox, Changelog, DeadLetter string
	Recorded                       string // the topic of recorded calls, which need not exist
	Runs                           string // the topic of the runs of workflows, which need not exist
	IDs                            *cluster.TopicIDs

	audit        string
	generationID [16]byte
}

// TopicsOf returns the topics of a plan.
func TopicsOf(plan *topics.Plan) *Topics {
	deadLetter, _ := plan.Topic(topics.RoleDeadLetter)
	return &Topics{
		Mailbox: plan.MailboxName(), Changelog: plan.ChangelogName(), DeadLetter: deadLetter.Name, Recorded: plan.RecordedCallsName(),
		Runs: topics.RunsName(plan.ApplicationID), IDs: cluster.NewTopicIDs(plan.IDs()), generationID: state.GenerationID(plan.Generation()),
		audit: topics.AuditName(plan.ApplicationID),
	}
}

// ChangelogID returns the topic id of the changelog. If the cluster reports no ids, an id made of the changelog's generation stands in.
func (t *Topics) ChangelogID() [16]byte {
	if id := t.IDs.Of(t.Changelog); id != [16]byte{} {
		return id
	}
	return t.generationID
}

// isEgress reports whether a topic is none of the mailbox, the changelog and the dead-letter topic.
func (t *Topics) isEgress(topic string) bool {
	return topic != t.Mailbox && topic != t.Changelog && topic != t.DeadLetter
}

// WrittenBy lists the topics that tx writes to. The list always has the changelog, the mailbox and the brokers' internal topics, also if tx is nil.
func (t *Topics) WrittenBy(tx *Transaction) []string {
	written := []string{t.Changelog, t.Mailbox, topics.TransactionsTopic, topics.OffsetsTopic}
	if tx == nil {
		return written
	}
	if tx.Recorded != nil && tx.Recorded.Run != "" {
		written = append(written, t.Recorded)
	}
	for _, r := range tx.Records {
		if !slices.Contains(written, r.Topic) {
			written = append(written, r.Topic)
		}
	}
	return written
}
