package worker

import "time"

// spareAfter is how long a new member without partitions waits for some. They come in a second round of the group, after their owner has heard of the
// first: under the consumer protocol that takes two heartbeats of 5 s.
const spareAfter = 12 * time.Second

// noticeSpare makes a worker ready that the group has no partitions for. One that is about to get some stays unready, or a rolling restart would
// stop the next worker before this one has the state to take over from it.
func (w *runningWorker) noticeSpare() {
	if w.owned.placed || w.owned.captured == "" || w.standbys.warming() {
		return
	}
	if w.now.Sub(time.Unix(0, w.owned.member.grouped.Load())) < min(spareAfter, 2*w.SessionTimeout) {
		return
	}
	w.owned.placed = true
	w.log.Info("the group has no partitions for this worker, which is ready to take some over")
	w.report()
}
