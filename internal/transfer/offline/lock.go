package offline

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
)

const (
	// lockProtocol is a group protocol that no worker speaks: the coordinator lets none in while a member speaks only this
	// one, and lets this one in only while there is no worker.
	lockProtocol = "statefun-rescale"

	lockSession   = 10 * time.Second
	lockHeartbeat = 500 * time.Millisecond

	// lockPatience is how long it waits for the place of a killed run to become free, and to be let in itself.
	lockPatience = lockSession + 5*time.Second
	lockRetry    = 200 * time.Millisecond
)

// lock is the membership in the application's group.
type lock struct {
	client *kgo.Client
	let    chan struct{} // closed when the group has let us in
	failed chan error
	in     sync.Once
	lost   context.CancelCauseFunc
}

// errLockLost ends a run that the group has given up: a worker may be a member by now.
var errLockLost = errors.New("the place in the consumer group was lost, run the command again")

// Lock joins the application's group, which keeps workers out. ctx is cancelled when the place is lost.
func (a *Application) Lock(ctx context.Context, cancel context.CancelCauseFunc) error {
	if err := a.awaitEmpty(ctx); err != nil {
		return err
	}
	topic, err := a.anyTopic(ctx)
	if err != nil {
		return err
	}
	return a.lockOn(ctx, cancel, topic)
}

// LockNew is Lock for an application that may have no topics yet. The topic is one that exists.
func (a *Application) LockNew(ctx context.Context, cancel context.CancelCauseFunc, topic string) error {
	if err := a.awaitEmpty(ctx); err != nil {
		return err
	}
	return a.lockOn(ctx, cancel, topic)
}

// lockOn joins the group as one who reads a topic, which a member has to name; nothing of it is assigned to anybody.
func (a *Application) lockOn(ctx context.Context, cancel context.CancelCauseFunc, topic string) (err error) {
	l := &lock{let: make(chan struct{}), failed: make(chan error, 1), lost: cancel}
	l.client, err = a.reading.Open(
		kgo.ConsumerGroup(a.id), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.ClientID(cluster.CommandClientID),
		kgo.SessionTimeout(lockSession), kgo.HeartbeatInterval(lockHeartbeat), kgo.Balancers(lockBalancer{}),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { l.in.Do(func() { close(l.let) }) }),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) { l.lost(errLockLost) }),
		kgo.WithHooks(l),
	)
	if err != nil {
		return err
	}
	a.lock = l
	a.closes = append(a.closes, l.client.Close) // leaves the group
	wait := time.NewTimer(lockPatience)
	defer wait.Stop()
	select {
	case <-l.let:
	case err := <-l.failed:
		return a.refuse("join group %s, to keep workers out: %w: stop all workers of the application", a.id, err)
	case <-wait.C:
		return a.refuse("group %s has not let the %s in for %s: look at its members, and stop all workers of the application", a.id, a.what, lockPatience)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return a.checkAlone(ctx)
}

// OnGroupManageError is kgo's hook for a group session that ended.
func (l *lock) OnGroupManageError(err error) {
	select {
	case <-l.let:
		l.lost(fmt.Errorf("%w: %w", errLockLost, err))
		return
	default:
	}
	if refusal, ok := errors.AsType[*kerr.Error](err); ok && !refusal.Retriable {
		select {
		case l.failed <- err:
		default:
		}
	}
}

// anyTopic is a topic of the application that no run deletes.
func (a *Application) anyTopic(ctx context.Context) (string, error) {
	g, err := topics.FindGenerations(ctx, a.Admin, a.id)
	if err != nil {
		return "", err
	}
	for generation := 1; generation <= g.Current; generation++ {
		for _, name := range []string{topics.MailboxOf(a.id, generation), topics.ChangelogOf(a.id, generation)} {
			if _, is := g.Topics[name]; is {
				return name, nil
			}
		}
	}
	if g.Rescaling { // a restore was cut short before it had created any
		return topics.RescaleJournal(a.id), nil
	}
	return "", a.refuse("there is no application %s on this cluster: it has no topics", a.id)
}

