// Package cluster sends administrative requests to Kafka.
//
// They ask which offsets the partitions of a topic have, who is in a consumer group and what it has committed, who has a
// transaction open, and what a topic takes. One deletes records that are done.
package cluster

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
)

// Timeout bounds one question.
const Timeout = 10 * time.Second

// Client asks one cluster. Its methods may be called concurrently.
type Client struct {
	// Requests takes the questions that have no method here.
	Requests *kgo.Client
	admin    *Admin
	blind    atomic.Bool // the brokers do not tell who has transactions open
	lists    atomic.Bool // the brokers have listed a transactional id: see listComplete
	support  atomic.Pointer[TransactionSupport]

	deniedDescribe, deniedRead denials
}

// New asks over a client that the caller closes.
func New(client *kgo.Client) *Client {
	admin := NewAdmin(client)
	admin.patience = clientPatience
	return &Client{admin: admin, Requests: client}
}

const (
	// allowedLatencies covers a few requests in a row, each of which waits behind others.
	allowedLatencies = 15
	longestAllowance = time.Minute
)

// Allowance returns the time to add to a fixed time-out, so that it grows in proportion while brokers
// are slow. Quick brokers add next to nothing, and silent brokers nothing.
func (c *Client) Allowance() time.Duration { return allowance(c.Requests) }

func allowance(client *kgo.Client) time.Duration {
	_, slowest := dial.Latencies(client)
	return min(allowedLatencies*slowest, longestAllowance)
}

// TopicID is the id of a topic as it is now.
func (c *Client) TopicID(ctx context.Context, topic string) (id [16]byte, err error) {
	id, _, err = c.Topic(ctx, topic)
	return id, err
}

// Topic is the id of a topic as it is now, and how many partitions it has.
func (c *Client) Topic(ctx context.Context, topic string) (id [16]byte, partitions int32, err error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	m, err := metadataOf(topic).RequestWith(ctx, c.Requests)
	if err != nil {
		return id, 0, fmt.Errorf("read topic %s: %w", topic, err)
	}
	if len(m.Topics) != 1 {
		return id, 0, fmt.Errorf("read topic %s: %w", topic, kerr.UnknownTopicOrPartition)
	}
	if err := kerr.ErrorForCode(m.Topics[0].ErrorCode); err != nil {
		return id, 0, fmt.Errorf("read topic %s: %w", topic, err)
	}
	return m.Topics[0].TopicID, int32(len(m.Topics[0].Partitions)), nil
}

// DescribeTopicConfigs are the settings of each topic, by their names. A topic whose settings may not be read has none.
func (c *Client) DescribeTopicConfigs(ctx context.Context, topics ...string) (map[string]map[string]string, error) {
	described, err := c.admin.DescribeTopicConfigs(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("read the settings of %v: %w", topics, err)
	}
	all := map[string]map[string]string{}
	for _, topic := range described {
		settings := map[string]string{}
		for _, s := range topic.Configs {
			if s.Value != nil {
				settings[s.Key] = *s.Value
			}
		}
		all[topic.Name] = settings
	}
	return all, nil
}

// Trim deletes the records below offsets.
func (c *Client) Trim(ctx context.Context, below kadm.Offsets) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	deleted, err := c.admin.DeleteRecords(ctx, below)
	if err = cmp.Or(err, deleted.Error()); err != nil {
		return fmt.Errorf("delete records (needs the right to delete on the mailbox topic and those that the program fills): %w", err)
	}
	return nil
}
