package statefile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/savepoint"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// ImportSavepoint lets an application that has not run yet go on where Flink StateFun stopped, with all states, messages and
// positions. States are written first. All else comes in one transaction at the end, with a mark: it must be there
// once, however often a run is repeated. Until then no worker starts. OldPositions accepts a savepoint that was taken by flink stop.
func ImportSavepoint(ctx context.Context, c Config, folder string, dryRun, oldPositions bool) (*Report, error) {
	s, err := savepoint.Open(folder)
	if err != nil {
		return nil, err
	}
	return c.importFrom(ctx, dryRun, func(i *importer, ctx context.Context) error {
		name := strings.ReplaceAll(filepath.Base(filepath.Clean(folder)), " ", "-")
		m := &move{importer: i, ctx: ctx, name: name, mark: marked + name}
		if !oldPositions {
			m.doubt = doubts[s.Taken]
		}
		return m.run(s)
	})
}

// move brings a savepoint into an application.
type move struct {
	*importer
	ctx       context.Context
	name      string // of the savepoint
	mark      string
	positions []position
	doubt     string // why the positions may be older than the states; empty: they are not
}

// marked begins the mark of a savepoint, which stands where a worker's rows have the id of a transaction.
const marked = "savepoint/"

// doubts are why positions may be older than states.
var doubts = map[savepoint.Taken]string{
	savepoint.Stopped: "the savepoint was taken by flink stop, which writes the read positions of the checkpoint before (FLINK-28758)",
	savepoint.Untold: "the savepoint does not show whether it was taken by flink stop --drain, " +
		"which writes the read positions of the checkpoint before in StateFun 3.2 (FLINK-28758)",
}

// position is one of an ingress.
type position struct {
	savepoint.Position
	name string // of the source, as module.Ingress.SourceName gives it
}

func (m *move) run(s *savepoint.Savepoint) error {
	if err := m.checkNew(); err != nil {
		return err
	}
	if err := m.checkAll(s); err != nil {
		return err
	}
	if err := m.beginJournal(); err != nil {
		return err
	}
	m.Meter.Phase("import states", 0)
	err := s.Visit(savepoint.Visitor{
		State:    m.state,
		Message:  func(*savepoint.Message) error { return nil },
		Delayed:  func(*savepoint.Delayed) error { return nil },
		Position: func(savepoint.Position) error { return nil },
	})
	if err != nil {
		return err
	}
	if err := m.commit(m.ctx); err != nil {
		return err
	}
	m.Meter.Say()
	m.Meter.Phase("import messages and positions", 0)
	defer m.Meter.Say()
	if err := m.begin(); err != nil {
		return err
	}
	err = s.Visit(savepoint.Visitor{
		State:   func(*savepoint.State) error { return nil },
		Message: m.message, Delayed: m.delayed,
		Position: func(savepoint.Position) error { return nil },
	})
	if err != nil {
		return err
	}
	if err := m.goOn(); err != nil {
		return err
	}
	if err := m.commit(m.ctx); err != nil {
		return err
	}
	if err := m.endJournal(); err != nil {
		return err
	}
	return m.begin() // which the importer ends
}

// checkAll looks whether everything fits before anything is written: an application must not start with a part of a savepoint.
func (m *move) checkAll(s *savepoint.Savepoint) error {
	problems := &Report{}
	err := s.Visit(savepoint.Visitor{
		State: func(s *savepoint.State) error {
			v, err := m.valueOf(s)
			if err == nil {
				if err := m.check(v); err != nil {
					problems.refuse(err)
				}
			}
			return err
		},
		Message: func(*savepoint.Message) error { return nil },
		Delayed: func(*savepoint.Delayed) error { return nil },
		Position: func(p savepoint.Position) error {
			m.positions = append(m.positions, position{Position: p})
			return nil
		},
	})
	if err != nil {
		return err
	}
	m.findIngresses(problems)
	if problems.Refused > 0 {
		return fmt.Errorf("%w: %d states or positions do not fit, and nothing was written: %s", ErrRefused, problems.Refused, strings.Join(problems.Problems, "; "))
	}
	return m.checkEnds()
}