// awaitEmpty refuses while the group has members; the place of a run that was killed is waited for.
func (a *Application) awaitEmpty(ctx context.Context) error {
	until := time.Now().Add(lockPatience)
	for {
		workers, rescales, err := a.Members(ctx)
		switch {
		case err != nil && (!kerr.IsRetriable(err) || time.Now().After(until)): // a new cluster's coordinator takes a while
			return err
		case len(workers) > 0:
			return a.refuse("application %s runs, its group has the members %s: stop them. "+
				"One that was killed or has failed stays a member until its session time-out, mostly 6 s: then run this again", a.id, strings.Join(workers, ", "))
		case err == nil && rescales == 0:
			return nil
		case time.Now().After(until):
			return a.refuse("another rescale, import or restore of application %s is running: wait for its end", a.id)
		}
		if !backoff.Sleep(ctx, lockRetry) {
			return context.Cause(ctx)
		}
	}
}

// checkAlone finds a second rescale or import that was let in at the same moment.
func (a *Application) checkAlone(ctx context.Context) error {
	workers, rescales, err := a.Members(ctx)
	if err == nil && (len(workers) > 0 || rescales != 1) {
		err = a.refuse("another rescale, import or restore of application %s has begun at the same moment: wait for its end and run this one again", a.id)
	}
	return err
}

// Members are the names of the workers in the group, and how many rescales are in it.
func (a *Application) Members(ctx context.Context) (workers []string, rescales int, err error) {
	groups, err := a.Adm.DescribeGroups(ctx, a.id)
	if err != nil {
		return nil, 0, fmt.Errorf("describe group %s: %w", a.id, err)
	}
	g := groups[a.id]
	if g.Err != nil && !errors.Is(g.Err, kerr.GroupIDNotFound) {
		return nil, 0, fmt.Errorf("describe group %s: %w", a.id, g.Err)
	}
	for _, m := range g.Members {
		if m.ClientID == cluster.CommandClientID {
			rescales++
			continue
		}
		workers = append(workers, fmt.Sprintf("%s (client %s on %s)", m.MemberID, m.ClientID, m.ClientHost))
	}
	// A group of the consumer protocol is unknown to the request above.
	consumers, err := a.Adm.DescribeConsumerGroups(ctx, a.id)
	if err == nil {
		err = consumers[a.id].Err
	}
	if kerr.IsRetriable(err) || ctx.Err() != nil {
		return nil, 0, fmt.Errorf("describe group %s: %w", a.id, err)
	}
	// Any other error says that the cluster does not have that protocol, or no such group of it.
	for _, m := range consumers[a.id].Members {
		workers = append(workers, fmt.Sprintf("%s (client %s on %s)", m.MemberID, m.ClientID, m.ClientHost))
	}
	return workers, rescales, nil
}

// CheckPlace asks the coordinator whether the run has its place still. A command that needs none has that answer.
func (a *Application) CheckPlace(ctx context.Context) error {
	if a.lock == nil {
		return nil
	}
	beat := kmsg.NewPtrHeartbeatRequest()
	beat.Group = a.id
	beat.MemberID, beat.Generation = a.lock.client.GroupMetadata()
	answer, err := beat.RequestWith(ctx, a.Admin)
	if err == nil {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	if err != nil && !errors.Is(err, kerr.RebalanceInProgress) { // a worker that knocks is not let in
		return fmt.Errorf("%w: %w", errLockLost, err)
	}
	return nil
}

// lockBalancer distributes nothing. Its metadata are none that a consumer would send, so the coordinator cannot turn the group
// into one of the newer protocol, whose members it would let in.
type lockBalancer struct{}

// ProtocolName is kgo.GroupBalancer's.
func (lockBalancer) ProtocolName() string { return lockProtocol }

// IsCooperative is kgo.GroupBalancer's.
func (lockBalancer) IsCooperative() bool { return false }

// JoinGroupMetadata is kgo.GroupBalancer's.
func (lockBalancer) JoinGroupMetadata([]string, map[string][]int32, int32) []byte { return []byte{} }

// ParseSyncAssignment is kgo.GroupBalancer's.
func (lockBalancer) ParseSyncAssignment([]byte) (map[string][]int32, error) { return nil, nil }

// MemberBalancer is kgo.GroupBalancer's.
func (lockBalancer) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	return nothing(members), map[string]struct{}{}, nil
}

// nothing is what each member is given.
type nothing []kmsg.JoinGroupResponseMember

// Balance is kgo.GroupMemberBalancer's.
func (n nothing) Balance(map[string]int32) kgo.IntoSyncAssignment { return n }

// IntoSyncAssignment is kgo.IntoSyncAssignment's.
func (n nothing) IntoSyncAssignment() []kmsg.SyncGroupRequestGroupAssignment {
	list := make([]kmsg.SyncGroupRequestGroupAssignment, len(n))
	for i := range n {
		list[i].MemberID = n[i].MemberID
	}
	return list
}
