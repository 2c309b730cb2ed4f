package takeover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// startFinder finds where sources of partitions begin to be read, for a take-over and for sources that a running
// partition has got. What it finds is committed before the first record is read, so that a start is the same after a
// crash.
type startFinder struct {
	*Env
	ctx        context.Context
	separate   *sources.Separate // whose sources they are; nil: those of the application's cluster that are not read apart
	stalled    func(error)       // told why sources of another cluster cannot begin
	partitions []int32
	sources    map[int32][]sources.Source               // of each partition
	topics     []string                                 // of ingresses, by the names of their sources
	offsets    map[module.TopicPartition]cluster.Offset // of the group, before anything of this owner was committed
	held       held                                     // whether somebody will free offsets that are held
	outdated   bool                                     // offsets may be older than what the group was given last
	claimed    map[module.TopicPartition]bool           // the group's offset is the position of an ingress
	bounds     map[string]cluster.Bounds                // of topics, asked for once
	groups     map[*module.Ingress]map[module.TopicPartition]int64
	refusals   refusals
	logStarts  map[int32]logStart  // of the partitions that were restored
	findings   map[int32]*findings // what is to be committed; of a partition without anything: none
}

// findings are what is to be committed of one partition.
type findings struct {
	topics  []string // of ingresses, read from now on
	starts  []start
	rows    []state.Row // that say whose positions there are
	offsets []Offset    // that go with rows

	first, last []state.Row // go before and behind the ingress rows; see markBeginnings
}

// start is a source with the offset from which it is read.
type start struct {
	sources.Source
	offset int64
}

// find looks for sources without a progress row, and for those that an operator has reset.
func (f *startFinder) find() error {
	if f.separate == nil {
		if err := errors.Join(f.checkGeneration(), f.markOwners()); err != nil {
			return err
		}
	}
	missing, err := f.missing()
	if err != nil {
		return err
	}
	if err := f.verify(); err != nil {
		return err
	}
	if err := f.resolve(missing); err != nil {
		return err
	}
	if err := f.checkTables(); err != nil {
		return err
	}
	return f.markBeginnings()
}

// missing are the sources without a progress row.
func (f *startFinder) missing() (missing []sources.Source, err error) {
	for _, id := range f.partitions {
		for _, s := range f.sources[id] {
			_, known, err := task.Progress(f.Store.Partition(id), s.Topic, s.Partition)
			if err != nil {
				return nil, err
			}
			if known {
				f.claim(s)
			} else {
				missing = append(missing, s)
			}
		}
	}
	return missing, nil
}

// claim notes that the group's offset of a source is the position of an ingress, and none that another one starts at.
func (f *startFinder) claim(s sources.Source) {
	if f.claimed == nil {
		f.claimed = map[module.TopicPartition]bool{}
	}
	f.claimed[module.TopicPartition{Topic: s.Topic, Partition: s.Partition}] = true
}

// resolve finds the start of sources that were never read. In a topic that is new to the application, that is the startup position of the
// ingress. In a topic that is being read already, it is the first record, because such a partition was added later, and a startup position
// such as "latest" is meant for an application that begins.
//
// Ingress rows tell the two apart. Each partition of the application has one for each ingress topic, even if it reads nothing of it. The
// take-over that first meets a topic writes the row in one transaction with the progress rows of all its partitions that exist. Progress
// rows alone would not do: an owner sees only its own, and has none if the topic has few partitions. Nor would the group's offsets, which
// expire, and which are also missing while the owner of an old partition has not begun yet.
//
// What remains: if a topic grows in the seconds between the first take-overs of two partitions of a new application, the later one takes the
// new partition for an old one, and uses the startup position. The same holds for an ingress that a rolling restart adds to the module.
func (f *startFinder) resolve(missing []sources.Source) error {
	read := map[int32]map[string]bool{}
	for _, id := range f.partitions {
		topics, err := f.readTopics(id)
		if err != nil {
			return err
		}
		read[id] = topics
	}
	// The groups are asked BEFORE the ends of the logs. A group that still reads could otherwise be beyond an end, and count as out of range.
	committed := map[sources.Source]int64{}
	err := f.retry("start positions", func() (done bool, err error) {
		for _, s := range missing {
			if err == nil && !read[s.Owner][s.Topic] {
				committed[s], err = f.committed(f.ctx, s)
			}
		}
		return err == nil, err
	})
	if err != nil {
		return err
	}
	var topics []string
	logs := f.newLogsOf(missing)
	for _, s := range missing {
		offset, err := f.offset(logs[s.Topic], s, committed[s], read[s.Owner][s.Topic])
		if err != nil {
			return err
		}
		f.startAt(s, offset)
		f.Log.Debug("source starts", "topic", s.Topic, "partition", s.Partition, "offset", offset)
		if !slices.Contains(topics, s.Topic) {
			topics = append(topics, s.Topic)
		}
	}
	if len(missing) > 0 {
		f.Log.Info("topics or partitions are read for the first time", "topics", topics, "topic_partitions", len(missing))
	}
	return nil
}

