package membership

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Cache caches the group's list of workers. Its lock is a channel, so that a request can stop waiting
// at its deadline when the brokers do not answer, which a mutex would not allow. Any goroutine may use
// it.
type Cache struct {
	lock chan struct{}
	list []Peer
	at   time.Time
}

// CacheTTL is how long the list stays valid, so that a client that asks about many addresses does not cause a broker request for each.
const CacheTTL = time.Second

// NewCache returns a cache whose list has expired.
func NewCache() *Cache { return &Cache{lock: make(chan struct{}, 1)} }

// Ask returns the cached list, and refreshes it with group if it has expired.
func (m *Cache) Ask(ctx context.Context, group func(context.Context) ([]Peer, error)) ([]Peer, error) {
	select {
	case m.lock <- struct{}{}:
		defer func() { <-m.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if time.Since(m.at) < CacheTTL {
		return m.list, nil
	}
	list, err := group(ctx)
	if err == nil {
		m.list, m.at = list, time.Now()
	}
	return list, err
}

// Directory finds the workers of an application and their admin addresses. Kafka has no place for such
// an address, so workers write it beside their offsets and into their racks. Any goroutine may use it.
type Directory struct {
	Mailbox     string // the topic
	Partitions  int32
	ChangelogID func() [16]byte
}

// Peers asks for the workers of the application with their admin addresses.
func (d Directory) Peers(ctx context.Context, group *cluster.Group) (list []Peer, err error) {
	live, err := group.Members(ctx)
	if err != nil {
		return nil, err
	}
	admins, err := d.admins(ctx, group)
	if err != nil {
		return nil, err
	}
	addMovingPartitions(live, admins)
	for _, m := range live {
		list = append(list, Peer{Member: m, Admin: adminOf(m, admins, d.ChangelogID())})
	}
	return list, nil
}

// addMovingPartitions gives each partition for which the group names no owner to the live worker that has committed it last. The group names none for
// a partition that is being handed over, and none at all while it waits for a member to join. With a drain that lasts long, and the workers work on.
func addMovingPartitions(live []cluster.Member, beside map[int32]transaction.Metadata) {
	moving := maps.Clone(beside)
	for _, m := range live {
		for _, p := range m.Owns {
			delete(moving, p)
		}
	}
	for p, last := range moving {
		worker, _, _ := strings.Cut(last.Transaction, "/")
		if i := slices.IndexFunc(live, func(m cluster.Member) bool { return m.Name == worker }); i >= 0 {
			live[i].Owns = append(live[i].Owns, p)
		}
	}
}

// rackPrefix marks a rack that is an admin address.
const rackPrefix = "admin="

// RackOf is the rack with which a worker joins the group, so that others find its admin address also while it has no partitions. The rack is
// the only free text of a member that both group protocols report and that workers use for nothing else. The member fetches nothing, so it needs
// no real one.
//
// Workers send their callers' tokens to that address, and Kafka lets a user join the group who has no right on any topic. So the address is signed
// with the id of the changelog, which is random and which the brokers do not tell such a user. Without an id there is no rack.
func RackOf(worker, admin string, changelog [16]byte) string {
	if admin == "" || !state.HasTopicID(changelog) {
		return ""
	}
	mac := hmac.New(sha256.New, changelog[:])
	mac.Write([]byte(worker + " " + admin))
	return rackPrefix + admin + " " + hex.EncodeToString(mac.Sum(nil)[:16])
}

// adminOf returns a worker's admin address from the offset metadata of one of its partitions, or else from its rack. During a
// take-over the metadata still has the previous owner's address, so the writer's name must match.
func adminOf(m cluster.Member, beside map[int32]transaction.Metadata, changelog [16]byte) string {
	for _, p := range m.Owns {
		worker, _, _ := strings.Cut(beside[p].Transaction, "/")
		if worker == m.Name && beside[p].Admin != "" {
			return beside[p].Admin
		}
	}
	admin, _, _ := strings.Cut(strings.TrimPrefix(m.Rack, rackPrefix), " ")
	if !hmac.Equal([]byte(m.Rack), []byte(RackOf(m.Name, admin, changelog))) {
		return ""
	}
	return admin
}

// admins reads the admin address of each partition's owner, and the writer's name, from the metadata of the group's offset for the partition's mailbox. The owner
// commits that offset during the take-over, so nobody else can write the metadata, under either group protocol.
func (d Directory) admins(ctx context.Context, group *cluster.Group) (map[int32]transaction.Metadata, error) {
	var asked []module.TopicPartition
	for p := range d.Partitions {
		asked = append(asked, module.TopicPartition{Topic: d.Mailbox, Partition: p})
	}
	offsets, err := group.Offsets(ctx, asked)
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
