package statefile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/registry"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// Topic is one whose last value of each key becomes a state of a function.
type Topic struct {
	Name     string
	Function protocol.TypeName
	State    string
	Type     string // of the state
	Format   module.Format

	registry string         // id of the one that Format uses
	schemas  schemas.Source // nil: it uses none
}

// ImportTopic is Import with the committed records of a topic, up to those that it has now: the newest value of a key counts, and a record without a
// value deletes it. In a partition the newest record is the last one. A topic that was given more partitions has some keys in two of them;
// then the newest is the one with the latest timestamp.
func ImportTopic(ctx context.Context, c Config, t Topic, dryRun bool) (*Report, error) {
	if t.Format.UsesRegistry() {
		r, err := t.findRegistry(c.Module)
		if err != nil {
			return nil, err
		}
		client, err := registry.Open(r, registry.Options{Dial: c.DialRegistry})
		if err != nil {
			return nil, err
		}
		defer client.Close()
		t.registry, t.schemas = r.ID, client.Waiting(ctx, schemaPatience)
	}
	return c.importFrom(ctx, dryRun, func(i *importer, ctx context.Context) error { return i.copyTopic(ctx, t) })
}

// schemaPatience is longer than one attempt to get a schema takes, also with several URLs and references.
const schemaPatience = time.Minute

// findRegistry gives the module's only registry, or that of the ingress which reads the topic.
func (t *Topic) findRegistry(m *module.Module) (*module.Registry, error) {
	switch len(m.Registries) {
	case 0:
		return nil, fmt.Errorf("%w: the module has no schema registry, which the format registry needs: add a document of kind statefun-kafka.v1/registry", ErrRefused)
	case 1:
		return &m.Registries[0], nil
	}
	for _, in := range m.Ingresses {
		for _, it := range in.Topics {
			if it.Topic == t.Name && it.Registry != "" && in.OtherCluster == nil {
				return m.Registry(it.Registry), nil
			}
		}
	}
	return nil, fmt.Errorf("%w: the module has several schema registries, and no ingress says which one topic %s uses: give a module with only that one",
		ErrRefused, t.Name)
}

func (i *importer) copyTopic(ctx context.Context, t Topic) error {
	g, err := topics.FindGenerations(ctx, i.Admin, i.report.Application)
	if err != nil {
		return err
	}
	found, is := g.Topics[t.Name]
	if !is {
		return fmt.Errorf("%w: there is no topic %s on the application's cluster", ErrRefused, t.Name)
	}
	if err := i.inspectChangelog(ctx); err != nil {
		return err
	}
	ends, err := i.Adm.ListEndOffsets(ctx, t.Name) // BEFORE the committed ones, which go on
	if err = cmp.Or(err, ends.Error()); err != nil {
		return fmt.Errorf("list the end offsets of %s: %w", t.Name, err)
	}
	spans, err := i.Spans(ctx, t.Name, found.Partitions, nil)
	if err != nil {
		return err
	}
	store, err := i.OpenStore("topic")
	if err != nil {
		return err
	}
	total := int64(0)
	for p, s := range spans {
		total += max(s.Last-s.From+1, 0)
		if end, is := ends.Lookup(t.Name, p); is {
			i.report.Hidden += max(end.Offset-1-s.Last, 0)
		}
	}
	i.Meter.Phase("read "+t.Name, total)
	// Records are read as those of an ingress are, so that ids and values become what the function would get.
	l := &latest{importer: i, topic: t, store: store, whole: t.decoder(t.Format), keys: t.decoder(module.Format{Key: t.Format.Key})}
	if err := i.Records(ctx, t.Name, spans, l.records); err != nil {
		return err
	}
	i.Meter.Say()
	i.Meter.Phase("import states", 0)
	defer i.Meter.Say()
	if err := store.Scan(0, nil, nil, 0, func(key, row []byte) error { return l.compare(ctx, key, row) }); err != nil {
		return err
	}
	return l.write(ctx)
}

func (t *Topic) decoder(f module.Format) *ingress.Decoder {
	topic := &module.IngressTopic{Topic: t.Name, ValueType: t.Type, Targets: []protocol.TypeName{t.Function}, Format: f, Registry: t.registry}
	d := ingress.NewDecoder(&module.Ingress{ID: t.Function}, topic, func(protocol.TypeName) bool { return true }, 0)
	d.UseSchemas(t.schemas)
	return d
}

// latest has the last value that each key has in each partition of a topic on the local disk. So only these are written, and counted.
//
// A key of the store is that of the state and 4 bytes for the partition. A value has 8 bytes for the timestamp in milliseconds, and the
// state behind them: nothing for a record that was refused, and a state without a type for one that deletes it.
type latest struct {
	*importer
	topic       Topic
	store       *state.Store
	whole, keys *ingress.Decoder

	key, newest []byte // of the state that is compared, while the store is read
}

