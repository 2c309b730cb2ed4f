package worker

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/membership"
	"github.com/statefun-kafka/statefun-kafka/module"
)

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

// members are the workers of the application, as the group has told of them a moment ago. Whoever holds the lock may use them: unlike a
// mutex it can be waited for no longer than a request may take, when the brokers do not answer.
type members struct {
	lock chan struct{}
	list []membership.Peer
	at   time.Time
}

// membersFor is how long the answer of the group is good: whoever asks for many addresses shall not ask the brokers each time.
const membersFor = time.Second

// ask returns what is known, or asks the group.
func (m *members) ask(ctx context.Context, group func(context.Context) ([]membership.Peer, error)) ([]membership.Peer, error) {
	select {
	case m.lock <- struct{}{}:
		defer func() { <-m.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if time.Since(m.at) < membersFor {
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
	live, err := w.peers.Members(ctx)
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
	offsets, err := w.peers.Offsets(ctx, asked)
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
