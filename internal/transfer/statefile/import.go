package statefile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/router"
)

const (
	// recordOverhead is what a record and its batch add to a row at most.
	recordOverhead = 128
	// lineFactor is how many times as long a state can be in a line: its bytes in base64, and as text in which each byte is escaped.
	lineFactor = 8
)

// Import writes the values of a file into the changelog of a stopped application, whose topics it creates if there are none. A
// value that exists is replaced, and a map keeps its other entries. Workers find the values when they start.
// If a run is cut short, the same run again ends it.
//
// See ImportRunning for an application that runs.
func Import(ctx context.Context, c Config, from io.Reader, dryRun bool) (*Report, error) {
	return c.importFrom(ctx, dryRun, func(i *importer, ctx context.Context) error {
		if err := i.inspectChangelog(ctx); err != nil {
			return err
		}
		i.measure(from)
		defer i.Meter.Say()
		return i.readFile(ctx, from, i)
	})
}

// importFrom imports what fill gives to the importer.
func (c Config) importFrom(ctx context.Context, dryRun bool, fill func(*importer, context.Context) error) (*Report, error) {
	a, err := c.open("import")
	if err != nil {
		return nil, err
	}
	defer a.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	i := newImporter(a, &c, dryRun)
	err = i.run(ctx, cancel, fill)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = errors.Join(err, cause)
	}
	return i.report.ended(err)
}

func newImporter(a *offline.Application, c *Config, dryRun bool) *importer {
	i := &importer{Application: a, config: *c, report: newReport(c.Module.Application.ID, "import"), unserved: map[string]bool{}, endpoints: router.New(c.Module)}
	i.report.DryRun = dryRun
	return i
}

type importer struct {
	*offline.Application
	config     Config
	report     *Report
	endpoints  *router.Router
	unserved   map[string]bool
	partitions int32
	topicIDs   map[string][16]byte
	sizes      *recordsize.Limits
	largest    int    // bytes of a row before compression
	replaces   bool   // there may be older values
	anew       bool   // the application has run on topics that are deleted
	exists     bool   // the application has a changelog
	heads      *heads // nil while neither the changelog nor the import has a map

	next map[int32]int64 // offsets that the next row of a partition has at least

	rows, bytes int // in the running transaction
}

func (i *importer) run(ctx context.Context, cancel context.CancelCauseFunc, fill func(*importer, context.Context) error) error {
	plan, err := i.plan(ctx)
	if err != nil {
		return err
	}
	if !i.report.DryRun {
		if plan, err = i.prepare(ctx, cancel, plan); err != nil {
			return err
		}
	}
	i.follow(ctx, plan)
	if !i.report.DryRun {
		if err := i.openChangelog(ctx, plan); err != nil {
			return err
		}
	}
	if err := i.begin(); err != nil {
		return err
	}
	if err := fill(i, ctx); err != nil {
		return err
	}
	if err := i.commit(ctx); err != nil {
		return err
	}
	i.report.Unserved = slices.Sorted(maps.Keys(i.unserved))
	return nil
}

// follow learns from the topics what fits them.
func (i *importer) follow(ctx context.Context, plan *topics.Plan) {
	i.partitions, i.report.Changelog, i.topicIDs = plan.Partitions, plan.ChangelogName(), plan.IDs()
	i.sizes = recordsize.New(recordsize.Config{
		Mailbox: plan.MailboxName(), Changelog: plan.ChangelogName(), DeadLetter: plan.DeadLetterName(),
		RecordBytes: int(plan.MaxRecordBytes()), Describe: cluster.New(i.Admin).DescribeTopicConfigs,
	})
	i.sizes.Learn(ctx) // The brokers may compress in another way.
	i.largest = i.sizes.Largest()
	i.exists = plan.Has(topics.RoleChangelog)
}

func (i *importer) plan(ctx context.Context) (*topics.Plan, error) {
	return topics.New(ctx, i.Admin, i.config.Module, topics.Options{})
}

// prepare creates the topics and keeps workers out. It plans again after that: a rescale may have run before it was let in, and new
// topics have ids now.
func (i *importer) prepare(ctx context.Context, cancel context.CancelCauseFunc, plan *topics.Plan) (*topics.Plan, error) {
	if !plan.Has(topics.RoleChangelog) && !plan.Has(topics.RoleMailbox) { // as for a restore, deleting both is how one makes room
		plan.AcceptLoss, i.anew = true, plan.HasRun(ctx, i.Admin) != ""
	}
	if err := plan.Create(ctx, i.Admin); err != nil {
		return nil, err
	}
	if err := i.Lock(ctx, cancel); err != nil {
		return nil, err
	}
	return i.plan(ctx)
}

