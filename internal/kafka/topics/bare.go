package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	brokers "github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Discover gives a bare module with the ingress topics of the application as its consumer group tells them: a worker commits
// an offset of each source partition before it reads on. Topics of other clusters, and such that were never read, are not
// among them.
func Discover(ctx context.Context, cl *kgo.Client, m *module.Module) (*module.Module, error) {
	offsets, err := brokers.NewAdmin(cl).FetchOffsets(ctx, m.Application.ID)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) { // some brokers know no group that has no offsets
		return nil, fmt.Errorf("find the ingress topics by the offsets of group %s: %w", m.Application.ID, err)
	}
	found := *m
	found.Ingresses = nil
	form := generationForm(m.Application.ID)
	for _, name := range slices.Sorted(maps.Keys(offsets)) {
		if form.MatchString(name) {
			continue
		}
		t := module.DefaultIngressTopic()
		t.Topic, t.Own = name, strings.HasPrefix(name, module.OwnTopicPrefix(m.Application.ID))
		in := module.Ingress{Topics: []module.IngressTopic{t}}
		in.ID.Namespace, in.ID.Name = m.Application.ID, name
		found.Ingresses = append(found.Ingresses, in)
	}
	return &found, nil
}

// NotChecked says what a look at the cluster alone leaves out of a plan; empty when there is a module.
func (p *Plan) NotChecked() string {
	if !p.module.Bare {
		return ""
	}
	return fmt.Sprintf("without a module, the ingress topics are those that group %s has offsets of. Not checked: topics that were never read, "+
		"egress topics without --topic, other clusters, and the options of the program (Options.Partitions, limits, another dead-letter topic)", p.ApplicationID)
}

// begun tells whether the application has its topics.
func (p *Plan) begun(c *cluster) bool {
	_, mailbox := c.topics[p.MailboxName()]
	_, changelog := c.topics[p.ChangelogName()]
	return mailbox || changelog
}

// noApplication is the problem of a bare module whose application is not on the cluster.
func (p *Plan) noApplication() Problem {
	return Problem{
		Setting: "application " + p.ApplicationID, Found: "not on this cluster", Wanted: "its topics " + p.MailboxName() + " and " + p.ChangelogName(),
		Fix: "check --application-id and --brokers; to create the topics before the first start, run statefun-kafka topics --create --partitions N",
	}
}

// gone warns of an ingress topic that the group has read and that is not there any more: the program may have done with it.
func (p *Plan) gone() (list []string) {
	for _, name := range p.deleted {
		list = append(list, fmt.Sprintf("topic %s does not exist, but group %s has offsets of it: if the program still reads it, its unread records are lost",
			name, p.ApplicationID))
	}
	return list
}
