package worker

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/balance"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/membership"
)

// join makes this worker a member of the consumer group.
func (w *runningWorker) join() (*membership.Member, error) {
	return membership.Join(w.clients.ctx, membership.MemberConfig{
		Worker: w.self, Listener: groupListener{w}, Watch: w.watch, Settings: w.clients.settings, Admin: w.admin,
		Rack: rackOf(w.self.Name, w.control.Admin(), w.topics.ChangelogID()), Partitions: w.plan.Partitions, Store: w.store,
		ChangelogID: w.topics.ChangelogID, Standbys: func() int { return w.module.get().Application.StandbyReplicas },
	})
}

// groupListener implements membership.Listener: it posts each event of the group to the loop.
type groupListener struct{ w *runningWorker }

// Assigned lets the loop take the partitions over.
func (l groupListener) Assigned(token string, ids []int32) {
	l.w.background.post(func() { l.w.owned.assign(token, ids) })
}

// Revoked waits until the loop has committed what the partitions did, or has ended.
func (l groupListener) Revoked(token string, ids []int32) {
	r := &revocation{partitions: ids, handed: make(chan struct{})}
	l.w.background.post(func() { l.w.owned.revoke(token, r) })
	l.w.background.await([]chan struct{}{r.handed})
}

// Lost lets the loop give all partitions up.
func (l groupListener) Lost(ids []int32) { l.w.background.post(func() { l.w.owned.lost(ids) }) }

// Follow lets the loop replace its standby.
func (l groupListener) Follow(list []balance.Follow) {
	l.w.background.post(func() { l.w.standbys.want(list) })
}

// Unreachable makes the worker unready.
func (l groupListener) Unreachable(err error) {
	l.w.background.post(func() { l.w.owned.unreachable(err) })
}

// Silent makes the worker unready, or ready again.
func (l groupListener) Silent(now func() error) {
	l.w.background.post(func() { l.w.owned.heartbeatsChanged(now()) })
}

// Fail ends the loop.
func (l groupListener) Fail(err error) { l.w.background.post(func() { l.w.end.fail(err) }) }

// ownership is what the group has given to this worker. It says when partitions are taken over, and when all are given up.
// Only the loop touches it, but for the member.
type ownership struct {
	log      *slog.Logger
	brokers  []string            // for the log: an error such as EOF does not name them
	member   *membership.Member  // this worker in the group
	takeOver func(ids []int32)   // begins to take over those that are not taken over yet
	lose     func(why string)    // gives up every partition
	release  func(r *revocation) // hands partitions over after a last commit
	report   func()              // tells readiness of a change

	assigned map[int32]bool
	captured string        // the member's token, to which ownership is tied; empty: it has not joined yet
	placed   bool          // the group has given it a partition since its start, or has none for it: see noticeSpare
	retakeAt time.Time     // when to look whether lost partitions are this worker's still; zero: not
	refusals int           // of its offsets by the group, in a row
	revokes  []*revocation // that wait for a last commit
	silent   bool          // heartbeats are not answered, whatever else the client says
	away     error         // why the group cannot be reached, nil: it can
}

// assign begins the take-over of added partitions, or of all when the member id has changed: the client hides
// that the group had given them to somebody else in between, who may have written.
func (o *ownership) assign(token string, added []int32) {
	defer o.report() // a take-over of nothing does not
	o.reached()
	for _, p := range added {
		o.assigned[p], o.placed = true, true
	}
	if token == o.captured {
		o.takeOver(added)
		return
	}
	if o.captured != "" {
		o.lose("the group knows this worker under a new member id")
	}
	o.captured = token
	o.takeOverAll()
}

// revoke hands partitions over that others are to get.
func (o *ownership) revoke(token string, r *revocation) {
	o.remove(r.partitions)
	if token != o.captured {
		o.lose("the group knows this worker under a new member id")
		o.captured = token
		close(r.handed)
		o.takeOverAll()
		return
	}
	if len(r.partitions) == 0 { // the client asks so before each join; nothing is given up, so nothing is waited for
		close(r.handed)
		return
	}
	o.log.Info("partitions revoked", "partitions", r.partitions)
	o.release(r)
}

// lost gives all partitions up after the group has done so with some, and takes over again what is left.
func (o *ownership) lost(gone []int32) {
	o.remove(gone)
	o.lose("the group has given them up")
	o.takeOverAll()
}

// handOver answers all revokes.
func (o *ownership) handOver() {
	for _, r := range o.revokes {
		close(r.handed)
	}
	o.revokes = nil
}

func (o *ownership) remove(gone []int32) {
	for _, p := range gone {
		delete(o.assigned, p)
	}
}

// takeOverAll takes over again whatever is assigned.
func (o *ownership) takeOverAll() {
	ids := []int32{}
	for p := range o.assigned {
		ids = append(ids, p)
	}
	slices.Sort(ids)
	o.takeOver(ids)
}

// refused lets the worker look soon whether its partitions are its own still, after the group has refused its offsets. A member that was dropped
// hears of it with its next heartbeat, which under the consumer protocol may be 5 s away. Until then each take-over ends like the last one, so
// they become rarer.
func (o *ownership) refused(now time.Time) {
	o.retakeAt = now.Add(retakeAfter << min(o.refusals, mostDoublings))
	o.refusals++
}

// retake takes over what the group still counts as this worker's after it refused its offsets. A member that the group
// has dropped learns that with its next heartbeat, joins under a new identity, and takes over then. It returns when to
// look again, zero for never.
func (o *ownership) retake(now time.Time) (again time.Time) {
	if o.retakeAt.IsZero() || now.Before(o.retakeAt) {
		return o.retakeAt
	}
	o.retakeAt = time.Time{}
	if o.captured != "" && o.member.Token() == o.captured {
		o.takeOverAll()
	}
	return again
}

// unreachable makes the worker unready until the group has answered again, and says so once.
func (o *ownership) unreachable(err error) {
	if o.away == nil {
		o.log.Warn(awayText(err, "the group cannot be reached")+", joining again", "brokers", o.brokers, "error", err)
	}
	o.away = err
	o.report()
}

// heartbeatsChanged takes in why the brokers answer no heartbeats, or nil if they answer again.
func (o *ownership) heartbeatsChanged(err error) {
	o.silent = err != nil
	if o.silent {
		o.unreachable(err)
	} else {
		o.reached()
	}
}

// awayText says what an error means that keeps the worker from its group: the brokers answer that they refuse it, or something else.
func awayText(err error, otherwise string) string {
	if broker := (*kerr.Error)(nil); errors.As(err, &broker) && !broker.Retriable {
		return "the group does not admit the worker"
	}
	return otherwise
}

// reached notes that the brokers answer again.
func (o *ownership) reached() {
	o.refusals = 0
	if o.away != nil && !o.silent {
		o.away = nil
		o.log.Info("the brokers answer again")
		o.report()
	}
}
