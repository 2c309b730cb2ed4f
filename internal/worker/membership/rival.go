package membership

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// findRival finds out who has this worker's name, after the group has answered FENCED_INSTANCE_ID. It returns an error if that is another live process, and nil
// when the member should try to join again.
//
// The answer alone proves no rival. A JoinGroup request that reaches the coordinator late, from this process or from a dead one, also takes the name, for a member
// that never sends a heartbeat. The nonce tells a request of this process. It does not tell a dead process from a live one whose folder was copied, so the member
// of another process must outlive a session.
func (m *Member) findRival(ctx context.Context) error {
	c := &m.config
	watch := sessionWatch{session: c.SessionTimeout}
	for first := true; ; first = false {
		asked := time.Now()
		holder, found := m.holderOfName(ctx)
		switch {
		case !found:
			return nil
		case holder.Nonce == c.Store.Identity().Nonce:
			c.Log.Warn("a late request of this process has taken its name in the group, joining again", "member", holder.ID)
			if _, err := c.Group.Remove(ctx, holder, "a late request has made this member"); err != nil {
				c.Log.Warn("the name is free only after the session time-out", "error", err)
			}
			return nil
		case watch.outlived(holder, asked):
			return wording.Errorf("another worker has taken the name %q, on host %s: give each worker its own %s, and do not copy state folders: %w",
				c.Name, holder.Host, wording.WorkerID, kerr.FencedInstanceID)
		case first: // A slow coordinator can make the wait endless.
			c.Log.Warn("another process has taken this worker's name, waiting to see whether it lives", "name", c.Name, "host", holder.Host,
				"repair", "give each worker its own name, and do not copy state folders")
		}
		if !backoff.Sleep(ctx, checkRetry) {
			return nil
		}
	}
}

// holderOfName returns the member that has this worker's name, if the group tells of one.
func (m *Member) holderOfName(ctx context.Context) (holder cluster.Member, found bool) {
	bounded, cancel := context.WithTimeout(ctx, cluster.Timeout)
	defer cancel()
	members, err := m.config.Group.Members(bounded)
	if err != nil && ctx.Err() == nil {
		m.config.Retries.Report(retried.Failure{Job: "ask who has this worker's name", Err: err})
		m.config.Log.Warn("could not ask who has this worker's name, trying again", "error", err)
	}
	at := slices.IndexFunc(members, func(one cluster.Member) bool { return one.Name == m.config.Name })
	if at < 0 {
		return holder, false
	}
	return members[at], true
}
