package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Cluster is a Kafka cluster with the source of the settings for its clients.
type Cluster struct {
	Brokers    []string
	Module     *module.Module    // gives the client settings; nil if the command has no module
	Properties []module.Property // the client settings of --command-config, used without a module
}

func (c Cluster) settings(p *Program) (reads, writes kafka.Settings, err error) {
	if c.Module == nil {
		reads, err = kafka.NewSettings(c.Brokers, c.Properties)
		reads = reads.With(p.Network.ClientOptions...)
		return reads, reads, err
	}
	reads, writes, err = kafka.ForModule(c.Module, c.Brokers)
	if err != nil {
		return reads, writes, fmt.Errorf("the client properties of the module are not valid:\n%w", err)
	}
	for _, w := range reads.Warnings() {
		p.Log.Debug("kafka client", "warning", w)
	}
	return reads.With(p.Network.ClientOptions...), writes.With(p.Network.ClientOptions...), nil
}

// OpenReader opens a client with the settings of the module's ingresses.
func (c Cluster) OpenReader(p *Program, opts ...kgo.Opt) (*kgo.Client, error) {
	reads, _, err := c.settings(p)
	if err != nil {
		return nil, err
	}
	return reads.Open(opts...)
}

// OpenWriter opens a client with the settings of the module's egresses. The settings of the connection are the same as for OpenReader.
func (c Cluster) OpenWriter(p *Program, opts ...kgo.Opt) (*kgo.Client, error) {
	_, writes, err := c.settings(p)
	if err != nil {
		return nil, err
	}
	return writes.Open(opts...)
}

// The limit of AwaitBroker, and its pause between two attempts.
const (
	brokerTimeout    = 5 * time.Second
	brokerRetryPause = 200 * time.Millisecond
)

// AwaitBroker waits until a broker answers, because brokers may be starting beside the command. The wait is short, so that a user learns of a wrong
// address soon.
func (c Cluster) AwaitBroker(ctx context.Context, p *Program, cl *kgo.Client) error {
	brokers := strings.Join(c.Brokers, ",")
	bounded, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	var last error
	for {
		err := cl.Ping(bounded)
		if err == nil {
			return nil
		}
		if last == nil {
			p.Log.Info("no broker answers yet, waiting", "brokers", brokers, "error", err)
		}
		if bounded.Err() == nil || last == nil { // the error of the timeout says less than an earlier error
			last = err
		}
		if !backoff.Sleep(bounded, brokerRetryPause) {
			more := ""
			if p.applicationFlags != "" {
				more = "; to find out more, run statefun-kafka doctor"
			}
			return fmt.Errorf("no broker answers at %s: %w: check --brokers, the network, and the security properties %s%s", brokers, last, c.propertiesPlace(), more)
		}
	}
}

// propertiesPlace says, for an error message, where the user writes client settings.
func (c Cluster) propertiesPlace() string {
	if c.Module == nil {
		return "in the file of --command-config"
	}
	return "of the module"
}
