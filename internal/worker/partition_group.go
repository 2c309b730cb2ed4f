package worker

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/balance"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/membership"
	"github.com/statefun-kafka/statefun-kafka/module"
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
	r := &revocation{partitions: ids, handedOver: make(chan struct{})}
	l.w.background.post(func() { l.w.owned.revoke(token, r) })
	l.w.background.await([]chan struct{}{r.handedOver})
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
func (l groupListener) Fail(err error) { l.w.background.post(func() { l.w.shutdown.fail(err) }) }

// ownership is what the group has given to this worker. It says when partitions are taken over, and when all are given up.
// Only the loop touches it, but for the member.
type ownership struct {
	log             *slog.Logger
	brokers         []string            // for the log: an error such as EOF does not name them
	member          *membership.Member  // this worker in the group
	takeOver        func(ids []int32)   // begins to take over those that are not taken over yet
	lose            func(why string)    // gives up every partition
	release         func(r *revocation) // hands partitions over after a last commit
	updateReadiness func()              // tells readiness of a change

	assigned        map[int32]bool
	memberToken     string        // the member's token, to which ownership is tied; empty: it has not joined yet
	assignmentKnown bool          // the group has given it a partition since its start, or has none for it: see noticeSpare
	retakeAt        time.Time     // when to look whether lost partitions are this worker's still; zero: not
	refusals        int           // of its offsets by the group, in a row
	revocations     []*revocation // that wait for a last commit
	silent          bool          // heartbeats are not answered, whatever else the client says
	groupErr        error         // why the group cannot be reached, nil: it can
}

// assign begins the take-over of added partitions, or of all when the member id has changed: the client hides
// that the group had given them to somebody else in between, who may have written.
func (o *ownership) assign(token string, added []int32) {
	defer o.updateReadiness() // a take-over of nothing does not
	o.groupReached()
	for _, p := range added {
		o.assigned[p], o.assignmentKnown = true, true
	}
	if token == o.memberToken {
		o.takeOver(added)
		return
	}
	if o.memberToken != "" {
		o.lose("the group knows this worker under a new member id")
	}
	o.memberToken = token
	o.takeOverAll()
}

