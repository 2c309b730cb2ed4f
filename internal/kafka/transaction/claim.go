package transaction

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

// This file sees to it that at most one InitProducerId is on its way to an id that lacks a commit marker.
//
// Kafka lets InitProducerId abort a running transaction whatever epoch the request names. A second request for the note, from another process or as a
// repetition, could so abort the transaction that writes the marker, and the committed records with it. If there is only one request, the note at the
// coordinator proves that it has arrived, and any process may go on.
//
// The right to send that request is a claim: a transactional id of its own, under which nothing is written. InitProducerId with a wrong producer id
// creates an id that does not exist, and is refused for one that does. So one process wins, and knows its claim by the random time-out that it has chosen.

const (
	// claimLife is how long a process may use its claim.
	claimLife = time.Minute
	// claimPatience is how long a note is waited for. Nothing tells a lost request from a late one, except that brokers close a connection on which
	// nothing has arrived for ten minutes (connections.max.idle.ms).
	claimPatience = claimLife + 11*time.Minute
)

var errNoteAwaited = fmt.Errorf("an InitProducerId may still be on its way, and would abort committed records: "+
	"workers wait for it for up to %.0f minutes, or go on at once if their user gets Alter on the cluster", claimPatience.Minutes())

// claim is what this process knows of one claim.
type claim struct {
	id      string
	random  int64         // chooses the time-out
	timeout time.Duration // with which this process has asked for the claim; 0 if it has not
	asked   time.Time     // when it did so first
	seen    time.Time     // when this process first saw that the claim exists
	spent   bool          // a request under the claim has got no answer
}

// allows reports whether this process may send a request under the claim, which its coordinator describes as s.
func (c *claim) allows(s cluster.Status) bool {
	return !c.spent && !c.asked.IsZero() && s.Timeout == c.timeout && s.Epoch == 0
}

// noteOnce stores the note of a commit under a claim, and returns the status after that.
func (f *Finisher) noteOnce(ctx context.Context, s cluster.Status) (cluster.Status, error) {
	if !f.claiming.TryLock() {
		return s, errChanged
	}
	defer f.claiming.Unlock()
	ctx, cancel := context.WithTimeout(ctx, cluster.Timeout)
	defer cancel()
	c, err := f.claim(ctx, s)
	if err != nil {
		return s, err
	}
	coordinator, err := f.cluster.CoordinatorOf(ctx, s.ID)
	if err != nil {
		return s, err
	}
	if err := f.checkUnchanged(ctx, s); err != nil { // also keeps the one request from being spent on a coordinator that is away
		return s, err
	}
	after, err := note(ctx, coordinator, s, commitNote)
	if _, refused := errors.AsType[*kerr.Error](err); err != nil && !refused {
		c.spent = true
	}
	return after, err
}

// claim returns a claim of this process for the id in the status s, or errNoteAwaited.
func (f *Finisher) claim(ctx context.Context, s cluster.Status) (*claim, error) {
	var last *claim
	var usable bool
	for number := 0; ; number++ {
		c := f.claimNumber(s, number)
		described, err := f.cluster.Status(ctx, c.id)
		switch {
		case err != nil:
			return nil, err
		case described.State != cluster.StateUnknown && described.Epoch >= 0: // an id has no epoch until the coordinator has stored it
			last, usable = c, c.allows(described)
			if c.seen.IsZero() {
				c.seen = time.Now()
			}
		case usable && time.Since(last.asked) < claimLife:
			return last, nil
		case usable, last == nil, time.Since(last.seen) > claimPatience:
			return c, f.create(ctx, c)
		default:
			return nil, errNoteAwaited
		}
	}
}

// claimNumber returns one of the successive claims for a transaction. Its id has no hyphen behind the application's name, so it is no worker's.
func (f *Finisher) claimNumber(s cluster.Status, number int) *claim {
	id := fmt.Sprintf("%s-claim.%d.%d.%d", f.group, s.Producer, s.Epoch, number)
	if f.claims[id] == nil {
		f.claims[id] = &claim{id: id, random: rand.Int64()}
	}
	return f.claims[id]
}

// create returns nil if this process has won the claim. The client may repeat the request, so a refusal does not say that another process has won.
func (f *Finisher) create(ctx context.Context, c *claim) error {
	if c.asked.IsZero() {
		c.asked = time.Now()
		f.log.Info("claiming a missing commit marker", "transactional_id", c.id)
	}
	_, err := initializeWithin(ctx, f.cluster.Requests, func(limit time.Duration) *kmsg.InitProducerIDRequest {
		c.timeout = time.Duration(1+c.random%limit.Milliseconds()) * time.Millisecond
		r := initRequest(c.id, c.timeout)
		r.ProducerID, r.ProducerEpoch = math.MaxInt64, 0
		return r
	})
	if err != nil && !errors.Is(err, kerr.ProducerFenced) {
		return fmt.Errorf("create the transactional id %s: %w", c.id, err)
	}
	described, err := f.cluster.Status(ctx, c.id)
	if err == nil && (!c.allows(described) || time.Since(c.asked) >= claimLife) {
		return errChanged
	}
	return err
}