const (
	partitionBytes = 4
	timestampBytes = 8
)

// latestRows and latestBytes end a batch for the store.
const (
	latestRows  = 10_000
	latestBytes = 4 << 20
)

// records takes records in their order.
func (l *latest) records(p int32, records []*kgo.Record) error {
	var rows []state.Row
	size := 0
	for n, r := range records {
		row, err := l.row(r)
		if errors.Is(err, schemas.ErrPending) { // nothing is wrong with the record
			return fmt.Errorf("nothing was imported: %w", err)
		}
		if err != nil {
			l.report.refuse(err)
		}
		if row.Key != nil {
			row.Key = binary.BigEndian.AppendUint32(row.Key, uint32(p))
			row.Value = append(binary.BigEndian.AppendUint64(nil, uint64(r.Timestamp.UnixMilli())), row.Value...)
			rows, size = append(rows, row), size+len(row.Key)+len(row.Value)
		}
		if len(rows) == 0 || len(rows) < latestRows && size < latestBytes && n < len(records)-1 {
			continue
		}
		if err := l.store.Apply([]state.Change{{Rows: rows, Position: state.Position{}}}); err != nil {
			return err
		}
		rows, size = rows[:0], 0
	}
	return nil
}

// row is the state that a record has. With an error its key is there if the record has a good one: then no older record may count.
func (l *latest) row(r *kgo.Record) (row state.Row, err error) {
	deletes := r.Value == nil && r.Key != nil
	if !deletes {
		row, err = l.value(r)
		if err == nil || errors.Is(err, schemas.ErrPending) {
			return row, err
		}
	}
	empty := *r
	empty.Value = []byte{}
	envelopes, problem := l.keys.Decode(&empty)
	switch {
	case problem != nil && deletes, errors.Is(problem, schemas.ErrPending):
		return row, problem
	case problem != nil:
		return state.Row{}, err
	}
	row = state.Row{Key: state.ValueKey(envelopes[0].Target, l.topic.State)}
	if deletes {
		row.Value = state.AppendValue(nil, state.Value{})
	}
	return row, err
}

func (l *latest) value(r *kgo.Record) (row state.Row, err error) {
	envelopes, err := l.whole.Decode(r)
	if err != nil {
		return row, err
	}
	_, argument, err := protocol.ParseInvocation(envelopes[0].Invocation)
	if err != nil {
		return row, err
	}
	_, _, value, err := protocol.ParseTypedValue(argument)
	row.Key, row.Value = state.ValueKey(envelopes[0].Target, l.topic.State), state.AppendValue(nil, state.Value{Type: l.topic.Type, Bytes: value})
	return row, err
}

// compare takes a row of the store. Those of one state follow each other in the order of their partitions. If two have the same time, the
// later partition counts: that is where a key goes when a topic gets twice as many.
func (l *latest) compare(ctx context.Context, key, row []byte) error {
	key = key[:len(key)-partitionBytes]
	if !bytes.Equal(key, l.key) {
		if err := l.write(ctx); err != nil {
			return err
		}
	} else if timestamp(row) < timestamp(l.newest) {
		return nil
	}
	l.key, l.newest = append(l.key[:0], key...), append(l.newest[:0], row...)
	return nil
}

func timestamp(row []byte) int64 { return int64(binary.BigEndian.Uint64(row)) }

// write imports the newest value of the state that was compared last.
func (l *latest) write(ctx context.Context) error {
	if len(l.newest) <= timestampBytes { // there was none, or it was refused
		return nil
	}
	at, name, err := state.ParseValueKey(l.key)
	if err != nil {
		return err
	}
	value, err := state.ParseValue(l.newest[timestampBytes:])
	if err != nil {
		return err
	}
	v := &Value{Address: at, State: name, Value: value}
	if value.Type != "" {
		return l.take(ctx, v, 0)
	}
	return l.deleteState(ctx, v)
}

// deleteState takes a record without a value. The topic has plain states, so it must not delete a map.
func (l *latest) deleteState(ctx context.Context, v *Value) error {
	stored, err := l.stored(ctx, v)
	if err != nil {
		return err
	}
	if misfit := v.checkOver(stored); misfit != nil {
		l.refuse(0, misfit)
		return l.endIfFull(ctx)
	}
	l.report.Deleted++
	if !l.report.DryRun {
		p := router.Partition(v.Address.ID, l.partitions)
		l.put(ctx, p, state.Row{Key: state.ValueKey(v.Address, v.State)})
		l.put(ctx, p, state.Row{Key: state.ExpiryKey(v.Address, v.State)})
	}
	return l.endIfFull(ctx)
}
