package rescale

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
)

const (
	// topicPatience bounds the wait for a topic to come or to go.
	topicPatience = 60 * time.Second
	topicRetry    = 50 * time.Millisecond
	topicTimeout  = 30 * time.Second

	// rowOverhead is what an unread message may grow by when it becomes a row of the changelog: its key has the whole
	// address in place of the id. A record from an ingress may grow by as much.
	rowOverhead = 64 << 10

	maxMessageBytes = "max.message.bytes"
	cleanupPolicy   = "cleanup.policy"
)

// create makes the topics of the next generation, with the settings that the old ones were given.
func (j *job) create(ctx context.Context) error {
	changelog, err := j.settingsOf(ctx, j.from.changelog)
	if err != nil {
		return err
	}
	mailbox, err := j.settingsOf(ctx, j.from.mailbox)
	if err != nil {
		return err
	}
	return j.createBoth(ctx, changelog, mailbox)
}

// createBoth makes the topics with these settings. The changelog takes whatever the mailbox does.
func (j *job) createBoth(ctx context.Context, changelog, mailbox map[string]string) error {
	changelog = maps.Clone(changelog)
	size := max(bytesOf(changelog[maxMessageBytes]), bytesOf(mailbox[maxMessageBytes])+rowOverhead)
	changelog[maxMessageBytes] = strconv.Itoa(size)
	if err := j.createLimited(ctx, j.to.changelog, changelog); err != nil {
		return err
	}
	if err := j.At("create/changelog"); err != nil {
		return err
	}
	return j.createLimited(ctx, j.to.mailbox, mailbox)
}

// settingsOf are the settings that a topic was given, and those that the application relies on wherever they come from.
func (j *job) settingsOf(ctx context.Context, topic string) (map[string]string, error) {
	described, err := j.Adm.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return nil, fmt.Errorf("read the settings of topic %s: %w", topic, err)
	}
	found, err := described.On(topic, nil)
	if err == nil {
		err = found.Err
	}
	if err != nil {
		return nil, fmt.Errorf("read the settings of topic %s: %w", topic, err)
	}
	given := map[string]string{}
	for _, setting := range found.Configs {
		relied := setting.Key == maxMessageBytes || setting.Key == cleanupPolicy
		if setting.Value != nil && (relied || setting.Source == kmsg.ConfigSourceDynamicTopicConfig) {
			given[setting.Key] = *setting.Value
		}
	}
	return given, nil
}

func bytesOf(setting string) int {
	n, err := strconv.Atoi(setting)
	if err != nil {
		return offline.PlainBatch
	}
	return n
}

// createLimited creates a topic of the next generation. The cluster may give it less than the old one has, as services do that
// have lowered a limit; the writer keeps to what the topic really takes.
func (j *job) createLimited(ctx context.Context, name string, configs map[string]string) error {
	if err := j.createTopic(ctx, name, j.to.partitions, configs); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, topicPatience, fmt.Errorf("not there after %s", topicPatience))
	defer cancel()
	for {
		got, err := j.settingsOf(ctx, name)
		if err == nil {
			j.Writer.Limit(name, int32(bytesOf(got[maxMessageBytes])))
			return nil
		}
		if !kerr.IsRetriable(err) || !backoff.Sleep(ctx, topicRetry) { // another broker may not know the topic yet
			return errors.Join(err, context.Cause(ctx))
		}
	}
}

// createTopic creates a topic and waits until it can be used. A name whose topic is being deleted is waited for.
func (j *job) createTopic(ctx context.Context, name string, partitions int32, configs map[string]string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, topicPatience, fmt.Errorf("not there after %s", topicPatience))
	defer cancel()
	wanted := topics.Topic{Name: name, Partitions: partitions, Replication: j.replication, Configs: configs}
	for {
		conceded, err := topics.CreateTopic(ctx, j.Admin, wanted)
		if err != nil && !kerr.IsRetriable(err) {
			return fmt.Errorf("create topic %s: %w", name, err)
		}
		for _, c := range conceded {
			j.Logger.Warn("the cluster rejects a topic setting",
				"topic", name, "setting", c.Setting, "found", c.Found, "wanted", c.Wanted, "effect", c.Effect)
		}
		g, look := topics.FindGenerations(ctx, j.Admin, j.ApplicationID)
		if found, is := g.Topics[name]; look == nil && is && found.Usable {
			if found.Partitions != partitions {
				return fmt.Errorf("create topic %s: it exists with %d partitions: delete it", name, found.Partitions)
			}
			j.existing = g.Topics
			return nil
		}
		if !backoff.Sleep(ctx, topicRetry) {
			return fmt.Errorf("create topic %s: %w", name, errors.Join(context.Cause(ctx), err, look))
		}
	}
}

// deleteTopics deletes those of the topics that exist, and waits until they are gone. It names them by their ids: a run that
// was stopped for a while and wakes up behind another one must not delete what that one has created. On a cluster that tells
// no ids the run asks the group for its place instead, just before.
func (j *job) deleteTopics(ctx context.Context, existing map[string]topics.Existing, names []string) (deleted []string, err error) {
	request, named := kmsg.NewPtrDeleteTopicsRequest(), false
	request.TimeoutMillis = int32(topicTimeout.Milliseconds())
	for _, name := range names {
		if t, is := existing[name]; is {
			r := kmsg.NewDeleteTopicsRequestTopic()
			r.TopicID = t.ID
			if t.ID == [16]byte{} {
				r.Topic, named = new(name), true
			}
			request.Topics = append(request.Topics, r)
			request.TopicNames = append(request.TopicNames, name) // for brokers that take nothing else
			deleted = append(deleted, name)
		}
	}
	if len(deleted) == 0 {
		return nil, nil
	}
	if named {
		if err := j.CheckPlace(ctx); err != nil {
			return nil, err
		}
	}
	answer, err := request.RequestWith(ctx, j.Admin)
	if err != nil {
		return nil, fmt.Errorf("delete the topics %v: %w", deleted, err)
	}
	for _, t := range answer.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil && !errors.Is(err, kerr.UnknownTopicID) && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil, fmt.Errorf("delete the topics %v: %w", deleted, err)
		}
	}
	return deleted, j.awaitGone(ctx, existing, deleted)
}

func (j *job) awaitGone(ctx context.Context, before map[string]topics.Existing, names []string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, topicPatience, fmt.Errorf("still there after %s", topicPatience))
	defer cancel()
	for {
		g, err := topics.FindGenerations(ctx, j.Admin, j.ApplicationID)
		still := slices.ContainsFunc(names, func(name string) bool {
			t, is := g.Topics[name]
			return is && state.SameTopic(before[name].ID, t.ID)
		})
		if err == nil && !still {
			return nil
		}
		if !backoff.Sleep(ctx, topicRetry) {
			return fmt.Errorf("delete the topics %v: %w", names, errors.Join(context.Cause(ctx), err))
		}
	}
}