// inspectChangelog refuses an application whose rows are not where its number of partitions puts
// them, and finds its maps. An application that is new has no rows.
func (i *importer) inspectChangelog(ctx context.Context) error {
	switch {
	case i.report.DryRun && i.exists:
		return i.findMaps(ctx)
	case !i.replaces:
		return nil
	}
	if err := i.CheckLayout(ctx, i.report.Changelog, i.partitions); err != nil {
		return err
	}
	return i.findMaps(ctx)
}

// openChangelog opens the producer, and looks where the changelog ends. It gives a new changelog its first rows.
func (i *importer) openChangelog(ctx context.Context, plan *topics.Plan) error {
	if err := i.OpenWriter(ctx); err != nil {
		return err
	}
	i.Writer.Limit(i.report.Changelog, int32(i.sizes.RecordBytes()))
	spans, err := i.Spans(ctx, i.report.Changelog, i.partitions, nil)
	i.next = map[int32]int64{}
	deleted := false
	for p, s := range spans {
		deleted = deleted || s.From > 0
		i.replaces, i.next[p] = i.replaces || s.Last >= s.From, max(s.Last+1, 1) // 0 would be no number
	}
	// A first row would make a changelog that has lost its records count as whole.
	if err != nil || !i.anew && (i.replaces || deleted || plan.HasRun(ctx, i.Admin) != "") {
		return err
	}
	first := changelog.First(time.Now())
	if i.anew {
		first = changelog.Origin("import", time.Now())
	}
	return i.Writer.Transact(ctx, func() error {
		for p := range i.partitions {
			i.Writer.Put(ctx, changelog.Encode(i.report.Changelog, p, first))
		}
		return nil
	})
}

// Counted is a file whose lines were counted, so that the progress can tell how long the import still takes.
type Counted struct {
	io.Reader
	Lines int64
}

// measure begins to show how far the import of a file is.
func (i *importer) measure(from io.Reader) {
	total := int64(0) // not known
	if c, is := from.(*Counted); is {
		total = c.Lines
	}
	i.Meter.Phase("import states", total)
}

// readLines hands the values of a file to take, with the numbers of their lines.
func (i *importer) readLines(ctx context.Context, from io.Reader, take func(context.Context, *Value, int) error) error {
	if c, is := from.(*Counted); is {
		from = c.Reader // a Parquet file is not read from its beginning to its end
	}
	lines := newLineReader(from)
	lines.longest = min(lineFactor*i.largest+readAhead, LongestLine) // there may be more in it than the state
	for batch := range lines.ahead(ctx) {
		for _, p := range batch {
			switch {
			case errors.Is(p.err, io.EOF):
				return nil
			case errors.Is(p.err, errLongLine):
				i.refuse(p.line, fmt.Errorf("it is longer than %d bytes, more than any state that fits into %s: "+
					"if this is a file of state export, raise max.message.bytes of the topic", lines.longest, i.report.Changelog))
				continue
			case p.err != nil && !i.report.DryRun && i.report.Values > 0:
				return fmt.Errorf("%w: states in the lines before it may be imported; repair the file, and import it again", p.err)
			case p.err != nil:
				return p.err
			case web.IsState(&p.value.Address, p.value.State):
				i.report.WebRequests++
				continue
			}
			if err := take(ctx, p.value, p.line); err != nil {
				return err
			}
		}
	}
	return context.Cause(ctx)
}

// take writes a value, or notes why no application can have it. Line is 0 if it is not from a file of lines.
func (i *importer) take(ctx context.Context, v *Value, line int) error {
	if err := i.check(v); err != nil {
		i.refuse(line, err)
		return nil
	}
	if err := i.widenFor(ctx, v); err != nil {
		return err
	}
	stored, err := i.stored(ctx, v)
	if err != nil {
		return err
	}
	switch misfit := v.checkOver(stored); {
	case misfit != nil:
		i.refuse(line, misfit)
		return i.endIfFull(ctx)
	case v.Key == nil:
		i.write(ctx, v)
	default:
		i.writeEntry(ctx, v, stored)
	}
	for _, e := range windowtimer.ForWrite(v.Address, v.State, v.Type, v.Bytes, time.Now()) {
		i.putPending(ctx, e)
	}
	return i.endIfFull(ctx)
}

func (i *importer) refuse(line int, err error) {
	if line > 0 {
		err = fmt.Errorf("line %d: %w", line, err)
	}
	i.report.refuse(err)
}

// cutShort says what to do after an error that ends the import.
func (i *importer) cutShort(err error) error {
	if i.report.DryRun || i.report.Values == 0 {
		return err
	}
	return fmt.Errorf("%w; %d states were imported before: run the same command again, it begins anew", err, i.report.Values)
}