// revoke hands partitions over that others are to get.
func (o *ownership) revoke(token string, r *revocation) {
	o.remove(r.partitions)
	if token != o.memberToken {
		o.lose("the group knows this worker under a new member id")
		o.memberToken = token
		close(r.handedOver)
		o.takeOverAll()
		return
	}
	if len(r.partitions) == 0 { // the client asks so before each join; nothing is given up, so nothing is waited for
		close(r.handedOver)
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
	for _, r := range o.revocations {
		close(r.handedOver)
	}
	o.revocations = nil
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
	o.refusals++
	o.retakeAt = now.Add(backoff.After(o.refusals, retakeAfter, maxRetakeAfter))
}

// retake takes over what the group still counts as this worker's after it refused its offsets. A member that the group
// has dropped learns that with its next heartbeat, joins under a new identity, and takes over then. It returns when to
// look again, zero for never.
func (o *ownership) retake(now time.Time) (again time.Time) {
	if o.retakeAt.IsZero() || now.Before(o.retakeAt) {
		return o.retakeAt
	}
	o.retakeAt = time.Time{}
	if o.memberToken != "" && o.member.Token() == o.memberToken {
		o.takeOverAll()
	}
	return again
}

// unreachable makes the worker unready until the group has answered again, and says so once.
func (o *ownership) unreachable(err error) {
	if o.groupErr == nil {
		o.log.Warn(groupErrText(err, "the group cannot be reached")+", joining again", "brokers", o.brokers, "error", err)
	}
	o.groupErr = err
	o.updateReadiness()
}

// heartbeatsChanged takes in why the brokers answer no heartbeats, or nil if they answer again.
func (o *ownership) heartbeatsChanged(err error) {
	o.silent = err != nil
	if o.silent {
		o.unreachable(err)
	} else {
		o.groupReached()
	}
}

// groupErrText says what an error means that keeps the worker from its group: the brokers answer that they refuse it, or something else.
func groupErrText(err error, otherwise string) string {
	if broker := (*kerr.Error)(nil); errors.As(err, &broker) && !broker.Retriable {
		return "the group does not admit the worker"
	}
	return otherwise
}

// groupReached notes that the brokers answer again.
func (o *ownership) groupReached() {
	o.refusals = 0
	if o.groupErr != nil && !o.silent {
		o.groupErr = nil
		o.log.Info("the brokers answer again")
		o.updateReadiness()
	}
}

// revocation is one revoke callback that waits for the loop to let go of partitions.
type revocation struct {
	partitions []int32
	cut        bool // the last commit has been begun
	handedOver chan struct{}
}

// release hands partitions over once they have had a last commit.
func (w *runningWorker) release(r *revocation) {
	w.events.Add(control.Event{Type: control.EventGivenAway, Partitions: slices.Sorted(slices.Values(r.partitions))})
	for _, p := range r.partitions {
		w.stopPartition(p)
	}
	w.owned.revocations = append(w.owned.revocations, r)
	w.replaceReaders()
	w.finishRevokes()
}

// stopPartition ends the work of a partition that is being revoked: its calls are abandoned, and what it has
// applied goes into one more commit. Under restore nothing but a barrier is in flight, which is waited for.
func (w *runningWorker) stopPartition(id int32) {
	w.dropTakeover(id)
	p := w.partitions[id]
	if p == nil {
		return
	}
	w.messages.Close(id)
	if p.stage == running {
		p.stage = revoking
		return
	}
	w.removePartition(p)
}

// finishRevokes hands over what waits for nothing any more: the running transaction, and then one that carries what
// was applied before the revoke.
func (w *runningWorker) finishRevokes() {
	if len(w.owned.revocations) == 0 || w.committing != nil {
		return
	}
	uncut := false
	for _, r := range w.owned.revocations {
		uncut = uncut || !r.cut
		r.cut = true
	}
	if uncut && w.next.any() {
		w.cut()
		return
	}
	for _, r := range w.owned.revocations {
		for _, id := range r.partitions {
			if p := w.partitions[id]; p != nil && p.stage == revoking {
				w.closePartition(p)
			}
		}
	}
	w.owned.handOver()
	kept := slices.Collect(maps.Keys(w.partitions))
	w.heedPauses()
	w.background.run(func() { w.book.Keep(kept...) }) // beside the loop: there may be very many addresses
	w.standbys.follow()
	w.updateReadiness()
}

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
		spare, err := w.group.IsSpare(ctx, w.self.Name, w.plan.Partitions)
		w.background.post(func() {
			s.asking = false
			if err != nil {
				w.log.Debug("could not ask whether the group has partitions for this worker", "error", err)
			} else if spare && w.mayBeSpare() {
				w.owned.assignmentKnown = true
				w.log.Info("the group has no partitions for this worker, which is ready to take some over")
				w.updateReadiness()
			}
		})
	})
}

func (w *runningWorker) mayBeSpare() bool {
	return !w.owned.assignmentKnown && w.owned.memberToken != "" && w.owned.groupErr == nil && !w.standbys.warming()
}

// peerWatcher is the worker as it watches others.
type peerWatcher struct{ w *runningWorker }

// Peers is membership.Watcher's.
func (o peerWatcher) Peers(ctx context.Context) ([]membership.Peer, error) {
	return o.w.askMembers(ctx)
}

// Connect is membership.Watcher's.
func (o peerWatcher) Connect(ctx context.Context, admin, process string) (io.ReadCloser, error) {
	return o.w.control.Connect()(ctx, admin, process)
}

// Spawn is membership.Watcher's.
func (o peerWatcher) Spawn(f func()) { o.w.background.run(f) }

// HasStandbys is membership.Watcher's.
func (o peerWatcher) HasStandbys() bool { return o.w.module.get().Application.StandbyReplicas > 0 }

// Watches is membership.Watcher's.
func (o peerWatcher) Watches(workers int) { o.w.metrics.watched.Set(float64(workers)) }

