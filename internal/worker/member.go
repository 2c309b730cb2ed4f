package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/balance"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// member is this worker's place in the consumer group. The group is about the partitions of the mailbox topic; the
// member reads nothing, and what it owns is tied to the identity that it had when it took over:
// after a loss another worker may have written.
type member struct {
	config     *Config
	module     *currentModule
	topics     *commit.Topics
	name       string
	partitions int32 // of the application
	store      *state.Store
	admin      *kgo.Client // asks the application's cluster
	background *background
	owned      *ownership // is told in the loop what the group gives and takes
	standbys   *standbys  // are told there what to follow
	end        *ending
	regrouped  func() // is told of each new distribution
	log        *slog.Logger

	client *kgo.Client
	cancel context.CancelFunc // ends whatever the client is doing
	round  atomic.Uint32      // of wishes for a new distribution
	lapses atomic.Uint32      // times that the group has given this member's partitions up

	grown   atomic.Int32 // how many partitions somebody has given the mailbox, see laidOut; 0: none
	grouped atomic.Int64 // when the group distributed the partitions last, Unix time in nanoseconds
}

// join makes this worker a member of the group. What the group gives to it arrives as posts to the loop.
func (w *runningWorker) join() (*member, error) {
	ctx, cancel := context.WithCancel(w.clients.ctx)
	m := &member{
		config: &w.Config, module: &w.module, topics: w.topics, name: w.self.Name, partitions: w.plan.Partitions, store: w.store, admin: w.admin,
		background: w.background, owned: &w.owned, standbys: &w.standbys, end: &w.end, regrouped: w.watch.Look, log: w.log, cancel: cancel,
	}
	client, err := w.clients.settings.Open(append(m.protocol(),
		kgo.WithContext(ctx), kgo.ConsumerGroup(m.config.ApplicationID), kgo.ConsumeTopics(m.topics.Mailbox), kgo.DisableAutoCommit(),
		kgo.ClientID(cluster.ClientID(m.name, m.store.Identity().Nonce)),
		kgo.Rack(rackOf(m.name, w.control.Admin(), m.topics.ChangelogID())),
		kgo.SessionTimeout(m.config.SessionTimeout), kgo.HeartbeatInterval(heartbeatInterval), kgo.RebalanceTimeout(rebalanceTimeout),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
		kgo.OnPartitionsAssigned(func(_ context.Context, cl *kgo.Client, added map[string][]int32) {
			token := m.token(cl)
			ids := m.laidOut(added[m.topics.Mailbox])
			m.background.post(func() { m.owned.assign(token, ids) })
			m.grouped.Store(time.Now().UnixNano())
			m.regrouped()
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, cl *kgo.Client, gone map[string][]int32) {
			m.revoked(cl, m.laidOut(gone[m.topics.Mailbox]))
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, gone map[string][]int32) {
			m.lapses.Add(1)
			ids := m.laidOut(gone[m.topics.Mailbox])
			m.background.post(func() { m.owned.lost(ids) })
		}),
		kgo.WithHooks(m, &heartbeats{patience: silentSessions * w.SessionTimeout, background: w.background, owned: &w.owned}),
	)...)
	if err != nil {
		cancel()
		return nil, fmt.Errorf("open the group client: %w", err)
	}
	client.PauseFetchTopics(m.topics.Mailbox)
	m.client = client // which tells the loop alone of what it hears, so nobody has looked for it before
	return m, nil
}

// protocol is how the group distributes the partitions. With the consumer protocol no instance id is used: after a kill
// the broker would keep the place of that name for the whole session, and the name could not come back before.
func (m *member) protocol() []kgo.Opt {
	if m.config.Module.Application.GroupProtocol == module.GroupConsumer {
		return []kgo.Opt{kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())}
	}
	balancer := balance.New(balance.Options{
		Topic: m.topics.Mailbox, Local: m.local, AcceptableLag: acceptableLag,
		Follow: func(list []balance.Follow) {
			list = slices.DeleteFunc(list, func(f balance.Follow) bool { return f.Partition >= m.partitions })
			m.background.post(func() { m.standbys.want(list) })
		},
	})
	return []kgo.Opt{kgo.InstanceID(m.name), kgo.Balancers(balancer)}
}

// laidOut are those of the partitions that the application has. Somebody may give the mailbox more while workers run, which have no use
// for them: every address stays where it is, so they go on.
func (m *member) laidOut(ids []int32) []int32 {
	ours := slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return id >= m.partitions })
	if len(ours) < len(ids) && m.grown.Swap(max(m.grown.Load(), slices.Max(ids)+1)) == 0 {
		m.log.Error("somebody has given the mailbox topic more partitions: "+
			"this worker continues without them, but none can start until all workers are stopped and the application is rescaled, which keeps the state",
			"topic", m.topics.Mailbox, "partitions", m.partitions, "command", "statefun-kafka rescale --partitions N")
	}
	return ours
}