// checkNew refuses an application that has run, or has a savepoint. An import that was cut short has left states only, and whatever else
// the changelog has came with the last transaction of an import, or from a worker. A barrier alone would be no proof: a rescale, and a
// restore of a backup, carry over all but that.
func (m *move) checkNew() error {
	g, err := topics.FindGenerations(m.ctx, m.Admin, m.report.Application)
	if err != nil {
		return err
	}
	if _, exists := g.Topics[m.report.Changelog]; !exists { // as before a dry run
		return nil
	}
	spans, err := m.Spans(m.ctx, m.report.Changelog, m.partitions, nil)
	if err != nil {
		return err
	}
	found, by := false, "" // other rows than states, and the first transaction that one of them names
	hasMaps := false
	err = m.Records(m.ctx, m.report.Changelog, spans, func(_ int32, records []*kgo.Record) (err error) {
		for _, r := range records {
			hasMaps = hasMaps || isHead(r)
			if len(r.Key) == 0 || r.Key[0] == state.KindValue || r.Key[0] == state.KindExpiry || changelog.IsFirst(r.Key) {
				continue
			}
			found = true
			if by == "" {
				by, err = transactionOf(r)
			}
			if err != nil {
				return err
			}
			if by != "" {
				return errEnough
			}
		}
		return nil
	})
	other, imported := strings.CutPrefix(by, marked)
	switch {
	case err != nil && !errors.Is(err, errEnough):
		return err
	case !found && hasMaps:
		return fmt.Errorf("%w: application %s has imported maps, which states of the savepoint could replace: "+
			"give another id with --application-id, and import the maps after the savepoint", ErrRefused, m.report.Application)
	case !found && g.Importing:
		return m.checkSame()
	case !found:
		return nil
	case !imported:
		return fmt.Errorf("%w: application %s has run here, and a savepoint is for one that has not: start it, and it resumes; "+
			"to begin anew from the savepoint, give another id with --application-id", ErrRefused, m.report.Application)
	case by != m.mark:
		return fmt.Errorf("%w: application %s has savepoint %s: start it, or give another id with --application-id", ErrRefused, m.report.Application, other)
	case g.Importing: // an earlier run has ended just before it would have let workers start
		if err := m.endJournal(); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: application %s has this savepoint already: start it, and it resumes; to begin anew from the savepoint, give another id with --application-id",
		ErrRefused, m.report.Application)
}

// errEnough ends the reading of a changelog.
var errEnough = errors.New("enough is read")

// transactionOf is the transaction that a barrier or a position names; other rows name none.
func transactionOf(r *kgo.Record) (id string, err error) {
	switch {
	case r.Value == nil:
	case r.Key[0] == state.KindBarrier:
		b, err := state.ParseBarrier(r.Value)
		return b.Transaction, err
	case r.Key[0] == state.KindProgress:
		p, err := state.ParseProgress(r.Value)
		return p.Transaction, err
	}
	return "", nil
}

func (m *move) state(s *savepoint.State) error {
	v, err := m.valueOf(s)
	if err != nil {
		return err
	}
	if s.Expires {
		m.report.Expiring++
	}
	return m.take(m.ctx, v, 0)
}

func (m *move) valueOf(s *savepoint.State) (*Value, error) {
	fn, name, err := m.functionOf(s.Name)
	return &Value{Address: protocol.Address{Type: fn, ID: s.ID}, State: name, Value: state.Value{Type: s.Type, Bytes: s.Bytes}}, err
}

// functionOf takes namespace.function.state apart. Where parts have dots, the endpoints of the module decide.
func (m *move) functionOf(full string) (fn protocol.TypeName, name string, err error) {
	parts := strings.Split(full, ".")
	type split struct {
		fn    protocol.TypeName
		state string
	}
	var exact, all []split
	for i := 1; i < len(parts)-1; i++ {
		for j := i + 1; j < len(parts); j++ {
			s := split{protocol.TypeName{Namespace: strings.Join(parts[:i], "."), Name: strings.Join(parts[i:j], ".")}, strings.Join(parts[j:], ".")}
			e, served := m.endpoints.Endpoint(s.fn)
			if served && !e.Functions.Whole() {
				exact = append(exact, s)
			}
			if served || len(parts) == 3 {
				all = append(all, s)
			}
		}
	}
	if len(exact) == 1 {
		all = exact
	}
	if len(all) != 1 {
		return fn, "", fmt.Errorf("%w: state %s may belong to %d functions of the module: give its function an endpoint of its own, like functions: NAMESPACE/NAME",
			ErrRefused, full, len(all))
	}
	return all[0].fn, all[0].state, nil
}

// message writes an input that waits.
func (m *move) message(message *savepoint.Message) (err error) {
	at := message.Target
	if message.Name != "" {
		if at.Type, _, err = m.functionOf(message.Name); err != nil {
			return err
		}
	}
	m.report.Inputs++
	m.putPending(m.ctx, protocol.Envelope{Target: at, Invocation: message.Invocation})
	return nil
}

func (m *move) delayed(d *savepoint.Delayed) error {
	m.report.Delayed++
	if m.report.DryRun {
		return nil
	}
	p, at := router.Partition(d.Sender.ID, m.partitions), d.At.UnixMilli()
	seq := uint64(m.next[p])
	envelope := protocol.AppendEnvelope(nil, protocol.Envelope{Target: d.Message.Target, Invocation: d.Message.Invocation})
	m.put(m.ctx, p, state.Row{Key: state.TimerKey(at, seq), Value: state.AppendTimer(nil, state.Timer{Sender: d.Sender.ID, Token: d.Token, Envelope: envelope})})
	if d.Token != "" {
		m.put(m.ctx, p, state.Row{Key: state.TokenKey(d.Sender.ID, d.Token), Value: state.AppendToken(nil, state.Token{FireAtMs: at, Seq: seq})})
	}
	return nil
}