// Left is membership.Watcher's.
func (o peerWatcher) Left(_ string, ended time.Time, removed bool) {
	if removed {
		o.w.metrics.removed.Inc()
	}
	o.w.owned.member.Rejoin(ended)
}

// memberCache are the workers of the application, as the group has told of them a moment ago. Whoever holds the lock may use them: unlike a
// mutex it can be waited for no longer than a request may take, when the brokers do not answer.
type memberCache struct {
	lock chan struct{}
	list []membership.Peer
	at   time.Time
}

// memberCacheTTL is how long the answer of the group is good: whoever asks for many addresses shall not ask the brokers each time.
const memberCacheTTL = time.Second

// ask returns what is known, or asks the group.
func (m *memberCache) ask(ctx context.Context, group func(context.Context) ([]membership.Peer, error)) ([]membership.Peer, error) {
	select {
	case m.lock <- struct{}{}:
		defer func() { <-m.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if time.Since(m.at) < memberCacheTTL {
		return m.list, nil
	}
	list, err := group(ctx)
	if err == nil {
		m.list, m.at = list, time.Now()
	}
	return list, err
}

// askMembers asks for the workers of the application with their addresses.
func (w *runningWorker) askMembers(ctx context.Context) (list []membership.Peer, err error) {
	live, err := w.group.Members(ctx)
	if err != nil {
		return nil, err
	}
	admins, err := w.admins(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range live {
		list = append(list, membership.Peer{Member: m, Admin: adminOf(m, admins, w.topics.ChangelogID())})
	}
	return list, nil
}

// rackPrefix marks a rack that is an admin address.
const rackPrefix = "admin="

// rackOf is the rack with which a worker joins the group, so that others find its admin address also while it has no partitions. The rack is
// the only free text of a member that both group protocols report and that workers of all versions ignore. The member fetches nothing, so it needs
// no real one.
//
// Workers send their callers' tokens to that address, and Kafka lets a user join the group who has no right on any topic. So the address is signed
// with the id of the changelog, which is random and which the brokers do not tell such a user. Without an id there is no rack.
func rackOf(worker, admin string, changelog [16]byte) string {
	if admin == "" || !state.HasTopicID(changelog) {
		return ""
	}
	mac := hmac.New(sha256.New, changelog[:])
	mac.Write([]byte(worker + " " + admin))
	return rackPrefix + admin + " " + hex.EncodeToString(mac.Sum(nil)[:16])
}

// adminOf finds the admin address of a worker beside one of its partitions, where all versions write it, or else in its rack. While it takes a
// partition over, the address of the owner before it stands beside that.
func adminOf(m cluster.Member, beside map[int32]transaction.Metadata, changelog [16]byte) string {
	for _, p := range m.Owns {
		worker, _, _ := strings.Cut(beside[p].Transaction, "/")
		if worker == m.Name && beside[p].Admin != "" {
			return beside[p].Admin
		}
	}
	admin, _, _ := strings.Cut(strings.TrimPrefix(m.Rack, rackPrefix), " ")
	if !hmac.Equal([]byte(m.Rack), []byte(rackOf(m.Name, admin, changelog))) {
		return ""
	}
	return admin
}

// admins reads the admin address of each partition's owner, and who has written it. It stands beside the group's offset of the partition's
// mailbox, which the owner commits when it takes the partition over: so nobody else can write it, with either protocol of the group.
func (w *runningWorker) admins(ctx context.Context) (map[int32]transaction.Metadata, error) {
	var asked []module.TopicPartition
	for p := range w.plan.Partitions {
		asked = append(asked, module.TopicPartition{Topic: w.topics.Mailbox, Partition: p})
	}
	offsets, err := w.group.Offsets(ctx, asked)
	if err != nil {
		return nil, err
	}
	admins := map[int32]transaction.Metadata{}
	for tp, o := range offsets {
		if m, ours, err := transaction.ParseMetadata(o.Metadata); err == nil && ours {
			admins[tp.Partition] = m
		}
	}
	return admins, nil
}
