package topics

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	brokers "github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

const (
	// deletedAfter is how long the brokers may take to learn of a topic that another worker has just created.
	deletedAfter = 2 * time.Second
	// evidenceTimeout bounds the questions that find out whether an application has run.
	evidenceTimeout = 10 * time.Second
)

// ErrLost marks the errors of LostChangelog and LostMailbox.
var ErrLost = errors.New("Kafka has lost data of the application")

// LostChangelog adds the ways out to what was found of a changelog that has lost state.
func LostChangelog(format string, args ...any) error {
	return wording.Errorf("%w: %s. The state folders may have the last copy of the state, so keep them. Stop all workers without killing them, and run "+
		"statefun-kafka recover with a --state-dir for each worker's folder, or restore a backup. To go on without the lost state, start with %s",
		ErrLost, fmt.Sprintf(format, args...), wording.AcceptOffsetReset)
}

// LostMailbox adds the way out to what was found of a mailbox that was deleted.
func LostMailbox(format string, args ...any) error {
	return fmt.Errorf("%w: %s. Unread messages between functions are lost with the mailbox. Stop all workers, and run "+
		"statefun-kafka recover to go on with the same state and a new mailbox", ErrLost, fmt.Sprintf(format, args...))
}

// workerMetadata matches a transaction.Metadata whose transaction is a worker's: name/nonce/number.
var workerMetadata = regexp.MustCompile(`^statefun-kafka/\d+ \S+/[0-9a-f]+/\d+ `)

// CommittedByWorker reports whether the metadata of a group's offset is a worker's. A worker commits no offset without a row in the changelog.
func CommittedByWorker(metadata string) bool { return workerMetadata.MatchString(metadata) }

// CheckDeleted fails with ErrLost if the changelog or the mailbox is missing although the application has run. An empty topic in its place would
// look like an application without state.
func (p *Plan) CheckDeleted(ctx context.Context, cl *kgo.Client) error {
	changelog, mailbox := p.Has(RoleChangelog), p.Has(RoleMailbox)
	if changelog && mailbox || !changelog && p.AcceptLoss {
		return nil
	}
	evidence := p.HasRun(ctx, cl)
	if evidence == "" {
		return nil
	}
	for began := time.Now(); time.Since(began) < deletedAfter; {
		c, err := readCluster(ctx, cl, p.names())
		if err != nil {
			return err
		}
		_, changelog = c.topics[p.ChangelogName()]
		_, mailbox = c.topics[p.MailboxName()]
		if changelog && mailbox {
			return p.layAgain(ctx, cl, c)
		}
		if !backoff.Sleep(ctx, visiblePause) {
			return ctx.Err()
		}
	}
	const found = "topic %s was deleted: it does not exist, although %s"
	if changelog {
		return LostMailbox(found, p.MailboxName(), evidence)
	}
	return LostChangelog(found, p.ChangelogName(), evidence)
}

// Has reports whether the topic of a role exists.
func (p *Plan) Has(role string) bool {
	t, _ := p.Topic(role)
	return t.Exists
}

// HasRun returns what shows that the application has run on the cluster, or nothing. A question that fails shows nothing: whoever creates the
// topics need not have the right to read the group, and each take-over compares the changelog with the group and the state folder again.
func (p *Plan) HasRun(ctx context.Context, cl *kgo.Client) (evidence string) {
	switch {
	case p.FolderWithState != "":
		return "folder " + p.FolderWithState + " has state of the application"
	case p.generation > 1:
		return "the application was rescaled or recovered"
	}
	ctx, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()
	admin := kadm.NewClient(cl)
	for _, role := range []string{RoleChangelog, RoleMailbox} {
		t, _ := p.Topic(role)
		if !t.Exists {
			continue
		}
		ends, _ := admin.ListEndOffsets(ctx, t.Name)
		for _, end := range ends[t.Name] {
			if end.Err == nil && end.Offset > 0 {
				return "topic " + t.Name + " has been written to"
			}
		}
	}
	offsets, _ := brokers.NewAdmin(cl).FetchOffsets(ctx, p.ApplicationID)
	for _, o := range offsets.Sorted() {
		if CommittedByWorker(o.Metadata) {
			return "workers have committed offsets of group " + p.ApplicationID
		}
	}
	return ""
}
