package worker

import (
	"context"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

// askSpareEvery is how often a new member without partitions asks the group whether it is to get some.
const askSpareEvery = time.Second

// spareInquiry is the question of a worker that has had no partition yet. Only the loop touches it.
type spareInquiry struct {
	asked  time.Time
	asking bool
}

// noticeSpare makes a worker ready that the group has no partitions for. An empty assignment does not show that: partitions that move come in a
// second round, and those of this worker's killed process when its session is over. A worker that is about to get some stays unready, or a
// rolling restart would stop the next worker before this one has taken over from it.
func (w *runningWorker) noticeSpare() {
	s := &w.spare
	if !w.mayBeSpare() || s.asking || w.now.Sub(s.asked) < askSpareEvery {
		return
	}
	s.asking, s.asked = true, w.now
	w.background.run(func() {
		ctx, cancel := context.WithTimeout(w.background.ctx, cluster.Timeout)
		defer cancel()
		spare, err := w.peers.IsSpare(ctx, w.self.Name, w.plan.Partitions)
		w.background.post(func() {
			s.asking = false
			if err != nil {
				w.log.Debug("could not ask whether the group has partitions for this worker", "error", err)
			} else if spare && w.mayBeSpare() {
				w.owned.placed = true
				w.log.Info("the group has no partitions for this worker, which is ready to take some over")
				w.report()
			}
		})
	})
}

func (w *runningWorker) mayBeSpare() bool {
	return !w.owned.placed && w.owned.captured != "" && w.owned.away == nil && !w.standbys.warming()
}
