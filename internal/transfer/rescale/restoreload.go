package rescale

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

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
	r.source = &source{layout: r.from, store: store, everywhere: map[task.PartitionRow]bool{}, partly: true}
	r.continued, r.consumed, r.undelivered = map[string]bool{}, newConsumed(), map[string]int64{}
	r.Meter.Phase("read the backup", 0)
	defer r.Meter.Say()
	b := batch{store: store}
	var positions []position
	for {
		item, err := file.Next()
		switch {
		case errors.Is(err, io.EOF):
			r.report.Requests = r.requests()
			if err := r.addPositions(&b, positions); err != nil {
				return err
			}
			return r.holdUnread(store, r.from.partitions)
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
		if kind := item.Row.Key[0]; kind == state.KindProgress || kind == state.KindIngress {
			p, err := positionOf(item)
			if err != nil {
				return fmt.Errorf("read the backup: %w", err)
			}
			positions = append(positions, p)
			continue
		}
		if err := r.countRequest(item.Row); err != nil {
			return fmt.Errorf("read the backup: %w", err)
		}
		if err := b.add(item.Partition, item.Row); err != nil {
			return err
		}
	}
}

// A position is a row that means something only for the topic that the backup was made with: how
// far one of its partitions is read, whose positions those are, or since when it is read.
type position struct {
	backup.Item
	topic     string
	topicID   [16]byte
	partition int32           // of the topic
	done      *state.Progress // nil: the row does not say how far a partition is read
}

func positionOf(item backup.Item) (p position, err error) {
	p.Item = item
	if item.Row.Key[0] == state.KindIngress {
		if p.topic, err = state.ParseIngressKey(item.Row.Key); err != nil {
			return p, err
		}
		ingress, err := state.ParseIngress(item.Row.Value)
		if err != nil {
			return p, fmt.Errorf("ingress topic %s: %w", p.topic, err)
		}
		p.topicID = ingress.TopicID
		return p, nil
	}
	if p.topic, p.partition, err = state.ParseProgressKey(item.Row.Key); err != nil {
		return p, err
	}
	done, err := state.ParseProgress(item.Row.Value)
	if err != nil {
		return p, fmt.Errorf("position in topic %s: %w", p.topic, err)
	}
	name, ownerRow := strings.CutPrefix(p.topic, ":")
	if !ownerRow {
		p.done = &done
	}
	p.topic, p.topicID = name, done.TopicID
	return p, nil
}

// addPositions ends the load with the positions of the topics that are still the same.
//
// A row from before the cluster had topic ids would seem to fit a recreated topic too. So it is
// judged by the id that later rows of its topic have.
func (r *restoration) addPositions(b *batch, positions []position) error {
	told := map[string][16]byte{}
	for _, p := range positions {
		if state.HasTopicID(p.topicID) {
			told[p.topic] = p.topicID
		}
	}
	for _, p := range positions {
		if !state.HasTopicID(p.topicID) {
			p.topicID = told[p.topic]
		}
		if !r.sameTopic(p.topic, p.topicID) {
			if p.done != nil {
				r.consumed.add(p.topic, p.partition, *p.done)
			}
			continue
		}
		if p.Row.Key[0] == state.KindProgress {
			r.continued[p.topic] = true
		}
		if err := b.add(p.Partition, p.Row); err != nil {
			return err
		}
	}
	r.report.Continued, r.report.Begun, r.report.Finished = slices.Sorted(maps.Keys(r.continued)), r.consumed.positions, r.consumed.finished()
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

// countRequest counts a row, if it is an HTTP request.
func (r *restoration) countRequest(row state.Row) error {
	if row.Key[0] != state.KindOutbox {
		return nil
	}
	target, _, err := state.ParseOutboxKey(row.Key)
	if task.KindOf(row) == task.RowHTTPRequest {
		r.undelivered[target]++
	}
	return err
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
