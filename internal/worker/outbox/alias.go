package outbox

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// This file handles an egress whose address is only another name of the application's cluster.
//
// Its records still pass the outbox, so none overtakes a row that is there already, and no worker
// waits for the egress's brokers at its start. But the transaction that removes a row also writes
// its record, which makes the delivery exactly-once.

// OwnCluster describes the application's cluster to a Kafka target.
type OwnCluster struct {
	// ID alone does not identify the cluster, because container images come with a fixed one. The
	// topic id of the mailbox is compared too.
	ID        string
	Mailbox   string
	MailboxID [16]byte
	// Catalog and Learn are those of the transactions, which enter there what the brokers refuse.
	Catalog *egress.Catalog
	Learn   func(ctx context.Context, topic string) error
	Log     *slog.Logger
}

// forTransaction is the outcome of a row whose record is ready for the transaction that removes the
// row. It is no failure.
type forTransaction struct{ record *kgo.Record }

func (forTransaction) Error() string { return "the record belongs into a transaction" }

// SameLogin reports whether two clients log in as the same user. A transaction has one user, who
// may lack the rights of another.
func SameLogin(a, b []module.Property) bool { return maps.Equal(securityOf(a), securityOf(b)) }

func securityOf(properties []module.Property) map[string]string {
	found := map[string]string{"security.protocol": "PLAINTEXT"}
	for _, p := range properties {
		if group, _, _ := strings.Cut(p.Key, "."); group == "security" || group == "sasl" || group == "ssl" {
			found[p.Key] = p.Value
		}
	}
	return found
}

// CompareWith makes the target find out, before it delivers its first row, whether its brokers are
// those of the application.
func (k *Kafka) CompareWith(own OwnCluster) { k.toCompare = &own }

// compareAgainAfter is the pause after brokers with the application's cluster id have not known its
// mailbox. They may be another cluster from the same image, or their metadata may be stale.
const compareAgainAfter = 10 * time.Second

// compare asks the brokers until their answer is certain. The caller has the turn. The way of the
// records changes only while the producer holds none, which later ones could overtake.
func (k *Kafka) compare(ctx context.Context) error {
	own := k.toCompare
	if own == nil || len(k.batches.filled) > 0 || time.Now().Before(k.compareAt) {
		return nil
	}
	same, certain, err := own.isReachedBy(ctx, k.client)
	if err != nil {
		return fmt.Errorf("ask the brokers for their cluster id: %w", err)
	}
	if !certain {
		k.compareAt = time.Now().Add(compareAgainAfter)
		return nil
	}
	k.toCompare = nil
	if same {
		k.transactional, k.catalog, k.learn = true, own.Catalog, own.Learn
		own.Log.Info("the address of an egress is another name of the application's cluster: its records are written exactly once")
	}
	return nil
}

func (o *OwnCluster) isReachedBy(ctx context.Context, client *kgo.Client) (same, certain bool, err error) {
	// The first request names no topic, because another cluster would log the denied access.
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	answer, err := request.RequestWith(ctx, client)
	if err != nil || answer.ClusterID == nil || *answer.ClusterID != o.ID || o.MailboxID == [16]byte{} {
		return false, true, err
	}
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &o.Mailbox}}
	answer, err = request.RequestWith(ctx, client)
	if err != nil || len(answer.Topics) != 1 {
		return false, false, err
	}
	id := answer.Topics[0].TopicID
	return id == o.MailboxID, id != [16]byte{}, nil
}
