package rescale

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/backup"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A batch of the local store has so many rows or bytes at most.
const (
	batchRows  = 10_000
	batchBytes = 4 << 20
)

// load reads the whole file into a store, without the positions that mean nothing on this cluster.
func (r *restoration) load(ctx context.Context, file *backup.Reader) error {
	store, err := r.OpenStore("from")
	if err != nil {
		return err
	}
	r.source = &source{layout: r.from, store: store, paused: map[protocol.TypeName]bool{}, partly: true}
	r.continued, r.consumed, r.undelivered = map[string]bool{}, newConsumed(), map[string]int64{}
	r.Meter.Phase("read the backup", 0)
	defer r.Meter.Say()
	b := batch{store: store}
	var ingresses []backup.Item
	for {
		item, err := file.Next()
		switch {
		case errors.Is(err, io.EOF):
			r.report.Continued, r.report.Begun, r.report.Requests = slices.Sorted(maps.Keys(r.continued)), r.consumed.positions, r.requests()
			r.report.Finished = r.consumed.finished()
			return r.addIngresses(&b, ingresses)
		case err != nil:
			return err
		case ctx.Err() != nil:
			return context.Cause(ctx)
		}
		r.Meter.Add(1)
		if item.Message != nil {
			r.source.invalid = append(r.source.invalid, recordOf(item.Message))
			continue
		}
		if err := state.CheckVersion(item.Row); err != nil {
			return fmt.Errorf("read the backup: %w", err)
		}
		if item.Row.Key[0] == state.KindIngress {
			ingresses = append(ingresses, item)
			continue
		}
		holds, err := r.holds(item.Row)
		if err != nil {
			return fmt.Errorf("read the backup: %w", err)
		}
		if !holds {
			continue
		}
		if err := b.add(item.Partition, item.Row); err != nil {
			return err
		}
	}
}

// addIngresses ends the load with the ingress rows of the topics that are still the same.
//
// They wait for the positions, because an ingress row keeps the id that its topic had at first, which
// may be none. Only the positions then show that the topic has been recreated.
func (r *restoration) addIngresses(b *batch, ingresses []backup.Item) error {
	for _, item := range ingresses {
		topic, err := state.ParseIngressKey(item.Row.Key)
		if err != nil {
			return fmt.Errorf("read the backup: %w", err)
		}
		ingress, err := state.ParseIngress(item.Row.Value)
		if err != nil {
			return fmt.Errorf("read the backup: ingress topic %s: %w", topic, err)
		}
		if _, replaced := r.consumed.positions[topic]; replaced || !r.sameTopic(topic, ingress.TopicID) {
			continue
		}
		if err := b.add(item.Partition, item.Row); err != nil {
			return err
		}
	}
	return b.end()
}

// batch collects rows of one partition.
type batch struct {
	store *state.Store
	state.Change
	bytes int
}

func (b *batch) add(p int32, row state.Row) error {
	if p != b.Partition || len(b.Rows) >= batchRows || b.bytes >= batchBytes {
		if err := b.end(); err != nil {
			return err
		}
	}
	b.Partition, b.Rows, b.bytes = p, append(b.Rows, row), b.bytes+len(row.Key)+len(row.Value)
	return nil
}

func (b *batch) end() error {
	if len(b.Rows) == 0 {
		return nil
	}
	err := b.store.Apply([]state.Change{b.Change})
	clear(b.Rows)
	b.Rows, b.bytes = b.Rows[:0], 0
	return err
}

// holds tells whether a row means something on this cluster. The positions of a topic do if the topic is the same one.
func (r *restoration) holds(row state.Row) (bool, error) {
	switch row.Key[0] {
	case state.KindProgress:
		topic, partition, err := state.ParseProgressKey(row.Key)
		if err != nil {
			return false, err
		}
		done, err := state.ParseProgress(row.Value)
		if err != nil {
			return false, fmt.Errorf("position in topic %s: %w", topic, err)
		}
		name, ownerRow := strings.CutPrefix(topic, ":") // it says whose the positions are
		if r.sameTopic(name, done.TopicID) {
			r.continued[name] = true
			return true, nil
		}
		if !ownerRow {
			r.consumed.add(name, partition, done)
		}
	case state.KindOutbox:
		target, _, err := state.ParseOutboxKey(row.Key)
		if task.KindOf(row) == task.RowHTTPRequest {
			r.undelivered[target]++
		}
		return true, err
	default:
		return true, nil
	}
	return false, nil
}

// requests are what workers make soon, unless somebody pauses the egresses first: those of the backup, and others when functions process again
// what came after it. If the application is a copy, the original has made the same ones, or will.
func (r *restoration) requests() (all []Requests) {
	others := maps.Clone(r.undelivered)
	for i := range r.Module.HTTPEgresses {
		e := &r.Module.HTTPEgresses[i]
		if !e.Paused {
			all = append(all, Requests{Egress: e.ID.String(), Waiting: others[e.ID.String()]})
		}
		delete(others, e.ID.String())
	}
	for _, egress := range slices.Sorted(maps.Keys(others)) {
		all = append(all, Requests{Egress: egress, Waiting: others[egress], NotInModule: true})
	}
	return all
}

// sameTopic tells whether a topic, by the name of Ingress.SourceName, is the one that the backup was made with.
func (r *restoration) sameTopic(name string, id [16]byte) bool {
	for i := range r.Module.Ingresses {
		in := &r.Module.Ingresses[i]
		if in.OtherCluster != nil && slices.ContainsFunc(in.Topics, func(t module.IngressTopic) bool { return in.SourceName(t.Topic) == name }) {
			return true // that cluster is not the one that is restored, and a worker compares the topic's id with it
		}
	}
	topic := name[strings.LastIndexByte(name, ':')+1:]
	now, exists := r.existing[topic]
	if r.Module.Bare && module.HasIngressID(name) && !exists {
		return true // without a module only a topic of another cluster can be meant
	}
	if !exists || r.header.Application != r.ApplicationID && strings.HasPrefix(topic, module.OwnTopicPrefix(r.header.Application)) {
		return false
	}
	if state.HasTopicID(id) && state.HasTopicID(now.ID) {
		return id == now.ID
	}
	return r.sameCluster
}