// goOn writes the positions, as rows of the partition that reads each source and for the group, and the mark.
func (m *move) goOn() error {
	m.report.Positions = map[string][]int64{}
	now := time.Now()
	var offsets []transaction.Offset
	for _, p := range m.positions {
		all := m.report.Positions[p.name]
		if missing := int(p.Partition) + 1 - len(all); missing > 0 {
			all = append(all, make([]int64, missing)...)
		}
		all[p.Partition] = p.Offset
		m.report.Positions[p.name] = all
		if m.report.DryRun {
			continue
		}
		progress := state.Progress{TopicID: m.topicIDs[p.Topic], Position: p.Offset, Transaction: m.mark, Time: now}
		m.put(m.ctx, p.Partition%m.partitions, state.Row{Key: state.ProgressKey(p.name, p.Partition), Value: state.AppendProgress(nil, progress)})
		if module.HasIngressID(p.name) { // the group's offset is that of the first ingress of a topic
			continue
		}
		offsets = append(offsets, transaction.Offset{Topic: p.Topic, TopicID: m.topicIDs[p.Topic], Partition: p.Partition, Offset: p.Offset})
	}
	if m.report.DryRun {
		return nil
	}
	for p := range m.partitions {
		m.put(m.ctx, p, state.Row{Key: state.BarrierKey(), Value: state.AppendBarrier(nil, state.Barrier{Owner: "import", Transaction: m.mark, Time: now})})
	}
	for name := range m.report.Positions {
		id := m.topicIDs[name[strings.LastIndexByte(name, ':')+1:]]
		for p := range m.partitions {
			m.put(m.ctx, p, state.Row{Key: state.IngressKey(name), Value: state.AppendIngress(nil, state.Ingress{TopicID: id, Since: now})})
		}
	}
	if err := m.Writer.Acknowledged(m.ctx); err != nil {
		return err
	}
	if len(offsets) == 0 {
		return nil
	}
	return m.CommitOffsets(m.ctx, m.mark, offsets)
}

// checkEnds refuses positions that no topic has, and those that may be old, unless the topics end there: then nothing has come since.
func (m *move) checkEnds() error {
	for _, p := range m.positions {
		ends, err := m.Adm.ListEndOffsets(m.ctx, p.Topic)
		if err = cmp.Or(err, ends.Error()); err != nil {
			return fmt.Errorf("list the offsets of %s: %w", p.Topic, err)
		}
		end, is := ends.Lookup(p.Topic, p.Partition)
		if !is || end.Offset < p.Offset {
			return fmt.Errorf("%w: Flink has read topic %s partition %d up to offset %d, and here it has fewer records: is it the same cluster, and the same topic?",
				ErrRefused, p.Topic, p.Partition, p.Offset)
		}
		if m.doubt != "" && end.Offset > p.Offset {
			return fmt.Errorf("%w: %s. Topic %s partition %d has records after position %d, so records may be processed twice: "+
				"give --accept-old-positions if they came after the job had ended, or if it was cancelled, or see docs/start/flink.md#move-an-application",
				ErrRefused, m.doubt, p.Topic, p.Partition, p.Offset)
		}
	}
	return nil
}

// findIngresses finds out which ingress each position belongs to. Several of them may read one topic, each at its own position.
func (m *move) findIngresses(problems *Report) {
	sources := map[string]map[savepoint.Source]bool{} // of each topic
	for _, p := range m.positions {
		if sources[p.Topic] == nil {
			sources[p.Topic] = map[savepoint.Source]bool{}
		}
		sources[p.Topic][p.Source] = true
	}
	for i := range m.positions {
		p := &m.positions[i]
		in, err := m.ingressOf(p.Topic, p.Source, len(sources[p.Topic]) == 1)
		if err != nil {
			problems.refuse(fmt.Errorf("position %d of topic %s partition %d: %w", p.Offset, p.Topic, p.Partition, err))
			continue
		}
		p.name = in.SourceName(p.Topic)
	}
}

// ingressOf is the ingress that goes on at a position. If there is one only, on both sides, it may have another id than in Flink.
func (m *move) ingressOf(topic string, source savepoint.Source, alone bool) (*module.Ingress, error) {
	var readers []*module.Ingress
	for i := range m.config.Module.Ingresses {
		in := &m.config.Module.Ingresses[i]
		if in.OtherCluster == nil && slices.ContainsFunc(in.Topics, func(t module.IngressTopic) bool { return t.Topic == topic }) {
			readers = append(readers, in)
		}
	}
	if len(readers) == 0 {
		return nil, errors.New("no ingress of the module reads this topic on the application's cluster")
	}
	i := slices.IndexFunc(readers, func(in *module.Ingress) bool { return source.Of(in.ID) })
	switch {
	case i >= 0:
		return readers[i], nil
	case alone && len(readers) == 1:
		return readers[0], nil
	}
	return nil, errors.New("several ingresses read this topic, and none in the module has the id of the one whose position it is: " +
		"give them the ids that they had in Flink, and the same cluster")
}
