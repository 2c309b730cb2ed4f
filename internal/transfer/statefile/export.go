package statefile

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// levelWithin is how short the last look at the changelog is. What is written while it is read may replace older records, which
// Kafka then removes before they are read. So it is read on until nearly nothing was written meanwhile.
const levelWithin = time.Second

// mostLooks bounds them where the application writes as fast as this reads.
const mostLooks = 20

// Format is that of a file.
type Format int

// The formats. Import knows them by their first bytes.
const (
	Lines   Format = iota // of JSON
	Parquet               // Apache Parquet
)

func (f Format) writer(to io.Writer) writer {
	if f == Parquet {
		return newParquetWriter(to)
	}
	return newLineWriter(to)
}

// Export writes the states of an application to a file. The application may run: its workers notice nothing.
func Export(ctx context.Context, c Config, s Selection, f Format, to io.Writer) (*Report, error) {
	return export(ctx, c, s, f.writer(to))
}

func export(ctx context.Context, c Config, s Selection, w writer) (*Report, error) {
	a, err := c.open("export")
	if err != nil {
		return nil, err
	}
	defer a.Close()
	e := &exporter{Application: a, report: newReport(c.Module.Application.ID, "export"), selection: s, now: time.Now(), kinds: map[task.RowKind]int64{}}
	return e.report.ended(e.run(ctx, w))
}

type exporter struct {
	*offline.Application
	report         *Report
	selection      Selection
	store          *state.Store
	now            time.Time
	mailbox        string
	generation     int
	kinds          map[task.RowKind]int64 // of the rows, and of the unread messages of the mailbox
	expiredEntries int64
}

func (e *exporter) run(ctx context.Context, w writer) error {
	partitions, err := e.open(ctx)
	if err != nil {
		return err
	}
	// The end of the mailbox is taken first, so that only messages count that were there when the changelog was read.
	unread, uncounted := e.Spans(ctx, e.mailbox, partitions, nil)
	if err := e.loadWhole(ctx, partitions); err != nil {
		return err
	}
	if uncounted == nil {
		uncounted = e.countUnread(ctx, unread)
	}
	if uncounted != nil { // the states need no right to read the mailbox
		e.report.Uncounted = uncounted.Error()
	}
	version, err := e.version(ctx, partitions)
	if err != nil {
		return err
	}
	head := &Header{Version: version, Application: e.report.Application, Changelog: e.report.Changelog, Time: e.now.UTC(), Offsets: e.report.Offsets}
	if err := w.begin(head); err != nil {
		return err
	}
	e.Meter.Phase("write states", 0)
	defer e.Meter.Say()
	for p := range partitions {
		if err := e.export(ctx, p, w); err != nil {
			return err
		}
	}
	e.report.leaveOut(e.kinds, int64(partitions))
	e.report.leaveOutExpired(e.expiredEntries)
	for _, fn := range e.selection.Functions {
		if !e.report.has(fn.String()) {
			e.report.Stateless = append(e.report.Stateless, fn.String())
		}
	}
	return w.end()
}

// open checks that the changelog can be read, and opens an empty store for it.
func (e *exporter) open(ctx context.Context) (partitions int32, err error) {
	if partitions, err = e.find(ctx); err != nil {
		return 0, err
	}
	if err := e.CheckLayout(ctx, e.report.Changelog, partitions); err != nil {
		return 0, err
	}
	if err := e.CheckMarkers(ctx, e.report.Changelog); err != nil {
		return 0, err
	}
	e.store, err = e.OpenStore("changelog")
	return partitions, err
}

// find looks for the changelog.
func (e *exporter) find(ctx context.Context) (partitions int32, err error) {
	id := e.report.Application
	g, err := topics.FindGenerations(ctx, e.Admin, id)
	if err != nil {
		return 0, err
	}
	e.report.Changelog, e.mailbox = topics.ChangelogOf(id, g.Current), topics.MailboxOf(id, g.Current)
	e.generation = g.Current
	found, is := g.Topics[e.report.Changelog]
	switch {
	case g.Importing:
		return 0, wording.Errorf("the import of a savepoint into application %s is incomplete: run the same statefun-kafka state import --savepoint again", id)
	case g.Rescaling:
		return 0, wording.Errorf("a rescale or a restore of application %s is incomplete: run the same command again, or undo it with statefun-kafka rescale --abort", id)
	case g.Current == 0:
		return 0, wording.Errorf("there is no application %s on this cluster: it has no topic %s", id, topics.Changelog(id))
	case !is:
		return 0, topics.LostChangelog("topic %s was deleted, unless the first start was interrupted: only topic %s exists", e.report.Changelog, e.mailbox)
	}
	return found.Partitions, nil
}

// loadWhole is load, and refuses a changelog that has lost its records.
func (e *exporter) loadWhole(ctx context.Context, partitions int32) error {
	offsets, err := e.Witnesses(ctx, e.generation, partitions)
	if err != nil {
		return err
	}
	if err := e.load(ctx, partitions); err != nil {
		return err
	}
	return e.CheckWhole(ctx, e.store, e.generation, partitions, offsets)
}

// load reads the changelog into the store.
func (e *exporter) load(ctx context.Context, partitions int32) error {
	from := map[int32]int64{}
	for look := 0; ; look++ {
		spans, err := e.Spans(ctx, e.report.Changelog, partitions, from)
		if err != nil {
			return err
		}
		began := time.Now()
		if err := e.Replay(ctx, e.store, e.report.Changelog, "read "+e.report.Changelog, spans); err != nil {
			return err
		}
		e.report.Offsets = make([]int64, partitions)
		for p, s := range spans {
			e.report.Offsets[p] = s.Last + 1
			if at, known, err := e.store.Position(p); err != nil {
				return err
			} else if known {
				from[p] = at.Offset
			}
		}
		if time.Since(began) < levelWithin || e.Meter.Now.Done == 0 || look == mostLooks {
			return nil
		}
	}
}

// version returns the lowest version that the file can have.
func (e *exporter) version(ctx context.Context, partitions int32) (int, error) {
	from, to := state.PrefixRange(state.NamespacePrefix(state.KindValue, state.EntryNamespace))
	stopAtEntry := func(v *Value) error {
		if v.Key != nil && !e.hasExpired(v) {
			return errEnough
		}
		return nil
	}
	for p := range partitions { // a partition without rows of entries is not walked
		err := e.store.Scan(p, from, to, 1, func(_, _ []byte) error { return e.selection.walk(ctx, e.store, p, stopAtEntry) })
		if errors.Is(err, errEnough) {
			return entriesVersion, nil
		}
		if err != nil {
			return 0, err
		}
	}
	return fileVersion, nil
}

func (e *exporter) hasExpired(v *Value) bool { return !v.Expires.IsZero() && !v.Expires.After(e.now) }

// export writes the states of a partition, and counts what else waits there.
func (e *exporter) export(ctx context.Context, p int32, w writer) error {
	err := e.selection.walk(ctx, e.store, p, func(v *Value) error {
		e.Meter.Add(1)
		switch {
		case e.hasExpired(v) && v.Key != nil:
			e.expiredEntries++
			return nil
		case e.hasExpired(v): // whether the state is gone depends on what its function declares now, which only the function knows
			e.report.Expired++
		}
		e.report.add(v)
		return w.put(v)
	})
	if err != nil {
		return err
	}
	return e.countRows(ctx, p)
}
