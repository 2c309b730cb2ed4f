package statefile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/router"
)

const (
	// mostRecentHeads is how many states heads keeps in memory.
	mostRecentHeads = 10_000

	// openPatience is how long an import waits for Kafka to abort the transaction of a killed worker.
	openPatience = 2 * time.Minute
	openRetry    = 250 * time.Millisecond
)

// heads knows which states a stopped application has, including those that the import has written.
// An entry must get the generation of its map's head, because a new head would clear the map.
// So would a plain value in place of the head.
type heads struct {
	store      *state.Store // a copy of the changelog
	partitions int32
	recent     map[valueName]state.Value // newer than the store
}

// get returns the head of a map, or else at least the type of a state. The type is empty if there is no such state.
func (h *heads) get(a protocol.Address, name string) (state.Value, error) {
	if v, is := h.recent[valueName{address: a, state: name}]; is {
		return v, nil
	}
	row, err := h.store.Get(router.Partition(a.ID, h.partitions), state.ValueKey(a, name))
	if err != nil || row == nil {
		return state.Value{}, err
	}
	v, err := state.ParseValue(row)
	if err != nil { // A plain value may still replace the state, but no entry fits it.
		v = state.Value{Type: "(unreadable)"}
	}
	h.set(a, name, v)
	return v, nil
}

func (h *heads) set(a protocol.Address, name string, v state.Value) {
	if !mapstate.IsType(v.Type) {
		v.Bytes = nil
	}
	h.recent[valueName{address: a, state: name}] = v
}

// spill moves the recent states to the store, if they are many.
func (h *heads) spill() error {
	if len(h.recent) < mostRecentHeads {
		return nil
	}
	changes, positions := make([]state.Change, h.partitions), h.store.Positions()
	for p := range h.partitions {
		changes[p] = state.Change{Partition: p, Position: positions[p]}
	}
	for name, v := range h.recent {
		c := &changes[router.Partition(name.address.ID, h.partitions)]
		c.Rows = append(c.Rows, state.Row{Key: state.ValueKey(name.address, name.state), Value: state.AppendValue(nil, v)})
	}
	clear(h.recent)
	return h.store.Apply(changes)
}

// findMaps loads the heads if the changelog has any. So an application without maps needs no room
// for a copy, and does not wait for open transactions.
func (i *importer) findMaps(ctx context.Context) error {
	found, err := i.MayHave(ctx, i.report.Changelog, i.partitions, "look for maps in "+i.report.Changelog, isHead)
	if i.report.DryRun && errors.Is(err, kerr.TopicAuthorizationFailed) { // A dry run of plain states has never needed that right.
		i.report.MapsUnchecked = true
		return nil
	}
	if err != nil {
		return fmt.Errorf("look for the maps that the application has: %w", err)
	}
	if !found {
		return nil
	}
	return i.loadHeads(ctx)
}

// isHead reports whether a record of the changelog writes the head of a map.
func isHead(r *kgo.Record) bool {
	if len(r.Key) == 0 || r.Key[0] != state.KindValue || r.Value == nil {
		return false
	}
	v, err := state.ParseValue(r.Value)
	return err == nil && mapstate.IsType(v.Type)
}

// stored returns what heads knows of the state to which a value belongs. While there are no maps, a
// plain value may replace any state, so the result is empty.
func (i *importer) stored(ctx context.Context, v *Value) (state.Value, error) {
	if i.heads == nil {
		if v.Key == nil {
			return state.Value{}, nil
		}
		if err := i.loadHeads(ctx); err != nil {
			return state.Value{}, err
		}
	}
	return i.heads.get(v.Address, v.State)
}

// checkOver says why a value must not be written to a state, by the rules that workers have.
func (v *Value) checkOver(stored state.Value) error {
	check := mapstate.CheckEntryWrite
	if v.Key == nil {
		check = mapstate.CheckPlainWrite
	}
	err := check(stored.Type, v.Type)
	switch {
	case err == nil:
		return nil
	case v.strayKey:
		return fmt.Errorf("state %s of %.100s is a map: give keyType and entryType in place of type", v.State, v.Address)
	}
	return fmt.Errorf("state %s of %.100s: %w", v.State, v.Address, err)
}

// writeEntry adds an entry to its map. The head of a new map is written in the transaction of its first entry.
func (i *importer) writeEntry(ctx context.Context, v *Value, head state.Value) {
	if head.Type == "" {
		head = state.NewMap(v.Address, v.State).Head(v.Type)
		i.putState(ctx, &Value{Address: v.Address, State: v.State, Value: head})
	}
	i.count(v)
	if !i.report.DryRun {
		m, _ := state.MapOf(v.Address, v.State, head)
		i.put(ctx, router.Partition(v.Address.ID, i.partitions), v.entryRow(m))
	}
}

// loadHeads copies the changelog to the disk.
func (i *importer) loadHeads(ctx context.Context) error {
	if err := i.commit(ctx); err != nil { // the transaction would time out, and its states must be read too
		return err
	}
	progress := i.Meter.Now
	store, err := i.copyChangelog(ctx)
	if err != nil {
		return i.cutShort(fmt.Errorf("look for the maps that the application has: %w", err))
	}
	i.heads = &heads{store: store, partitions: i.partitions, recent: map[valueName]state.Value{}}
	i.Meter.Phase(progress.Phase, progress.Total)
	i.Meter.Add(progress.Done)
	return i.begin()
}

func (i *importer) copyChangelog(ctx context.Context) (*state.Store, error) {
	if i.report.DryRun && !i.exists {
		return i.OpenStore("changelog")
	}
	e := &exporter{Application: i.Application, report: newReport(i.report.Application, "import")}
	partitions, err := e.open(ctx)
	if err == nil && !i.report.DryRun { // workers may run during a dry run
		err = i.awaitTransactions(ctx)
	}
	if err != nil {
		return nil, err
	}
	return e.store, e.loadWhole(ctx, partitions)
}

// awaitTransactions waits until the whole changelog can be read. An open transaction may still
// commit a head, and hides the heads that were committed behind it.
func (i *importer) awaitTransactions(ctx context.Context) error {
	topic := i.report.Changelog
	ends, err := i.Adm.ListEndOffsets(ctx, topic)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return fmt.Errorf("list the end offsets of %s: %w", topic, err)
	}
	i.Meter.Phase("wait for open transactions in "+topic, 0)
	for began := time.Now(); ; i.Meter.Add(0) {
		spans, err := i.Spans(ctx, topic, i.partitions, nil)
		open := false
		for p, s := range spans {
			open = open || s.Last+1 < ends[topic][p].Offset
		}
		switch {
		case err != nil || !open:
			return err
		case time.Since(began) > openPatience:
			return fmt.Errorf("a transaction in topic %s is still open after %s: start a worker, which ends it, and then import the file again", topic, openPatience)
		case !backoff.Sleep(ctx, openRetry):
			return context.Cause(ctx)
		}
	}
}