// acceptableLag is how many rows a worker may be behind in a partition and still be given it in a planned move: a
// replay of so many takes some 20 ms.
const acceptableLag = 10_000

// local is what this worker says of itself when it joins.
func (m *member) local() balance.Local {
	l := balance.Local{
		Standbys: m.module.get().Application.StandbyReplicas,
		Round:    m.round.Load(), Positions: map[int32]int64{}, Nonce: m.store.Identity().Nonce,
	}
	for id, at := range m.store.Positions() {
		if state.SameTopic(at.TopicID, m.topics.ChangelogID()) && id < m.partitions {
			l.Positions[id] = at.Offset
		}
	}
	return l
}

// redistribute makes the group distribute the partitions again.
func (m *member) redistribute() {
	m.round.Add(1)
	m.client.ForceRebalance()
}

// rejoin lets the member take part at once in the new distribution after something has happened in the group. It would hear of
// it with its next heartbeat. If it has done so meanwhile, nothing is left to do.
func (m *member) rejoin(since time.Time) {
	if m.grouped.Load() < since.UnixNano() {
		m.client.ForceRebalance()
	}
}

// OnGroupManageError is kgo's hook for a group session that ended. A name that another worker has taken is the
// one thing that does not mend itself.
func (m *member) OnGroupManageError(err error) {
	if errors.Is(err, kerr.FencedInstanceID) {
		m.background.post(func() { m.end.fail(errFencedName(m.name)) })
		return
	}
	m.background.post(func() { m.owned.unreachable(err) })
}

func errFencedName(name string) error {
	return wording.Errorf("another worker has taken the name %q: give each worker its own %s, and do not copy state folders: %w",
		name, wording.WorkerID, kerr.FencedInstanceID)
}

// identity is the member id and generation that the client holds now. Ask each time: a rebalance changes the generation,
// also while partitions are being revoked.
func (m *member) identity() (id string, generation int32) { return m.client.GroupMetadata() }

// token is what ownership is tied to. The member id alone does not do: a client that has lost the group for a while
// gives its partitions up and may come back under the same id, and somebody else may have had them in between. It tells
// of the loss before it joins again, which counts as a lapse.
func (m *member) token(cl *kgo.Client) string {
	id, _ := cl.GroupMetadata()
	if id == "" {
		return id
	}
	return fmt.Sprintf("%s/%d", id, m.lapses.Load())
}

// holding is the member as a commit names it, and an error when the partitions were lost since they were taken over by the
// member whose token was captured then.
func (m *member) holding(captured string) (now transaction.Member, err error) {
	now.ID, now.Generation = m.identity()
	now.Instance = m.instance()
	if now.ID == "" || now.Generation < 0 || m.token(m.client) != captured {
		return now, fmt.Errorf("%w: the member id changed", transaction.ErrOwnership)
	}
	return now, nil
}

// instance is the group instance id, nil without one.
func (m *member) instance() *string {
	if m.config.Module.Application.GroupProtocol == module.GroupConsumer {
		return nil
	}
	return &m.name
}

// revoked returns once the loop has committed what the partitions did. Kafka gives them to nobody before it.
func (m *member) revoked(cl *kgo.Client, partitions []int32) {
	token := m.token(cl)
	r := &revocation{partitions: partitions, handed: make(chan struct{})}
	m.background.post(func() { m.owned.revoke(token, r) })
	select {
	case <-r.handed:
	case <-m.background.done:
	}
}

// leave ends the membership. A clean stop tells the group, so that others take over at once; after a failure a named
// member's place is kept for the restart until the session time-out.
//
// The client's own close waits for a join that is under way, which may be as long as the group waits for its slowest
// member, so its context is ended after a while. Only then the group is told, or a join could come behind the leave.
func (m *member) leave(clean bool) {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	brief, ended := context.WithTimeout(ctx, leaveTimeout/2)
	defer ended()
	instance := m.instance()
	err := m.client.LeaveGroupContext(brief) // with an instance id it ends the membership here and tells nobody
	if instance != nil {
		err = nil
	}
	m.cancel()
	m.client.CloseAllowingRebalance()
	if clean && instance != nil {
		_, err = kadm.NewClient(m.admin).LeaveGroup(ctx, kadm.LeaveGroup(m.config.ApplicationID).InstanceIDs(*instance))
	}
	if err != nil {
		m.log.Warn("could not leave the group", "error", err)
	}
}
