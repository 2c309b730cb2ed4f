package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/balance"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

const (
	// heartbeatInterval is short because a partition that moves stands still until all members have joined again, and they learn of the
	// rebalance with their next heartbeat. Ten small requests a second from each worker are few beside its transactions.
	heartbeatInterval = 100 * time.Millisecond
	// rebalanceTimeout bounds how long the other members wait for this worker's drain and last commits when they join. After a long
	// drain, they wait for lastCommits more.
	rebalanceTimeout = 45 * time.Second
	lastCommits      = 35 * time.Second
	// LeaveTimeout bounds how long Leave waits for the group.
	LeaveTimeout = time.Second
)

// A Listener is told what happens to a Member. Its methods are called on goroutines of the Kafka client, perhaps before Join has returned.
type Listener interface {
	// Assigned says that the group has added partitions, perhaps none. Token is the member's present one.
	Assigned(token string, partitions []int32)
	// Revoked says that the group takes partitions away. It must return only after their last commit: Kafka gives them to nobody before that.
	Revoked(token string, partitions []int32)
	// Lost says that partitions are gone without a last commit. The member's token has changed already.
	Lost(partitions []int32)
	// Follow lists the partitions that the group's leader wants this worker to follow as a standby.
	Follow(list []balance.Follow)
	// Unreachable says that a session with the group has ended with an error. The member joins again by itself.
	Unreachable(err error)
	// Silent says that the brokers have stopped answering heartbeats, or answer again. Two calls may overtake each other, so the listener
	// gets a function that returns the present state: the reason of the silence, or nil.
	Silent(now func() error)
	// Fail says that another live process has the name of this worker, which cannot go on.
	Fail(err error)
}

// MemberConfig is everything that a Member knows of the worker.
type MemberConfig struct {
	*Worker
	Listener   Listener
	Watch      *Watch         // is made to look at the group after each rebalance
	Settings   kafka.Settings // of the member's own client
	Admin      *kgo.Client    // tells the group of a clean stop, when the member's own client is closed
	Drain      time.Duration  // how long Listener.Revoked may wait for work under way
	Rack       string
	Partitions int32        // of the application
	Store      *state.Store // its positions tell the group's leader how warm this worker is

	// ChangelogID returns the topic id of the changelog, and Standbys the standbyReplicas of the module that runs. Any goroutine may call them.
	ChangelogID func() [16]byte
	Standbys    func() int
	// Checked reports whether a standby has just followed a partition to the end. Any goroutine may call it.
	Checked func(partition int32) bool
}

// Member is this worker's place in the consumer group. The group distributes the partitions of the mailbox topic, but the member reads nothing.
// What the worker owns is tied to the Token that the member had at the take-over, because after a loss another worker may have written. Any
// goroutine may use a Member.
type Member struct {
	config MemberConfig
	client *kgo.Client
	ctx    context.Context    // of the client
	cancel context.CancelFunc // ends whatever the client is doing

	round        atomic.Uint32 // counts the calls of Redistribute
	losses       atomic.Uint32 // counts how often the client has lost its partitions
	grown        atomic.Int32
	rebalancedAt atomic.Int64 // Unix time in nanoseconds
}

// Join makes the worker a member of the group, until Leave is called or ctx is done. Join does not wait for the group: the listener hears of it.
func Join(ctx context.Context, c MemberConfig) (*Member, error) {
	ctx, cancel := context.WithCancel(ctx)
	m, mailbox := &Member{config: c, ctx: ctx, cancel: cancel}, c.Group.Topic
	client, err := c.Settings.Open(append(m.protocolOptions(),
		kgo.WithContext(ctx), kgo.ConsumerGroup(c.Group.Name), kgo.ConsumeTopics(mailbox), kgo.DisableAutoCommit(),
		kgo.ClientID(cluster.ClientID(c.Name, c.Store.Identity().Nonce)), kgo.Rack(c.Rack),
		kgo.SessionTimeout(c.SessionTimeout), kgo.HeartbeatInterval(heartbeatInterval), kgo.RebalanceTimeout(max(rebalanceTimeout, c.Drain+lastCommits)),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
		kgo.OnPartitionsAssigned(func(_ context.Context, cl *kgo.Client, added map[string][]int32) {
			c.Listener.Assigned(m.token(cl), m.knownPartitions(added[mailbox])) // BEFORE the watch looks
			m.rebalancedAt.Store(time.Now().UnixNano())
			c.Watch.Look()
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, cl *kgo.Client, gone map[string][]int32) {
			c.Listener.Revoked(m.token(cl), m.knownPartitions(gone[mailbox]))
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, gone map[string][]int32) {
			m.losses.Add(1) // BEFORE the listener is told, so that a running commit sees another token at once
			c.Listener.Lost(m.knownPartitions(gone[mailbox]))
		}),
		kgo.WithHooks(m, &heartbeats{patience: silentSessions * c.SessionTimeout, listener: c.Listener}),
	)...)
	if err != nil {
		cancel()
		return nil, fmt.Errorf("open the group client: %w", err)
	}
	client.PauseFetchTopics(mailbox)
	m.client = client // the callbacks may be running already, so they use the client that they are given
	return m, nil
}

// protocolOptions choose how the group distributes the partitions. The consumer protocol gets no instance id: after a kill the broker would keep
// the place of that name for the whole session, and the name could not come back before.
func (m *Member) protocolOptions() []kgo.Opt {
	c := &m.config
	if c.Group.Consumer {
		return []kgo.Opt{kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())}
	}
	balancer := balance.New(balance.Options{
		Topic: c.Group.Topic, Local: m.local, AcceptableLag: balance.DefaultAcceptableLag,
		Follow: func(list []balance.Follow) {
			c.Listener.Follow(slices.DeleteFunc(list, func(f balance.Follow) bool { return f.Partition >= c.Partitions }))
		},
	})
	return []kgo.Opt{kgo.InstanceID(c.Name), kgo.Balancers(balancer)}
}

