package reading

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// With client.rack, a client sends a partition back from its follower to the leader every few seconds,
// even if it has not fetched the partition meanwhile. And it fetches from a broker only when the last
// fetch is used up. If that takes longer, the partitions that the broker follows never get a turn beside
// those that it leads. So a reader with a backlog gets a client that stays with followers for longer.

const (
	// backlogFollowerLook is the Java client's interval. A source that stands still gets a new reader earlier.
	backlogFollowerLook = 5 * time.Minute
	// A backlog begins after so many looks in a row with fetched records, and ends after so many without.
	backlogBegins, backlogEnds = 3, 15
)

// AdaptToBacklogs replaces the readers with client.rack whose backlog has begun or ended. The loop
// calls it about every two seconds.
func (rs *Readers) AdaptToBacklogs() {
	for _, r := range slices.Clone(rs.now) {
		if r.client.OptValue(kgo.Rack) == "" {
			continue
		}
		adapted := r.client.OptValue(kgo.RecheckPreferredReplicaInterval) == backlogFollowerLook
		backlog := r.client.BufferedFetchRecords() > 0
		r.unsuited++
		switch {
		case backlog == adapted, r.loadBegan.Load() != nil, len(slices.Collect(r.active())) == 0:
			r.unsuited = 0
		case r.routing.Load(): // see Reopen
		case backlog && r.unsuited >= backlogBegins:
			rs.reopen(r, kgo.RecheckPreferredReplicaInterval(backlogFollowerLook))
		case r.unsuited >= backlogEnds:
			rs.reopen(r)
		}
	}
}
