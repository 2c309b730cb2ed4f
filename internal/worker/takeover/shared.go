package takeover

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Several ingresses may read one topic of the application's cluster. Each has a position of its own, which belongs to the
// ingress by its id. In the rows of a partition the position of the ingress that is declared first has the plain name of the
// topic, as it always had, and goes with the group's offset; the others have their ids before it (module.Ingress.SourceName).
//
// So a module with another first ingress gives the positions other names. A take-over renames the rows first, in a
// transaction of its own, and finds everything in its place from then on. An ingress that is no longer in the module keeps
// its position under its id: it may come back, and during a rolling restart it does with each partition that an old worker
// gets. If the first ingress is gone and a new one is in its place, that one continues at its position, so the only ingress of a topic can be
// renamed.
//
// An owner row says whose the plain position is, for each source. It is a progress row, because a rescale takes those
// along with their source, also one by a version that knows no owner rows. Its name is no source's.

// OwnerKey is the key of a source's owner row. The row has the ingress' id in the place of the transaction.
func OwnerKey(topic string, partition int32) []byte { return state.ProgressKey(":"+topic, partition) }

// renaming gives the positions of one topic in one partition the names that the module of today has for them.
type renaming struct {
	*Takeover
	id      int32
	topic   string
	readers []*module.Ingress
	owner   string // whose the plain position is; empty: not known
}

// rename collects what has to be renamed.
func (t *Takeover) rename() error {
	for _, id := range t.partitions {
		for _, topic := range t.Sources.Topics {
			if t.Sources.FilledByProgram(topic.Name) {
				continue // it has one reader
			}
			r := &renaming{Takeover: t, id: id, topic: topic.Name, readers: t.Sources.ReadersOf(topic.Name)}
			if err := r.find(); err != nil {
				return err
			}
		}
	}
	if len(t.findings) == 0 {
		return nil
	}
	if err := t.markOwners(); err != nil {
		return err
	}
	return t.markBeginnings()
}

// find compares whose the plain position is with whose it is to be.
func (r *renaming) find() error {
	if len(r.readers) == 0 {
		return nil
	}
	plain, err := r.Store.Get(r.id, state.IngressKey(r.topic))
	if err != nil {
		return err
	}
	first := r.readers[0].ID.String()
	has, err := r.has(first)
	if err != nil {
		return err
	}
	marked, err := r.findOwner()
	switch {
	case err != nil:
		return err
	case plain == nil && !(has && marked): // without an owner row they are positions on another cluster, where the ingress was before
		return nil
	case plain != nil && r.owner == first:
		return nil
	case plain != nil && !has && !slices.ContainsFunc(r.readers, func(in *module.Ingress) bool { return in.ID.String() == r.owner }):
		r.Log.Info("ingress continues at the position of another one that no longer reads the topic",
			"ingress", first, "before", r.owner, "topic", r.topic, "partition", r.id)
		return nil
	}
	r.Log.Info("another ingress comes first among those of a topic now: their positions get new names",
		"topic", r.topic, "partition", r.id, "before", r.owner, "now", first)
	if err := r.swap(state.IngressKey, plain, first, has); err != nil {
		return err
	}
	for _, q := range r.Sources.PartitionsOf(r.topic, r.id) {
		if err := r.swapSource(q, first, has); err != nil {
			return err
		}
	}
	return nil
}

// has reports whether the partition has read the topic for an ingress under the ingress' own name.
func (r *renaming) has(ingress string) (bool, error) {
	row, err := r.Store.Get(r.id, state.IngressKey(ingress+":"+r.topic))
	if err != nil || row == nil {
		return false, err
	}
	i, err := state.ParseIngress(row)
	return err == nil && state.SameTopic(i.TopicID, r.Sources.TopicID(r.topic)), err
}

// findOwner reads the owner rows. A changelog of the first releases has none: then the plain position is that of the first ingress without
// one of its own.
func (r *renaming) findOwner() (marked bool, err error) {
	for _, q := range r.Sources.PartitionsOf(r.topic, r.id) {
		r.owner, err = r.ownerOf(r.id, r.topic, q)
		if err != nil || r.owner != "" {
			return true, err
		}
	}
	var candidates []string
	for _, in := range r.readers {
		has, err := r.has(in.ID.String())
		if err != nil {
			return false, err
		}
		if !has {
			candidates = append(candidates, in.ID.String())
		}
	}
	if len(candidates) == 0 {
		return false, nil
	}
	r.owner = candidates[0]
	known, err := r.Store.Get(r.id, state.ProgressKey(r.topic, r.id))
	if err == nil && known != nil && len(candidates) > 1 {
		r.Log.Warn("several ingresses now read this topic: the first continues at the stored offset, the others start at their startupPosition",
			"topic", r.topic, "partition", r.id, "goes_on", candidates[0], "begin", candidates[1:])
	}
	return false, err
}