// check finds values that no application can have.
func (i *importer) check(v *Value) error {
	if task.IsReserved(v.Address.Type) {
		return fmt.Errorf("function %s: names that begin with %s/ are reserved", v.Address.Type, v.Address.Type.Namespace)
	}
	if _, served := i.endpoints.Endpoint(v.Address.Type); !served && !i.config.Module.Bare {
		i.unserved[v.Address.Type.String()] = true
	}
	typename := v.content().Type
	err := mapstate.CheckPlainWrite("", typename)
	if values.IsWrapped(typename) {
		_, err = values.Decode(typename, v.Bytes)
	}
	if err != nil {
		return fmt.Errorf("state %s of %.100s: %w", v.State, v.Address, err)
	}
	if i.fitsUncompressed(v) {
		return nil
	}
	if err := i.sizes.Check(v.Bytes, state.NameBytes(v.Address, v.State, v.Type)+recordsize.RowOverhead); err != nil {
		return fmt.Errorf("state %s of %.100s is too large: %w: raise max.message.bytes of the changelog and the mailbox", v.State, v.Address, err)
	}
	return nil
}

func (i *importer) fitsUncompressed(v *Value) bool {
	return v.rowBytes()+recordOverhead <= i.sizes.RecordBytes()
}

// widenFor prepares the writer for the first value that fits only compressed.
func (i *importer) widenFor(ctx context.Context, v *Value) error {
	if i.report.DryRun || i.Writer.IsWide() || i.fitsUncompressed(v) {
		return nil
	}
	if err := i.commit(ctx); err != nil {
		return err
	}
	i.rows, i.bytes = 0, 0
	return i.WidenWriter(ctx)
}

func (i *importer) write(ctx context.Context, v *Value) {
	i.count(v)
	i.putState(ctx, v)
}

func (i *importer) count(v *Value) {
	i.report.add(v)
	i.Meter.Add(1)
}

// putState writes a state or the head of a map.
func (i *importer) putState(ctx context.Context, v *Value) {
	if i.heads != nil {
		i.heads.set(v.Address, v.State, v.Value)
	}
	if i.report.DryRun {
		return
	}
	p := router.Partition(v.Address.ID, i.partitions)
	i.put(ctx, p, state.Row{Key: state.ValueKey(v.Address, v.State), Value: state.AppendValue(nil, v.Value)})
	switch key := state.ExpiryKey(v.Address, v.State); {
	case !v.Expires.IsZero():
		i.put(ctx, p, state.Row{Key: key, Value: state.AppendExpiry(nil, state.Expiry{At: v.Expires})})
		i.replaces = true // the same value may come again
	case i.replaces: // else the new value would expire as the old one did
		i.put(ctx, p, state.Row{Key: key})
	}
}

// putPending writes a message that waits. Its number is never above the offset of its row, as package changelog demands.
func (i *importer) putPending(ctx context.Context, e protocol.Envelope) {
	if i.report.DryRun {
		return
	}
	p := router.Partition(e.Target.ID, i.partitions)
	pending := state.AppendPending(nil, state.Pending{Arrived: time.Now(), Envelope: protocol.AppendEnvelope(nil, e)})
	i.put(ctx, p, state.Row{Key: state.PendingKey(e.Target, uint64(i.next[p])), Value: pending})
}

// endIfFull goes on with another transaction when this one has enough.
func (i *importer) endIfFull(ctx context.Context) error {
	if i.heads != nil {
		if err := i.heads.spill(); err != nil {
			return err
		}
	}
	if i.report.DryRun {
		return context.Cause(ctx)
	}
	if i.rows < offline.TransactionRows && i.bytes < offline.TransactionBytes {
		return nil
	}
	if err := i.commit(ctx); err != nil {
		return err
	}
	return i.begin()
}

func (i *importer) put(ctx context.Context, p int32, row state.Row) {
	i.Writer.Put(ctx, changelog.Encode(i.report.Changelog, p, row))
	i.next[p]++
	i.rows++
	i.bytes += len(row.Key) + len(row.Value)
}

func (i *importer) begin() error {
	if i.report.DryRun {
		return nil
	}
	i.rows, i.bytes = 0, 0
	return i.Writer.Begin()
}

func (i *importer) commit(ctx context.Context) error {
	if i.report.DryRun {
		return nil
	}
	if err := i.CheckPlace(ctx); err != nil { // a worker may have begun if this program was suspended
		return err
	}
	err := i.Writer.Commit(ctx)
	if errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) {
		err = fmt.Errorf("a worker or another import has begun while this one was suspended, and its last %d rows are not imported: "+
			"stop all workers and run it again: %w",
			i.rows, err)
	}
	return err
}
