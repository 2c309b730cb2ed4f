package rescale

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// filling spreads the rows over transactions of a bounded size.
type filling struct {
	j     *job
	ctx   context.Context
	rows  int
	bytes int
	ended int // transactions
	most  int // rows of one
}

func (f *filling) put(p int32, row state.Row) error {
	if err := f.send(changelog.Encode(f.j.to.changelog, p, row)); err != nil {
		return err
	}
	f.rows++
	f.bytes += len(row.Key) + len(row.Value)
	f.j.Meter.Add(1)
	if f.rows < f.most && f.bytes < offline.TransactionBytes {
		return nil
	}
	if err := f.end(); err != nil {
		return err
	}
	return f.j.Writer.Begin()
}

// send adds a record of any size. The first one that fits only compressed begins a new transaction.
func (f *filling) send(r *kgo.Record) error {
	w := f.j.Writer
	if !w.Takes(r) {
		if err := f.end(); err != nil {
			return err
		}
		if err := f.j.WidenWriter(f.ctx); err != nil {
			return err
		}
	}
	w.Put(f.ctx, r)
	return nil
}

func (f *filling) end() error {
	if err := f.j.At(fmt.Sprintf("write/%d", f.ended)); err != nil {
		return err
	}
	f.rows, f.bytes = 0, 0
	f.ended++
	return f.j.Writer.Commit(f.ctx)
}

// replaces reports whether the new changelog takes the place of one that was not read, and so begins with changelog.Origin.
func (j *job) replaces() bool { return j.work != offline.Rescale }

// write puts the rows where they belong. The progress of the new mailbox comes last in each partition, so that there is a
// record at the end of each.
func (j *job) write(ctx context.Context) error {
	total := int64(0)
	for _, k := range carriedKinds {
		total += j.source.tally.kinds[k].Rows
	}
	j.Meter.Phase("write "+j.to.changelog, total)
	defer j.Meter.Say()
	j.Writer.Watch(j.to.changelog)
	f := &filling{j: j, ctx: ctx, most: j.RowsAtOnce}
	if err := j.Writer.Begin(); err != nil {
		return err
	}
	first := changelog.First(time.Now())
	if j.replaces() {
		first = changelog.Origin(string(j.work), time.Now())
	}
	for p := range j.to.partitions {
		j.Writer.Put(ctx, changelog.Encode(j.to.changelog, p, first))
	}
	m := newMover(j.to.partitions, f.put)
	_, err := j.source.each(func(_ int32, c *carried) error {
		if c.kind == state.KindIngress {
			return nil // of all partitions together, below
		}
		return m.move(c)
	})
	if err != nil {
		return err
	}
	for _, ingress := range j.source.tally.ingress {
		if err := m.move(&carried{kind: state.KindIngress, row: ingress.row}); err != nil {
			return err
		}
	}
	for _, r := range j.source.invalid {
		to := router.Partition(string(r.Key), j.to.partitions)
		if err := f.send(&kgo.Record{Topic: j.to.mailbox, Partition: to, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: r.Timestamp}); err != nil {
			return err
		}
	}
	for p, id := range router.IDs(j.to.partitions) {
		for r := range j.source.everywhere {
			j.Writer.Put(ctx, changelog.Encode(j.to.changelog, int32(p), r.For(id, j.report.Command)))
			j.Meter.Add(1)
		}
	}
	for p := range j.to.partitions {
		done := state.Progress{TopicID: j.existing[j.to.mailbox].ID, Transaction: j.TransactionalID(), Time: time.Now()}
		row := state.Row{Key: state.ProgressKey(j.to.mailbox, p), Value: state.AppendProgress(nil, done)}
		j.Writer.Put(ctx, changelog.Encode(j.to.changelog, p, row))
		j.Writer.Put(ctx, changelog.Encode(j.to.changelog, p, changelog.Start(changelog.AtFirstRow, time.Now())))
	}
	return f.end()
}
