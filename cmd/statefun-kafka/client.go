package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/module"
)

type kafkaCluster struct {
	brokers    []string
	module     *module.Module    // gives the client settings; nil if the command has no module
	properties []module.Property // the client settings of --command-config, used without a module
}

type target struct {
	kafkaCluster
	topic     string
	valueType string
	ingress   bool // the module reads the topic
	format    module.Format
	registry  string        // id of the one that the format uses
	schemas   *schemaWriter // nil: records are written without
}

// readBy is the target with what an ingress says of its topic.
func (t target) readBy(it *module.IngressTopic) target {
	t.topic, t.ingress, t.format, t.registry = it.Topic, true, it.Format, it.Registry
	switch it.Format.Value {
	case module.ValueText, module.ValueJSON, module.ValueConnectJSON, module.ValueRegistry:
		t.valueType = "" // the worker makes the type from the text
	default:
		t.valueType = it.ValueType
	}
	return t
}

// reader opens a client with the settings of the module's ingresses.
func (c kafkaCluster) reader(p *program, opts ...kgo.Opt) (*kgo.Client, error) {
	reads, _, err := c.settings(p)
	if err != nil {
		return nil, err
	}
	return reads.Open(opts...)
}

// writer opens a client with the settings of the module's egresses; how the cluster is connected to is the same in both.
func (c kafkaCluster) writer(p *program, opts ...kgo.Opt) (*kgo.Client, error) {
	_, writes, err := c.settings(p)
	if err != nil {
		return nil, err
	}
	return writes.Open(opts...)
}

// The wait for brokers that may be starting beside the command, and the pause between two tries.
const (
	reachTimeout = 5 * time.Second
	reachPause   = 200 * time.Millisecond
)

// reach waits until a broker of the target answers, and not for long: who gave a wrong address wants to know.
func (c kafkaCluster) reach(ctx context.Context, p *program, cl *kgo.Client) error {
	brokers := strings.Join(c.brokers, ",")
	bounded, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	var last error
	for {
		err := cl.Ping(bounded)
		if err == nil {
			return nil
		}
		if last == nil {
			p.log.Info("no broker answers yet, waiting", "brokers", brokers, "error", err)
		}
		if bounded.Err() == nil || last == nil { // what ends with the wait says less than what was before
			last = err
		}
		if !backoff.Sleep(bounded, reachPause) {
			more := ""
			if p.chosen != "" {
				more = "; to find out more, run statefun-kafka doctor"
			}
			return fmt.Errorf("no broker answers at %s: %w: check --brokers, the network, and the security properties %s%s", brokers, last, c.propertiesPlace(), more)
		}
	}
}

// creation is the command that creates the topic.
func (t target) creation() string {
	if t.module == nil {
		return fmt.Sprintf("kafka-topics.sh --bootstrap-server %s --create --topic %s", strings.Join(t.brokers, ","), t.topic)
	}
	reads := func(in module.Ingress) bool {
		return slices.ContainsFunc(in.Topics, func(it module.IngressTopic) bool { return it.Topic == t.topic })
	}
	if slices.ContainsFunc(t.module.Ingresses, reads) {
		return "statefun-kafka topics --create --create-ingress"
	}
	return "statefun-kafka topics --create --topic " + t.topic
}

// propertiesPlace says where the user writes client settings.
func (c kafkaCluster) propertiesPlace() string {
	if c.module == nil {
		return "in the file of --command-config"
	}
	return "of the module"
}

func (c kafkaCluster) settings(p *program) (reads, writes kafka.Settings, err error) {
	if c.module == nil {
		reads, err = kafka.NewSettings(c.brokers, c.properties)
		reads = reads.With(p.network.clientOptions...)
		return reads, reads, err
	}
	reads, writes, err = kafka.ForModule(c.module, c.brokers)
	if err != nil {
		return reads, writes, fmt.Errorf("the client properties of the module are not valid:\n%w", err)
	}
	for _, w := range reads.Warnings() {
		p.log.Debug("kafka client", "warning", w)
	}
	return reads.With(p.network.clientOptions...), writes.With(p.network.clientOptions...), nil
}
