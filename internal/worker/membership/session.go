package membership

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

// longestGap is the most time between two answers of a coordinator that has not restarted between
// them. The Kafka client retries by itself, so a late answer can be the only sign of a restart.
const longestGap = 2 * time.Second

// sessionWatch finds out whether a member's process lives. A group also lists a dead member until
// its session ends, so the member must outlive a session.
//
// A session starts anew without a heartbeat when the group rebalances, and when a coordinator loads
// the group after a restart or a move. So the time counts only while one coordinator keeps
// answering with the member's nonce, which a rebalancing group does not tell.
type sessionWatch struct {
	session     time.Duration
	seen        cluster.Member
	since, last time.Time // of the first and the latest answer that count
}

// outlived takes the member from an answer that has just come, and reports whether the member has
// outlived a session. The answer may be as old as its question, which was sent at the time asked.
func (s *sessionWatch) outlived(m cluster.Member, asked time.Time) bool {
	now := time.Now()
	same := m.Nonce != "" && m.Nonce == s.seen.Nonce && m.ID == s.seen.ID && m.Coordinator == s.seen.Coordinator
	if !same || now.Sub(s.last) > longestGap {
		s.seen, s.since = m, now
	}
	s.last = now
	return asked.Sub(s.since) > s.session+time.Second
}
