package takeover

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
)

// importID is the transactional id with which state import writes into the changelog.
func (e *Env) importID() string { return e.Group.Name + "-import" }

// fenceImport takes the transactional id from an import that was suspended and has lost its place in the group for that, or no worker
// could be here. It may wake up at any time, also between its last look at the group and the end of its transaction: what it commits then
// would lie behind the barrier, and this worker would not know of it.
func (t *Takeover) fenceImport() error {
	return t.retry("the end of an import", func() (done bool, err error) {
		ctx, cancel := context.WithTimeout(t.ctx, cluster.Timeout)
		defer cancel()
		err = t.Finisher.Fence(ctx, t.importID(), transaction.Scope{Prefix: t.changelog()})
		if errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
			return true, nil // who may not use it has not imported either; where brokers do not tell, it is known only now
		}
		return err == nil, err
	})
}
