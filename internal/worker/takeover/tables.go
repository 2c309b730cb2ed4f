package takeover

import (
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A topic has one position for all its targets, so a function that joins a table later would lack the
// earlier rows. A row for each source of a table therefore lists the functions that it has been read
// for. None is ever taken off the list, because during a rolling restart the partition may come back
// to a worker with the old module.

// checkTables refuses a new function of a table that has been read.
func (f *startFinder) checkTables() error {
	for _, id := range f.partitions {
		for _, s := range f.sources[id] {
			topic, _ := f.Sources.Topic(s.Topic)
			if topic == nil || !topic.First {
				continue
			}
			if err := f.checkTable(s, f.Sources.IngressOf(s.Topic), topic); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f *startFinder) checkTable(s sources.Source, in *module.Ingress, topic *module.IngressTopic) error {
	key := state.TableKey(in.ID.String()+":"+topic.Topic, s.Partition)
	row, err := f.Store.Get(s.Owner, key)
	var listed state.Value
	if row != nil {
		listed, err = state.ParseValue(row)
	}
	if err != nil {
		return err
	}
	var added []string
	known := strings.Split(string(listed.Bytes), "\n")
	for _, fn := range topic.Targets {
		if !slices.Contains(known, fn.String()) {
			added = append(added, fn.String())
		}
	}
	if added == nil {
		return nil
	}
	// A table with another start has never promised its earlier rows.
	if row != nil && !f.AcceptOffsetReset && in.StartupOf(topic.Topic).Kind == module.StartEarliest {
		if err := f.admit(s, added); err != nil {
			return err
		}
	}
	found, list := f.findingsOf(s.Owner), state.Value{Bytes: []byte(strings.Join(append(known, added...), "\n"))}
	found.rows = append(found.rows, state.Row{Key: key, Value: state.AppendValue(nil, list)})
	return nil
}

// admit lets functions join a source if they miss none of its rows.
func (f *startFinder) admit(s sources.Source, added []string) error {
	progress, _, err := task.Progress(f.Store.Partition(s.Owner), s.Topic, s.Partition)
	if err != nil {
		return err
	}
	first, err := f.first(s)
	switch {
	case err != nil || progress.Position <= first:
		return err
	case f.Plan.AcceptLoss: // The broker is one for development, where no step may be needed.
		f.Log.Warn("a table has a new function, so all its functions get its rows again", "topic", s.Topic, "partition", s.Partition, "functions", added)
		f.startAt(s, first)
		return nil
	}
	advice := "stop the workers, reset the group's offsets of this topic to the earliest"
	if module.HasIngressID(s.Topic) { // The group has no offsets of it.
		advice = "give the function an ingress of its own. If it needs only new rows, stop the workers"
	}
	return wording.Errorf("%s would lack the rows of the table %s that were read before: %s, and start one with %s",
		strings.Join(added, " and "), s.Topic, advice, wording.AcceptOffsetReset)
}
