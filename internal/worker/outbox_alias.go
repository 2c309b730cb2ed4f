package worker

import (
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// aliasTimeout is the longest that other clusters delay the start of a worker.
const aliasTimeout = 3 * time.Second

// findAliases returns the egresses whose address is only another name of the application's cluster.
// Their records belong in the transaction. The worker decides once, at its start, because after a
// later change new records would overtake those in the outbox.
func (w *runningWorker) findAliases(ctx context.Context) map[protocol.TypeName]bool {
	ctx, cancel := context.WithTimeout(ctx, aliasTimeout)
	defer cancel()
	found := make([]bool, len(w.destinations))
	var asking sync.WaitGroup
	for i, d := range w.destinations {
		if d.egress != nil && d.egress.OtherCluster != nil {
			asking.Add(1)
			w.background.run(func() {
				defer asking.Done()
				found[i] = w.isAlias(ctx, d)
			})
		}
	}
	asking.Wait()
	aliases := map[protocol.TypeName]bool{}
	for i, d := range w.destinations {
		if found[i] {
			aliases[d.egress.ID] = true
		}
	}
	return aliases
}

// isAlias decides for one egress, and logs which guarantee the egress has.
func (w *runningWorker) isAlias(ctx context.Context, d destination) bool {
	log := w.log.With("egress", d.egress.ID.String(), "brokers", d.egress.OtherCluster)
	_, own := kafka.ClientProperties(w.config.Module)
	switch same, err := w.leadsHere(ctx, d.settings); {
	case err != nil:
		log.Warn("egress writes to another cluster: at least once, after the commit; its brokers do not say whether they are the application's", "error", err)
	case !same:
		log.Info("egress writes to another cluster: at least once, after the commit", "id_header", outbox.HeaderID)
	case !maps.Equal(securityOf(d.egress.Properties), securityOf(own)): // A transaction has one user, who may lack the rights of the egress.
		log.Warn("egress writes to the application's cluster with another log-in: at least once, after the commit")
	default:
		log.Info("the address of an egress is another name of the application's cluster: exactly once, in the transaction")
		return true
	}
	return false
}

// leadsHere reports whether the brokers have the application's cluster id, and its mailbox with the
// same topic id. The cluster id alone proves nothing, because container images come with a fixed one.
func (w *runningWorker) leadsHere(ctx context.Context, settings kafka.Settings) (bool, error) {
	client, err := settings.With(kgo.WithContext(ctx), kgo.RequestRetries(1)).Open()
	if err != nil {
		return false, err
	}
	defer client.Close()
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &w.topics.Mailbox}}
	for {
		answer, err := request.RequestWith(ctx, client)
		if err != nil || answer.ClusterID == nil || *answer.ClusterID != w.clusterID || len(answer.Topics) != 1 {
			return false, err
		}
		// A broker may not know yet of a mailbox that was just created.
		if t := answer.Topics[0]; t.ErrorCode != kerr.UnknownTopicOrPartition.Code || !backoff.Sleep(ctx, brokersRetry) {
			return t.TopicID != [16]byte{} && t.TopicID == w.topics.IDs.Of(w.topics.Mailbox), nil
		}
	}
}

// securityOf returns the client properties that say who logs in, and how.
func securityOf(properties []module.Property) map[string]string {
	found := map[string]string{}
	for _, p := range properties {
		if group, _, _ := strings.Cut(p.Key, "."); group == "security" || group == "sasl" || group == "ssl" {
			found[p.Key] = p.Value
		}
	}
	return found
}
