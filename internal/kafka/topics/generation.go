package topics

import (
	"context"
	"fmt"
	"regexp"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	brokers "github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// The mailbox and the changelog of an application have a generation, which a rescale raises: a topic cannot get fewer
// partitions, and more of them would not move the rows that are there. Generation 1 has the plain names; the topics of a later
// one end in its number:
//
//	<app>-changelog  <app>-mailbox            generation 1
//	<app>-changelog-g2  <app>-mailbox-g2      generation 2
//	<app>-rescale-journal                     exists from the beginning of a rescale to its end, and of a savepoint's import
//
// The highest generation counts. That is safe because no worker starts while the journal exists: it is created before the first topic
// of a new generation, and deleted when that is complete. A record that says "complete" would have to live as long as the application:
// if it were lost, an old generation would count.

// MailboxOf is the name of the mailbox topic of a generation.
func MailboxOf(applicationID string, generation int) string {
	return Mailbox(applicationID) + generationEnding(generation)
}

// ChangelogOf is the name of the changelog topic of a generation.
func ChangelogOf(applicationID string, generation int) string {
	return Changelog(applicationID) + generationEnding(generation)
}

// RescaleJournal is the name of the topic that exists while a rescale, or the import of a savepoint, is incomplete. Both use the same
// topic because workers refuse to start beside it.
func RescaleJournal(applicationID string) string { return applicationID + "-rescale-journal" }

// ImportPartitions is how many partitions the journal of an import has. That of a rescale has one: the number tells them apart without
// reading them.
const ImportPartitions = 2

func generationEnding(generation int) string {
	if generation <= 1 {
		return ""
	}
	return "-g" + strconv.Itoa(generation)
}

// Existing is a topic as the cluster has it.
type Existing struct {
	ID          [16]byte
	Partitions  int32
	Replication int16
	// Usable is set when every partition has a leader.
	Usable bool
}

// Generations are the topics of the cluster, seen as generations of one application.
type Generations struct {
	// Current is the highest one, 0 when there is none. While Rescaling it may be incomplete.
	Current   int
	Rescaling bool
	// Importing is set beside Rescaling when it is the import of a savepoint that is incomplete.
	Importing bool
	// Topics are all topics of the cluster that the client may see.
	Topics map[string]Existing
}

// generationForm matches the mailbox and changelog topics of all generations, and takes the number out.
func generationForm(applicationID string) *regexp.Regexp {
	return regexp.MustCompile("^(?:" + regexp.QuoteMeta(Changelog(applicationID)) + "|" + regexp.QuoteMeta(Mailbox(applicationID)) + `)(?:-g([2-9]|[1-9][0-9]{1,8}))?$`)
}

// GenerationOf returns the generation whose changelog or mailbox a topic is, or 0 for any other topic.
func GenerationOf(applicationID, topic string) int {
	m := generationForm(applicationID).FindStringSubmatch(topic)
	if m == nil {
		return 0
	}
	return max(1, int(number(m[1])))
}

// StoredGeneration returns the generation whose rows a store has in a partition. The name of the mailbox in a progress row tells it; without
// such a row it is 0.
func StoredGeneration(store *state.Store, applicationID string, partition int32) (generation int, err error) {
	form := generationForm(applicationID)
	err = store.Scan(partition, []byte{state.KindProgress}, []byte{state.KindProgress + 1}, 0, func(key, _ []byte) error {
		topic, _, err := state.ParseProgressKey(key)
		if m := form.FindStringSubmatch(topic); m != nil {
			generation = max(generation, 1, int(number(m[1])))
		}
		return err
	})
	return generation, err
}

// FindGenerations asks a broker for all topics.
func FindGenerations(ctx context.Context, cl *kgo.Client, applicationID string) (Generations, error) {
	if err := brokers.DropFenced(ctx, cl); err != nil { // a stale broker lacks new topics, and still has deleted ones
		return Generations{}, err
	}
	all, err := readTopics(ctx, cl, nil)
	if err != nil {
		return Generations{}, err
	}
	g := Generations{Topics: map[string]Existing{}}
	form := generationForm(applicationID)
	for name, f := range all.topics {
		g.Topics[name] = Existing{ID: f.id, Partitions: f.partitions, Replication: f.replication, Usable: !f.leaderless}
		if m := form.FindStringSubmatch(name); m != nil {
			g.Current = max(g.Current, max(1, int(number(m[1]))))
		}
	}
	journal, exists := g.Topics[RescaleJournal(applicationID)]
	g.Rescaling, g.Importing = exists, exists && journal.Partitions == ImportPartitions
	return g, nil
}

// TransactionVersion is the cluster's level of the transaction protocol, as in a Plan.
func TransactionVersion(ctx context.Context, cl *kgo.Client) (int, error) {
	return readTransactionVersion(ctx, kadm.NewClient(cl))
}

// Generation is the generation that counts, 1 for an application that was never rescaled.
func (p *Plan) Generation() int { return max(p.generation, 1) }

// MailboxName is the mailbox topic of the generation that counts.
func (p *Plan) MailboxName() string { return MailboxOf(p.ApplicationID, p.generation) }

// ChangelogName is the changelog topic of the generation that counts.
func (p *Plan) ChangelogName() string { return ChangelogOf(p.ApplicationID, p.generation) }

// incomplete is the problem of a rescale that was begun and not ended.
func (p *Plan) incomplete() Problem {
	return Problem{
		Topic: RescaleJournal(p.ApplicationID), Setting: "rescale", Found: "incomplete", Wanted: "complete",
		Fix: "finish it with statefun-kafka rescale --partitions N, or undo it with statefun-kafka rescale --abort; " +
			"an interrupted restore is finished by running it again, and so is an interrupted recover",
	}
}

// CheckImported finds the import of a savepoint that was cut short. An application that starts without the rest misses messages, and
// reads its topics from the wrong places. It is no error of New, because the import that makes it whole plans too.
func (p *Plan) CheckImported() error {
	if !p.importing {
		return nil
	}
	return Errors{{
		Topic: RescaleJournal(p.ApplicationID), Setting: "the import of a savepoint", Found: "incomplete", Wanted: "complete",
		Fix: fmt.Sprintf("run the same statefun-kafka state import --savepoint again; "+
			"or, to give it up and start with empty state, delete what it has written: %s --delete --topic '%s|%s|%s'",
			p.tool("kafka-topics.sh"), p.MailboxName(), p.ChangelogName(), RescaleJournal(p.ApplicationID)),
	}}
}
