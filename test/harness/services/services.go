// Package services plays the Kafka services whose limits differ from those of a plain Apache Kafka, on the development
// broker. A profile says which requests the service knows, which settings of topics it refuses, limits, ignores or changes,
// and in which words. The words are those that users of the services have published; where none were found, the profile says
// so. Nothing here was compared with the services themselves.
package services

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
)

// Profile is one kind of cluster.
type Profile struct {
	Name string
	// ClusterID has the form that the service's ids have; empty: the broker makes one up.
	ClusterID string
	// Release is the Kafka release whose requests the service knows; empty: the newest.
	Release string
	// Without are requests of that release that the service does not know.
	Without []kmsg.Key
	// Brokers is how many there are; 0: three.
	Brokers int

	// Settable are the settings that a topic may be given; nil: all.
	Settable []string
	// Max and Min bound the value of a setting. A bound of retention does not allow -1.
	Max, Min map[string]int64
	// Ignored settings are taken and forgotten.
	Ignored []string
	// Forced settings have this value, whatever was asked for.
	Forced map[string]string
	// Replication is the only replication factor that is taken; 0: any.
	Replication int16
	// NoDefaultReplication refuses the factor -1, as Kafka before 2.4 does.
	NoDefaultReplication bool

	// Code of a refusal, and Text for a setting that cannot be set, and for one beyond a bound. A nil function says nothing.
	Code     *kerr.Error
	Unset    func(setting string) string
	OutOf    func(setting, value string, bound int64, isMax bool) string
	Replicas func(factor int16) string
}

// Start runs a cluster of the profile. More options beat the profile's.
func Start(p Profile, options ...kfake.Opt) (*kfake.Cluster, error) {
	all := []kfake.Opt{kfake.NumBrokers(max(p.Brokers, 1)), kfake.MaxVersions(p.versions())}
	if p.Brokers == 0 {
		all[0] = kfake.NumBrokers(3)
	}
	if p.ClusterID != "" {
		all = append(all, kfake.ClusterID(p.ClusterID))
	}
	c, err := kfake.NewCluster(append(all, options...)...)
	if err != nil {
		return nil, fmt.Errorf("start a cluster like %s: %w", p.Name, err)
	}
	broker.WantNoMetrics(c)
	p.Apply(c)
	return c, nil
}

func (p Profile) versions() *kversion.Versions {
	v := kversion.Tip()
	if p.Release != "" {
		v = kversion.FromString(p.Release)
	}
	for _, key := range p.Without {
		v.SetMaxKeyVersion(key.Int16(), -1)
	}
	return v
}

// Apply makes a running cluster judge topics as the service does.
func (p Profile) Apply(c *kfake.Cluster) {
	c.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		req := r.(*kmsg.CreateTopicsRequest)
		refused := map[string]kmsg.CreateTopicsResponseTopic{}
		for i := range req.Topics {
			t := &req.Topics[i]
			if err, text := p.judge(t); err != nil {
				answer := kmsg.NewCreateTopicsResponseTopic()
				answer.Topic, answer.ErrorCode = t.Topic, err.Code
				if text != "" {
					answer.ErrorMessage = kmsg.StringPtr(text)
				}
				refused[t.Topic] = answer
				continue
			}
			p.change(t)
		}
		if len(refused) == 0 {
			return nil, nil, false
		}
		return create(c, req, refused), nil, true
	})
	c.ControlKey(kmsg.IncrementalAlterConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		req := r.(*kmsg.IncrementalAlterConfigsRequest)
		resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		bad := false
		for _, resource := range req.Resources {
			answer := kmsg.NewIncrementalAlterConfigsResponseResource()
			answer.ResourceType, answer.ResourceName = resource.ResourceType, resource.ResourceName
			for _, setting := range resource.Configs {
				if err, text := p.judgeSetting(setting.Name, setting.Value); err != nil {
					answer.ErrorCode, answer.ErrorMessage, bad = err.Code, kmsg.StringPtr(text), true
				}
			}
			resp.Resources = append(resp.Resources, answer)
		}
		return resp, nil, bad
	})
}

// create makes the topics of a request that are not refused, as Kafka does: each topic is judged by itself.
func create(c *kfake.Cluster, req *kmsg.CreateTopicsRequest, refused map[string]kmsg.CreateTopicsResponseTopic) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	for _, t := range req.Topics {
		answer, is := refused[t.Topic]
		if !is {
			answer = kmsg.NewCreateTopicsResponseTopic()
			answer.Topic = t.Topic
		}
		if !is && !req.ValidateOnly {
			answer.ErrorCode = createOne(c, &t)
		}
		resp.Topics = append(resp.Topics, answer)
	}
	return resp
}

func createOne(c *kfake.Cluster, t *kmsg.CreateTopicsRequestTopic) int16 {
	configs := map[string]string{}
	for _, s := range t.Configs {
		configs[s.Name] = *s.Value
	}
	var refusal *kerr.Error
	if errors.As(c.CreateTopic(t.Topic, t.NumPartitions, configs), &refusal) {
		return refusal.Code
	}
	return 0
}

// judge says what is wrong with a topic. Like the services it names the first fault only.
func (p Profile) judge(t *kmsg.CreateTopicsRequestTopic) (*kerr.Error, string) {
	switch {
	case t.ReplicationFactor < 0 && p.NoDefaultReplication:
		return kerr.InvalidReplicationFactor, "Replication factor must be larger than 0."
	case t.ReplicationFactor >= 0 && p.Replication > 0 && t.ReplicationFactor != p.Replication:
		if p.Replicas == nil {
			return p.Code, ""
		}
		return p.Code, p.Replicas(p.Replication)
	}
	for _, s := range t.Configs {
		if err, text := p.judgeSetting(s.Name, s.Value); err != nil {
			return err, text
		}
	}
	return nil, ""
}

func number(text string) (n int64, is bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil
}

func (p Profile) judgeSetting(name string, value *string) (*kerr.Error, string) {
	if p.Settable != nil && !slices.Contains(p.Settable, name) {
		if p.Unset == nil {
			return p.Code, ""
		}
		return p.Code, p.Unset(name)
	}
	if value == nil {
		return nil, ""
	}
	n, isNumber := number(*value)
	if !isNumber { // words have no ceiling
		return nil, ""
	}
	most, hasMost := p.Max[name]
	least, hasLeast := p.Min[name]
	tooMuch := hasMost && (n > most || n < 0)
	if !tooMuch && !(hasLeast && n < least) {
		return nil, ""
	}
	if p.OutOf == nil {
		return p.Code, ""
	}
	if tooMuch {
		return p.Code, p.OutOf(name, *value, most, true)
	}
	return p.Code, p.OutOf(name, *value, least, false)
}

// change does what the service does without a word.
func (p Profile) change(t *kmsg.CreateTopicsRequestTopic) {
	t.Configs = slices.DeleteFunc(t.Configs, func(s kmsg.CreateTopicsRequestTopicConfig) bool {
		_, forced := p.Forced[s.Name]
		return forced || slices.Contains(p.Ignored, s.Name)
	})
	for _, name := range slices.Sorted(maps.Keys(p.Forced)) {
		s := kmsg.NewCreateTopicsRequestTopicConfig()
		s.Name, s.Value = name, kmsg.StringPtr(p.Forced[name])
		t.Configs = append(t.Configs, s)
	}
}

// joined is for texts that go on with what is allowed.
func joined(names []string) string { return strings.Join(names, ", ") }
