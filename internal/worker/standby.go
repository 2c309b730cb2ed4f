package worker

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/balance"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/membership"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
)

// askAgain is the least time between two wishes for a new distribution, each of which makes all workers join.
const askAgain = 5 * time.Second

// standbys follows the changelog of partitions that others own, into the store. A standby begins when the last commit and
// take-over of its partitions here are through, and a take-over begins when the standby has ended. Only the loop touches it.
type standbys struct {
	env          *takeover.Env
	background   *background
	writers      *writers
	end          *ending
	metrics      *metrics
	partitions   partitions // of this worker, which are not followed
	redistribute func()     // makes the group distribute the partitions again

	wanted []balance.Follow // what the group's leader wants this worker to follow
	now    *standby         // nil: follows nothing yet
	wished time.Time        // for a new distribution
}

// standby follows some partitions. It is replaced as a whole when the set changes.
type standby struct {
	cancel context.CancelFunc
	wanted map[int32]bool // what is followed; true: to become the owner once its lag is small
	ended  chan struct{}
}

// want notes which partitions the group's leader wants this worker to follow.
func (s *standbys) want(list []balance.Follow) {
	s.wanted = list
	s.follow()
}

// follow begins to follow what is to be followed and is neither owned nor being taken over.
func (s *standbys) follow() {
	wanted := map[int32]bool{} // value: warm-up
	for _, f := range s.wanted {
		if s.partitions[f.Partition] == nil && !s.end.stopping() {
			wanted[f.Partition] = f.WarmUp
		}
	}
	if s.now.covers(wanted) {
		return
	}
	if s.now != nil {
		s.now.cancel()
	}
	ctx, cancel := context.WithCancel(s.background.ctx)
	now := &standby{cancel: cancel, wanted: wanted, ended: make(chan struct{})}
	ids := slices.Collect(maps.Keys(wanted))
	before := s.writers.next(ids, now.ended)
	s.now = now
	s.metrics.partitions.WithLabelValues("standby").Set(float64(len(wanted)))
	s.background.run(func() {
		defer close(now.ended)
		s.background.await(before)
		if ctx.Err() == nil && len(ids) > 0 {
			if err := s.env.Standby(ids, s.lag(wanted)).Run(ctx); err != nil {
				s.background.post(func() { s.end.fail(err) })
			}
		}
		for _, id := range ids {
			s.metrics.standbyLag.DeleteLabelValues(strconv.Itoa(int(id)))
		}
	})
}

// covers tells whether the standby is already what is wanted.
func (s *standby) covers(wanted map[int32]bool) bool {
	if s == nil {
		return len(wanted) == 0
	}
	return maps.Equal(s.wanted, wanted)
}

// lag sets the lags and asks for a new distribution when a partition that is being warmed up is warm.
func (s *standbys) lag(wanted map[int32]bool) func(partition int32, rows int64) {
	return func(partition int32, rows int64) {
		s.metrics.standbyLag.WithLabelValues(strconv.Itoa(int(partition))).Set(float64(rows))
		if wanted[partition] && rows <= membership.AcceptableLag {
			s.background.post(s.wishForMore)
		}
	}
}

// warming tells whether the worker copies the state of a partition that it is to get.
func (s *standbys) warming() bool {
	return slices.ContainsFunc(s.wanted, func(f balance.Follow) bool { return f.WarmUp && s.partitions[f.Partition] == nil })
}

// wishForMore makes the group distribute the partitions again, since this worker is warm for one that it is to get.
func (s *standbys) wishForMore() {
	if s.end.stopping() || time.Since(s.wished) < askAgain || !s.warming() {
		return
	}
	s.wished = time.Now()
	s.redistribute()
}