// readTopics are the ingress topics of which a partition has a row that says they have been read; those without one
// get theirs with what begins now.
func (f *startFinder) readTopics(id int32) (map[string]bool, error) {
	read := map[string]bool{}
	for _, name := range f.topics {
		row, err := f.Store.Get(id, state.IngressKey(name))
		if err != nil {
			return nil, err
		}
		if row == nil {
			f.findingsOf(id).topics = append(f.findingsOf(id).topics, name)
			continue
		}
		i, err := state.ParseIngress(row)
		if err != nil {
			return nil, err
		}
		if err := f.Sources.CheckTopicID(name, i.TopicID); err != nil {
			return nil, err
		}
		read[name] = true
	}
	return read, nil
}

// offset is where a source without a progress row begins.
func (f *startFinder) offset(l *newLogs, s sources.Source, committed int64, grown bool) (offset int64, err error) {
	if grown {
		return f.first(s)
	}
	err = f.retry("start positions", func() (done bool, err error) {
		offset, err = f.startOffset(f.ctx, l, s, committed)
		return err == nil, err
	})
	return offset, err
}

// committed is the offset of a consumer group at which a source starts, -1: none. A group is asked only where the start
// depends on it, since the worker may have no right to read it.
//
// The group that the ingress names comes first. It is the one that StateFun used, so an application that moves here goes on
// where that one stopped, whatever its id is. Then comes the application's own, for which somebody may have set offsets.
func (f *startFinder) committed(ctx context.Context, s sources.Source) (int64, error) {
	if s.Topic == f.mailbox() || f.Sources.FilledByProgram(s.Topic) {
		return -1, nil
	}
	in := f.Sources.IngressOf(s.Topic)
	l, topic := f.Sources.ClusterOf(s.Topic)
	tp := module.TopicPartition{Topic: topic, Partition: s.Partition}
	startup := in.StartupOf(topic)
	_, given := startup.Offsets[tp]
	if kind := startup.Kind; kind != module.StartGroupOffsets && (kind != module.StartSpecificOffsets || given) {
		return -1, nil
	}
	if own := in.OtherCluster == nil && in.ConsumerGroupID == f.Group.Name; !own && in.ConsumerGroupID != "" {
		group, err := f.group(ctx, l, in)
		if err != nil {
			return -1, err
		}
		if offset, is := group[tp]; is {
			return offset, nil
		}
		if f.claimed[tp] {
			return -1, nil
		}
	}
	if o, is := f.offsets[tp]; is && in.OtherCluster == nil {
		return o.At, nil
	}
	return -1, nil
}

// group are the offsets of the group that an ingress names, asked for once.
func (f *startFinder) group(ctx context.Context, l *cluster.Client, in *module.Ingress) (map[module.TopicPartition]int64, error) {
	if known, is := f.groups[in]; is {
		return known, nil
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.Timeout)
	defer cancel()
	group, err := groupOffsets(ctx, l, in)
	if err != nil {
		if in.OtherCluster == nil && errors.Is(err, kerr.GroupAuthorizationFailed) {
			err = fmt.Errorf("%w: %w", errFinal, err)
		}
		return nil, err
	}
	if f.groups == nil {
		f.groups = map[*module.Ingress]map[module.TopicPartition]int64{}
	}
	f.groups[in] = group
	return group, nil
}

