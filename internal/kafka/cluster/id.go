package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

const (
	// idWait is how long a new cluster is given to find its id. Older releases of Redpanda take some ten seconds.
	idWait = 30 * time.Second
	// idRetry is the pause between two questions for it.
	idRetry = 250 * time.Millisecond
)

// ID asks for the id that binds the state folder to the cluster. Redpanda answers with a placeholder in its first
// moments. A placeholder that stays binds no folder, and is returned all the same, because it shows that the cluster is Redpanda.
func ID(ctx context.Context, client *kgo.Client, log *slog.Logger) (string, error) {
	for began := time.Now(); ; {
		metadata := kmsg.NewPtrMetadataRequest() // what kadm answers may be from its cache
		metadata.Topics = []kmsg.MetadataRequestTopic{}
		answer, err := metadata.RequestWith(ctx, client)
		switch {
		case err != nil:
			return "", fmt.Errorf("read the cluster's metadata: %w", err)
		case answer.ClusterID == nil:
			return "", nil
		case *answer.ClusterID != state.NoClusterYet:
			return *answer.ClusterID, nil
		case time.Since(began) > idWait:
			log.Warn("the cluster does not report its id: the state folder is not bound to it", "id", *answer.ClusterID, "waited", idWait)
			return *answer.ClusterID, nil
		}
		if !backoff.Sleep(ctx, idRetry) {
			return "", ctx.Err()
		}
	}
}
