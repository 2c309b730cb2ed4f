package topics

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// withoutTopic says, for each role of a topic that the application runs without, what is missing then. A worker creates these topics
// when it needs them, if it may.
var withoutTopic = map[string]string{
	RoleAudit:         "until it exists, or the workers may create it, they refuse what operators change, as with retry, skip and pause",
	RoleRecordedCalls: "until it exists, or the workers may create it, no calls are recorded",
	RoleRuns:          "until it exists, or the workers may create it, the runs of workflows leave no history",
}

func (t Topic) optional() bool { return withoutTopic[t.Role] != "" }

// CreatedBy returns the command that creates the topic.
func (t Topic) CreatedBy() string {
	if t.Role == RoleRuns {
		return "statefun-kafka topics --create --workflows"
	}
	return "statefun-kafka topics --create"
}

// layOptional adds those topics to the plan, with whatever settings they have: no promise depends on them.
func (p *Plan) layOptional(ctx context.Context, cl *kgo.Client) error {
	if !p.options.Optional {
		return nil
	}
	all, err := readTopics(ctx, cl, nil) // by their names they would be refused to who may not see them
	if err != nil {
		return err
	}
	add := func(t Topic, wanted bool) {
		if p.options.Replication != brokerDefault {
			t.Replication = p.options.Replication
		}
		f, exists := all.topics[t.Name]
		if exists {
			f.learn(ctx, cl, t.Name)
			t = f.topic(t)
		}
		if exists || wanted {
			p.Topics = append(p.Topics, t)
		}
	}
	add(Audit(p.ApplicationID), !p.module.Bare || len(p.Topics) > 0)
	if r := p.module.Application.Recording; r != nil && p.Partitions > 0 {
		add(p.RecordedCalls(r), true)
	} else { // what an earlier module has recorded
		add(Topic{Name: p.RecordedCallsName(), Role: RoleRecordedCalls}, false)
	}
	if !p.RunsNameTaken() {
		add(p.Runs(), p.options.Workflows && len(p.Topics) > 0)
	}
	return nil
}

// learn adds the settings of a topic, if this user may know them.
func (f found) learn(ctx context.Context, cl *kgo.Client, name string) {
	described, err := kadm.NewClient(cl).DescribeTopicConfigs(ctx, name)
	if err != nil || len(described) == 0 {
		return
	}
	for _, c := range described[0].Configs {
		f.configs[c.Key] = c.MaybeValue()
	}
}

// createOptional creates those that are missing. If the cluster refuses one, as it does where a service has no place for another
// topic, that is only a warning: the application runs without it.
func (p *Plan) createOptional(ctx context.Context, cl *kgo.Client) error {
	for i, t := range p.Topics {
		if !t.optional() || t.Exists {
			continue
		}
		without := withoutTopic[t.Role]
		made, err := CreateTopic(ctx, cl, t)
		var refusal *kerr.Error
		switch {
		case forbidden(err):
			p.Warnings = append(p.Warnings, fmt.Sprintf("this user may not create topic %s: %s: %s", t.Name, without, err))
			continue
		case errors.As(err, &refusal) && !refusal.Retriable:
			p.Warnings = append(p.Warnings, fmt.Sprintf("the cluster refuses to create topic %s: %s: %s", t.Name, without, err))
			continue
		case err != nil:
			return fmt.Errorf("create topic %s: %w", t.Name, err)
		}
		for _, c := range made {
			p.Concessions, p.Warnings = append(p.Concessions, c), append(p.Warnings, c.String())
		}
		p.Topics[i].Exists = true
	}
	return nil
}

func forbidden(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}