// knownPartitions returns those of the ids that the application has. Somebody may add partitions to the mailbox while workers run. Every address
// stays where it is, so the workers ignore the new partitions and go on.
func (m *Member) knownPartitions(ids []int32) []int32 {
	c := &m.config
	known := slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return id >= c.Partitions })
	if len(known) < len(ids) && m.grown.Swap(max(m.grown.Load(), slices.Max(ids)+1)) == 0 {
		c.Log.Error("somebody has given the mailbox topic more partitions: "+
			"this worker continues without them, but none can start until all workers are stopped and the application is rescaled, which keeps the state",
			"topic", c.Group.Topic, "partitions", c.Partitions, "command", "statefun-kafka rescale --partitions N")
	}
	return known
}

// Grown returns how many partitions the member has seen in the mailbox topic, if those are more than the application has. Otherwise it returns 0.
func (m *Member) Grown() int32 { return m.grown.Load() }

// local returns what this worker tells the group's leader when it joins.
func (m *Member) local() balance.Local {
	c := &m.config
	l := balance.Local{Standbys: c.Standbys(), Round: m.round.Load(), Positions: map[int32]int64{}, Nonce: c.Store.Identity().Nonce}
	for id, at := range c.Store.Positions() {
		if state.SameTopic(at.TopicID, c.ChangelogID()) && id < c.Partitions {
			l.Positions[id] = at.Offset
			if !c.Checked(id) {
				l.Unchecked = append(l.Unchecked, id)
			}
		}
	}
	return l
}

// Redistribute makes the group distribute the partitions again.
func (m *Member) Redistribute() {
	m.round.Add(1)
	m.client.ForceRebalance()
}

// Rejoin joins the rebalance that an event at the given time has caused, without waiting for the next heartbeat. It does nothing if the member
// has been through a rebalance since then.
func (m *Member) Rejoin(since time.Time) {
	if m.RebalancedAt().Before(since) {
		m.client.ForceRebalance()
	}
}

// RebalancedAt returns when the member got its last assignment.
func (m *Member) RebalancedAt() time.Time { return time.Unix(0, m.rebalancedAt.Load()) }

// OnGroupManageError is the client's hook for a group session that has ended. The only error that joining again cannot mend is that another
// worker has taken the name. The client has given its partitions up by now, and joins again when the hook returns.
func (m *Member) OnGroupManageError(err error) {
	m.config.Listener.Unreachable(err)
	if !errors.Is(err, kerr.FencedInstanceID) {
		return
	}
	if rival := m.findRival(m.ctx); rival != nil {
		m.config.Listener.Fail(rival)
	}
}

// Identity returns the member id and the generation. Do not keep them: a rebalance changes the generation, also while partitions are revoked.
func (m *Member) Identity() (id string, generation int32) { return m.client.GroupMetadata() }

// Token returns a text that changes whenever another worker may have had this worker's partitions. It is empty while the worker is no member.
//
// The member id alone is not enough: a client that has lost the group for a while gives its partitions up, and may come back under the same id.
// The client reports such a loss before it joins again, so the token includes the number of losses.
func (m *Member) Token() string { return m.token(m.client) }

func (m *Member) token(cl *kgo.Client) string {
	id, _ := cl.GroupMetadata()
	if id == "" {
		return id
	}
	return fmt.Sprintf("%s/%d", id, m.losses.Load())
}

// Holding returns the identity with which offsets are committed. It fails with transaction.ErrOwnership unless the member still has the token
// under which the partitions were taken over.
func (m *Member) Holding(token string) (now transaction.Member, err error) {
	now.ID, now.Generation = m.Identity()
	now.Instance = m.instance()
	if now.ID == "" || now.Generation < 0 || m.Token() != token {
		return now, fmt.Errorf("%w: the member id changed", transaction.ErrOwnership)
	}
	return now, nil
}

// instance returns the group instance id, or nil if the member has none.
func (m *Member) instance() *string {
	if m.config.Group.Consumer {
		return nil
	}
	return &m.config.Name
}

// Leave ends the membership. After a clean stop Leave tells the group, so that others take over at once. After a failure, the group keeps the
// place of a member with an instance id for its restart, until the session time-out.
//
// Closing the client waits for a join that is under way, which takes as long as the group waits for its slowest member. So the client's context
// is ended after a while. The group is told only after that, or a join could arrive after the leave.
func (m *Member) Leave(clean bool) {
	ctx, cancel := context.WithTimeout(context.Background(), LeaveTimeout)
	defer cancel()
	firstHalf, cancelFirstHalf := context.WithTimeout(ctx, LeaveTimeout/2)
	defer cancelFirstHalf()
	instance := m.instance()
	err := m.client.LeaveGroupContext(firstHalf) // with an instance id, this ends the membership in the client and tells no broker
	if instance != nil {
		err = nil
	}
	m.cancel()
	m.client.CloseAllowingRebalance()
	if clean && instance != nil {
		_, err = kadm.NewClient(m.config.Admin).LeaveGroup(ctx, kadm.LeaveGroup(m.config.Group.Name).InstanceIDs(*instance))
	}
	if err != nil {
		m.config.Log.Warn("could not leave the group", "error", err)
	}
}
