package commit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// blameTimeout bounds the request of blameEgress, for which the next transaction waits.
const blameTimeout = 2 * time.Second

// blameEgress adds to the error of a transaction which of its egress topics are missing or lack a leader.
//
// Redpanda's coordinator waits 15 s for such a partition, and then answers NOT_COORDINATOR. The client
// asks again, so the records of all topics run out of time together. The catalog forgets a missing topic,
// so that only the answers which write to that topic are refused from now on.
func (c *Committer) blameEgress(ctx context.Context, tx *Transaction, err error) error {
	if !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, kerr.NotCoordinator) {
		return err
	}
	request, asked := kmsg.NewPtrMetadataRequest(), map[string]bool{}
	for _, r := range tx.Records {
		if !asked[r.Topic] && c.topics.isEgress(r.Topic) {
			asked[r.Topic] = true
			request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: new(r.Topic)})
		}
	}
	if len(asked) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, blameTimeout)
	defer cancel()
	metadata, unanswered := request.RequestWith(ctx, c.Group.Cluster.Requests)
	if unanswered != nil {
		return err
	}
	for _, t := range metadata.Topics {
		if t.Topic == nil {
			continue
		}
		if t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			c.Catalog.Forget(*t.Topic)
			err = fmt.Errorf("topic %s does not exist: %w", *t.Topic, err)
		}
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				err = fmt.Errorf("topic %s partition %d has no leader: %w", *t.Topic, p.Partition, err)
				break
			}
		}
	}
	return err
}
