package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Workers need no right on Kafka's internal topics, but use one that they have. Brokers log each
// denied access, and security teams alert on these lines. So this file remembers the denials.

// OffsetsTopic holds the offsets of consumer groups.
const OffsetsTopic = "__consumer_offsets"

// denialLasts is the time after which a denied internal topic is tried again.
const denialLasts = time.Hour

// denials has the time at which one right was last denied, for each internal topic. Other topics are
// never remembered, because work waits for their rights.
type denials struct{ at sync.Map }

func (d *denials) note(topic string, code int16) {
	if code == kerr.TopicAuthorizationFailed.Code && (topic == OffsetsTopic || topic == TransactionsTopic) {
		d.at.Store(topic, time.Now())
	}
}

func (d *denials) has(topic string) bool {
	at, is := d.at.Load(topic)
	return is && time.Since(at.(time.Time)) < denialLasts
}

// WithoutDenied returns the topics, except for internal ones that the user was lately not allowed to describe.
func (c *Client) WithoutDenied(topics []string) []string {
	return slices.DeleteFunc(slices.Clone(topics), c.deniedDescribe.has)
}

// allowedMetadata asks for the topics that WithoutDenied leaves. Without topics, it asks for all that
// the user may describe, for which brokers log no denial.
func (c *Client) allowedMetadata(ctx context.Context, topics ...string) (*kmsg.MetadataResponse, error) {
	request := metadataOf(c.WithoutDenied(topics)...)
	if len(topics) == 0 {
		request.Topics = nil
	}
	answer, err := request.RequestWith(ctx, c.Requests)
	if err != nil {
		return nil, err
	}
	for _, t := range answer.Topics {
		c.deniedDescribe.note(orEmpty(t.Topic), t.ErrorCode)
	}
	return answer, nil
}
