package transaction

import (
	"context"
	"errors"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

// This file gives a transactional id back at a clean stop. Only the producer knows where its last
// transaction has written, so anybody else would have to search all topics of the cluster.

// releasedTimeout is the transaction time-out by which a released id is known. Whoever initializes
// the id again replaces it.
const releasedTimeout = 989 * time.Millisecond

// isReleased reports whether the last transaction of an id is proven to have ended everywhere.
func isReleased(s cluster.Status) bool {
	return s.State == cluster.StateEmpty && s.Timeout == releasedTimeout
}

// Release notes at the coordinator that the sender's last transaction has ended everywhere, if that
// can be proven before ctx is done. Only Close may follow.
func (s *Sender) Release(ctx context.Context) {
	s.check.await(ctx) // the partitions that it cannot confirm stay in the producer's scope
	s.Close()
	err := s.producer.release(ctx)
	for tries := 1; isBusy(err) && backoff.Sleep(ctx, backoff.After(tries, 2*time.Millisecond, 100*time.Millisecond)); tries++ {
		err = s.producer.release(ctx)
	}
	if err != nil {
		s.config.Finisher.log.Debug("the transactional id is not released", "transactional_id", s.producer.ID, "error", err)
	}
}

func (p *Producer) release(ctx context.Context) error {
	s, err := p.Finisher.status(ctx, p.ID)
	switch {
	case err != nil:
		return err
	case s.Producer != p.scope.producer || s.Epoch != p.scope.epoch || s.State == cluster.StateOngoing:
		return errors.New("the last transaction was not committed, or another producer has the id")
	case !s.Ended():
		return errChanged
	}
	if err := p.lookAtOffsets(ctx); err != nil {
		return err
	}
	r := initRequest(p.ID, releasedTimeout)
	r.ProducerID, r.ProducerEpoch = s.Producer, s.Epoch // so that a late request does not erase the outcome of a successor
	_, err = initialize(ctx, p.Finisher.cluster.Requests, r)
	return err
}
