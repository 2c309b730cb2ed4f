package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
)

const (
	// createTimeout is what the broker is given to create the topics.
	createTimeout = 30 * time.Second

	// visibleTimeout bounds the wait for the topics to be known and for every partition to have a leader; a client that reads
	// or writes earlier is told that there is no such topic.
	visibleTimeout = 30 * time.Second

	// visiblePause is between two looks.
	visiblePause = 50 * time.Millisecond
)

// Create creates what is missing, waits until it can be used, and reads the plan again from the cluster: another worker may
// have created the same topics at the same moment with other settings. It creates nothing if CheckDeleted fails.
func (p *Plan) Create(ctx context.Context, cl *kgo.Client) error {
	if err := p.CheckDeleted(ctx, cl); err != nil {
		return err
	}
	if err := p.createWanted(ctx, cl); err != nil {
		return err
	}
	if err := p.keepDeadLetters(ctx, cl); err != nil {
		return err
	}
	return p.createOptional(ctx, cl)
}

// createWanted creates what the application cannot run without.
func (p *Plan) createWanted(ctx context.Context, cl *kgo.Client) error {
	missing := slices.DeleteFunc(p.Missing(), Topic.optional)
	if len(missing) == 0 {
		return nil
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = int32(createTimeout.Milliseconds())
	for _, t := range missing {
		if t.Role == RoleIngress && !p.options.CreateIngress {
			return p.missingIngress(RoleIngress, t)
		}
		req.Topics = append(req.Topics, t.request())
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return fmt.Errorf("create topics: %w", err)
	}
	var failures []error
	var denied []string
	var refused error
	var others []failure
	for _, answer := range resp.Topics {
		err := refusal(&answer)
		if at := slices.IndexFunc(missing, func(t Topic) bool { return t.Name == answer.Topic }); err != nil && at >= 0 && aboutSettings(err) {
			var made []Concession
			made, err = CreateTopic(ctx, cl, missing[at])
			p.created = append(p.created, made...)
		}
		switch {
		case forbidden(err):
			denied, refused = append(denied, answer.Topic), err
		case err != nil:
			others = append(others, failure{answer.Topic, err})
		}
	}
	if len(denied) > 0 {
		slices.Sort(denied)
		failures = append(failures,
			fmt.Errorf("this user may not create the missing topics %s: allow Create on them, or create them as another user with statefun-kafka topics --create: %w",
				strings.Join(denied, ", "), refused))
	}
	failures = append(failures, explain(others)...)
	if len(failures) > 0 {
		return errors.Join(failures...)
	}
	state, err := p.awaitVisible(ctx, cl)
	if err != nil {
		return err
	}
	return p.layAgain(ctx, cl, state)
}

// layAgain fills in the plan from a later answer of the cluster.
func (p *Plan) layAgain(ctx context.Context, cl *kgo.Client, state *cluster) error {
	if err := p.concede(ctx, cl, p.lay(state)); err != nil {
		return err
	}
	return p.layOptional(ctx, cl)
}

// refusal is the error of one topic, with what the broker says of it; a topic that exists is none.
func refusal(answer *kmsg.CreateTopicsResponseTopic) error {
	err := kerr.ErrorForCode(answer.ErrorCode)
	if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	if answer.ErrorMessage != nil && *answer.ErrorMessage != "" {
		return fmt.Errorf("%w (%s)", err, *answer.ErrorMessage)
	}
	return err
}

func (t Topic) request() kmsg.CreateTopicsRequestTopic {
	r := kmsg.NewCreateTopicsRequestTopic()
	r.Topic, r.NumPartitions, r.ReplicationFactor = t.Name, t.Partitions, t.Replication
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = key, kmsg.StringPtr(t.Configs[key])
		r.Configs = append(r.Configs, c)
	}
	return r
}

// failure is why a topic was not created.
type failure struct {
	topic string
	err   error
}

// explain gives one error for all topics that failed for the same reason, with the way out if people meet it often.
func explain(failures []failure) (list []error) {
	topics := map[string][]string{}
	for _, f := range failures {
		topics[f.err.Error()] = append(topics[f.err.Error()], f.topic)
	}
	for _, f := range failures {
		same := topics[f.err.Error()]
		if same[0] != f.topic {
			continue
		}
		what := "topic"
		if len(same) > 1 {
			what = "topics"
		}
		err := fmt.Errorf("create %s %s: %w", what, strings.Join(same, ", "), f.err)
		if errors.Is(err, kerr.InvalidReplicationFactor) {
			err = fmt.Errorf("%w: use a replication factor that is not larger than the number of brokers", err)
		}
		list = append(list, err)
	}
	return list
}

// awaitVisible returns what the cluster says once it knows every topic. The plan has to come from that same answer: the next
// one may be of a broker that does not know the topics yet, and the worker would write rows for topics without an id.
func (p *Plan) awaitVisible(ctx context.Context, cl *kgo.Client) (*cluster, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, visibleTimeout, fmt.Errorf("they cannot be used %s after their creation", visibleTimeout))
	defer cancel()
	ticker := time.NewTicker(visiblePause)
	defer ticker.Stop()
	for {
		c, err := readCluster(ctx, cl, p.names())
		switch {
		case err == nil && c.usable(p.Topics):
			return c, nil
		case err != nil && !kafka.Unreachable(err):
			return nil, err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for the topics of %s: %w", p.ApplicationID, errors.Join(context.Cause(ctx), err))
		}
	}
}

// usable reports whether every topic is known and every partition has a leader.
func (c *cluster) usable(topics []Topic) bool {
	for _, t := range topics {
		if f, ok := c.topics[t.Name]; t.Role != RoleStray && !t.optional() && (!ok || f.leaderless) {
			return false
		}
	}
	return true
}
