package broker

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// joiningMembers keeps the members of a group alive that wait for the answer to their JoinGroup, as Kafka does. Such a member sends no heartbeats, and
// kfake would end its session while another member takes its time to give partitions up. So the broker sends heartbeats to itself in the member's name.
type joiningMembers struct {
	cluster *kfake.Cluster
	dial    func(context.Context) (net.Conn, error)
	ctx     context.Context
	cancel  context.CancelFunc

	mu      sync.Mutex // orders the start of a goroutine and close
	keepers sync.WaitGroup
}

// join is the cluster's control function for JoinGroup. A member without an id has no session yet.
func (j *joiningMembers) join(r kmsg.Request) (answer kmsg.Response, err error, handled bool) {
	join := r.(*kmsg.JoinGroupRequest)
	heartbeat := &kmsg.HeartbeatRequest{Group: join.Group, MemberID: join.MemberID}
	every := max(time.Duration(join.SessionTimeoutMillis)*time.Millisecond, minSessionTimeout) / 4
	j.mu.Lock()
	defer j.mu.Unlock()
	if join.MemberID != "" && j.ctx.Err() == nil {
		j.keepers.Go(func() { j.keep(heartbeat, every) })
	}
	return nil, nil, false
}

// keep sends heartbeats until the rebalance that the member has joined is over.
func (j *joiningMembers) keep(heartbeat *kmsg.HeartbeatRequest, every time.Duration) {
	joined := j.cluster.GroupInfo(heartbeat.Group)
	for joined != nil {
		select {
		case <-time.After(every):
		case <-j.ctx.Done():
			return
		}
		if now := j.cluster.GroupInfo(heartbeat.Group); now == nil || now.State != "PreparingRebalance" || now.Epoch != joined.Epoch {
			return
		}
		heartbeat.Generation = joined.Epoch
		j.send(heartbeat, every)
	}
}

// send ignores failures, because three more heartbeats follow within the session time-out.
func (j *joiningMembers) send(heartbeat *kmsg.HeartbeatRequest, timeout time.Duration) {
	conn, err := j.dial(j.ctx)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(timeout))
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, heartbeat, 0)); err == nil {
		const answerBytes = 10 // the length, the correlation id and the error code
		_, _ = io.CopyN(io.Discard, conn, answerBytes)
	}
}

// close must precede the end of the cluster, which answers nobody afterwards.
func (j *joiningMembers) close() {
	j.mu.Lock()
	j.cancel()
	j.mu.Unlock()
	j.keepers.Wait()
}

// keepJoiningMembers starts joiningMembers, if the broker can connect to itself.
func (b *Broker) keepJoiningMembers(c *Config) {
	j := &b.joining
	j.cluster = b.cluster
	j.ctx, j.cancel = context.WithCancel(context.Background())
	if c.Dial != nil {
		j.dial = func(ctx context.Context) (net.Conn, error) { return c.Dial(ctx, "tcp", b.listensAt) }
		b.cluster.ControlKey(kmsg.JoinGroup.Int16(), j.join)
	}
}