// ownerOf is the ingress that an owner row names, empty without one.
func (f *startFinder) ownerOf(id int32, topic string, partition int32) (string, error) {
	row, err := f.Store.Get(id, OwnerKey(topic, partition))
	if err != nil || row == nil {
		return "", err
	}
	p, err := state.ParseProgress(row)
	return p.Transaction, err
}

// swap puts the row with the plain name under its owner's, and that of the first ingress in its place.
func (r *renaming) swap(key func(name string) []byte, before []byte, first string, has bool) (err error) {
	found, now := r.findingsOf(r.id), []byte(nil)
	if has {
		if now, err = r.Store.Get(r.id, key(first+":"+r.topic)); err != nil {
			return err
		}
	}
	if before != nil && r.owner != "" && !r.readsOtherCluster() {
		found.rows = append(found.rows, state.Row{Key: key(r.owner + ":" + r.topic), Value: before})
	}
	if now != nil {
		found.rows = append(found.rows, state.Row{Key: key(first + ":" + r.topic)})
	}
	if before != nil || now != nil {
		found.rows = append(found.rows, state.Row{Key: key(r.topic), Value: now})
	}
	return nil
}

// readsOtherCluster reports whether the owner reads a topic of the same name on another cluster now, whose positions have the name.
func (r *renaming) readsOtherCluster() bool {
	return slices.ContainsFunc(r.Module.Ingresses, func(in module.Ingress) bool {
		return in.OtherCluster != nil && in.ID.String() == r.owner && sources.Reads(&in, r.topic)
	})
}

// swapSource is swap for a progress row. The group's offset goes with the plain name: one that somebody has set is taken
// over for the ingress whose position it was, and the new one is no reset.
func (r *renaming) swapSource(partition int32, first string, has bool) error {
	key := func(name string) []byte { return state.ProgressKey(name, partition) }
	tp := module.TopicPartition{Topic: r.topic, Partition: partition}
	before, err := r.Store.Get(r.id, key(r.topic))
	if err != nil {
		return err
	}
	if before != nil {
		if before, err = r.withGroupOffset(sources.Source{Topic: r.topic, Partition: partition, Owner: r.id}, before); err != nil {
			return err
		}
		r.claim(sources.Source{Topic: r.topic, Partition: partition, Owner: r.id})
	}
	if err := r.swap(key, before, first, has); err != nil || !has {
		return err
	}
	now, err := r.Store.Get(r.id, key(first+":"+r.topic))
	if err != nil || now == nil {
		return err
	}
	p, err := state.ParseProgress(now)
	r.findingsOf(r.id).offsets = append(r.findingsOf(r.id).offsets, Offset{r.topic, partition, p.Position})
	r.offsets[tp] = cluster.Offset{At: p.Position}
	return err
}

// withGroupOffset is a progress row with the group's offset taken into account.
func (r *renaming) withGroupOffset(s sources.Source, row []byte) ([]byte, error) {
	p, err := state.ParseProgress(row)
	if err != nil {
		return nil, err
	}
	if err := r.Sources.CheckTopicID(s.Topic, p.TopicID); err != nil {
		return nil, err
	}
	reset, offset, err := r.reset(readSource{s, p})
	if err != nil || !reset {
		return row, err
	}
	if err := r.acceptReset(readSource{s, p}, offset); err != nil {
		return nil, err
	}
	return state.AppendProgress(nil, state.Progress{TopicID: p.TopicID, Position: offset, Time: time.Now()}), nil
}

// markOwners adds the owner rows that are missing or name another ingress than the first.
func (f *startFinder) markOwners() error {
	for _, id := range f.partitions {
		for _, t := range f.Sources.Topics {
			readers := f.Sources.ReadersOf(t.Name)
			if f.Sources.FilledByProgram(t.Name) || len(readers) == 0 {
				continue
			}
			if err := f.markOwner(id, t.Name, readers[0].ID.String()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f *startFinder) markOwner(id int32, topic, first string) error {
	for _, q := range f.Sources.PartitionsOf(topic, id) {
		owner, err := f.ownerOf(id, topic, q)
		if err != nil {
			return err
		}
		if owner != first {
			row := state.Progress{TopicID: f.Sources.TopicID(topic), Transaction: first, Time: time.Now()}
			f.findingsOf(id).rows = append(f.findingsOf(id).rows, state.Row{Key: OwnerKey(topic, q), Value: state.AppendProgress(nil, row)})
		}
	}
	return nil
}