// first is the first offset of a source. The bounds of a topic are asked for once: they serve a take-over of many
// partitions, and an offset that is deleted meanwhile shows when it is fetched.
func (f *startFinder) first(s sources.Source) (first int64, err error) {
	err = f.retry("the bounds of a source", func() (done bool, err error) {
		known, is := f.bounds[s.Topic]
		if !is {
			l, topic := f.Sources.ClusterOf(s.Topic)
			if known, err = l.Bounds(f.ctx, topic); err != nil {
				return false, err
			}
		}
		if first, _, err = known.Of(s.Partition); err != nil {
			delete(f.bounds, s.Topic) // asked again: while a leader moves, one partition's answer is an error that passes
			return false, err
		}
		if f.bounds == nil {
			f.bounds = map[string]cluster.Bounds{}
		}
		f.bounds[s.Topic] = known
		return true, nil
	})
	return first, err
}

// askBounds asks for the bounds of all topics that the partitions read. What fails is asked again when it is needed. The earlier owners
// must be fenced: an end that is older than their last commit would look like a log that was cut off.
func (f *startFinder) askBounds() error {
	var names []string
	for _, id := range f.partitions {
		for _, s := range f.sources[id] {
			if !slices.Contains(names, s.Topic) {
				names = append(names, s.Topic)
			}
		}
	}
	answers, questions := make([]cluster.Bounds, len(names)), make([]func() error, len(names))
	for i, name := range names {
		questions[i] = func() error {
			l, topic := f.Sources.ClusterOf(name)
			if known, err := l.Bounds(f.ctx, topic); err == nil {
				answers[i] = known
			}
			return nil
		}
	}
	err := f.together(questions...)
	f.bounds = map[string]cluster.Bounds{}
	for i, name := range names {
		if answers[i].Topic != "" {
			f.bounds[name] = answers[i]
		}
	}
	return err
}

// startAt adds the progress row of a source that is read from offset on.
func (f *startFinder) startAt(s sources.Source, offset int64) {
	f.findingsOf(s.Owner).starts = append(f.findingsOf(s.Owner).starts, start{s, offset})
}

func (f *startFinder) findingsOf(id int32) *findings {
	if f.findings == nil {
		f.findings = map[int32]*findings{}
	}
	if f.findings[id] == nil {
		f.findings[id] = &findings{}
	}
	return f.findings[id]
}

// rows are what begins in a partition, as rows of its changelog.
func (f *startFinder) rows(id int32) (rows []state.Row) {
	if f.findings[id] == nil {
		return nil
	}
	rows = f.ingressRows(id)
	for _, s := range f.findings[id].starts {
		progress := state.Progress{TopicID: f.Sources.TopicID(s.Topic), Position: s.offset, Time: time.Now()}
		rows = append(rows, state.Row{Key: state.ProgressKey(s.Topic, s.Partition), Value: state.AppendProgress(nil, progress)})
	}
	return rows
}

// ingressRows say of topics that a partition reads them from now on, and whose positions there are.
func (f *startFinder) ingressRows(id int32) (rows []state.Row) {
	if f.findings[id] == nil {
		return nil
	}
	rows = slices.Concat(f.findings[id].first, f.findings[id].rows)
	for _, topic := range f.findings[id].topics {
		ingress := state.Ingress{TopicID: f.Sources.TopicID(topic), Since: time.Now()}
		rows = append(rows, state.Row{Key: state.IngressKey(topic), Value: state.AppendIngress(nil, ingress)})
	}
	return append(rows, f.findings[id].last...)
}

// startOffsets go with the rows: the group may have offsets of another life, which would look like a reset.
func (f *startFinder) startOffsets(id int32) (offsets []Offset) {
	if f.findings[id] == nil {
		return nil
	}
	offsets = append(offsets, f.findings[id].offsets...)
	for _, s := range f.findings[id].starts {
		if s.Topic != f.mailbox() && !module.HasIngressID(s.Topic) {
			offsets = append(offsets, Offset{s.Topic, s.Partition, s.offset})
		}
	}
	return offsets
}
