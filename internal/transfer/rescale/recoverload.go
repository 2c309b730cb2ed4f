package rescale

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
)

// readChangelog reads the changelog that counts, if there is one.
func (r *recovery) readChangelog(ctx context.Context) (err error) {
	r.logged, err = r.OpenStore("changelog")
	if err != nil || r.from.partitions == 0 {
		return err
	}
	if err := r.awaitStable(ctx, r.from.changelog); err != nil {
		return err
	}
	if r.spans, err = r.Spans(ctx, r.from.changelog, r.from.partitions, nil); err != nil {
		return err
	}
	r.NoteRetention(ctx, r.from.changelog)
	if err := r.Replay(ctx, r.logged, r.from.changelog, "read "+r.from.changelog, r.spans); err != nil {
		return err
	}
	return r.CheckDeletions(ctx, r.logged, r.from.changelog)
}

// layOutLost finds out whether the mailbox is left, and how many partitions the application has, and plans the new topics.
func (r *recovery) layOutLost(ctx context.Context) (err error) {
	if err := r.findMailbox(); err != nil {
		return err
	}
	left := r.existing[r.leftTopic()]
	if r.sameMailbox { // without topic ids, a changelog that was created again passes for the same one
		left = r.existing[r.lost.mailbox]
	}
	n := cmp.Or(left.Partitions, r.Partitions, int32(r.Module.Application.Partitions))
	switch {
	case r.Partitions != 0 && r.Partitions != n:
		return refuse("application %s has %d partitions, not %d: leave out --partitions, and rescale it afterwards", r.ApplicationID, n, r.Partitions)
	case n == 0 && (r.Module.Bare || r.lost.generation > 1):
		return refuse("no topic is left that tells how many partitions application %s had: give that number with --partitions", r.ApplicationID)
	}
	next := max(r.from.generation, r.lost.generation) + 1
	if r.plan, err = topics.New(ctx, r.Admin, r.Module, topics.Options{Partitions: n, Completes: true, Generation: next}); err != nil {
		return err
	}
	r.Partitions, r.lost.partitions = r.plan.Partitions, r.plan.Partitions
	for p, f := range r.copies {
		if p >= r.Partitions {
			return r.refuseCount(fmt.Errorf("folder %s has partition %d", f.name, p))
		}
	}
	r.to, r.replication = r.layout(next, r.Partitions), cmp.Or(left.Replication, -1)
	r.report.FromPartitions, r.report.ToPartitions, r.report.ToTopics = r.Partitions, r.Partitions, []string{r.to.changelog, r.to.mailbox}
	return r.checkPartitions()
}

func (r *recovery) refuseCount(why error) error {
	return refuse("the state is not that of %d partitions (%w): give the number that the application had with --partitions", r.Partitions, why)
}

// findMailbox compares the mailbox's topic id with the one in any progress row.
func (r *recovery) findMailbox() error {
	stores := map[int32]*state.Store{}
	for p, f := range r.copies {
		stores[p] = f.store
	}
	if len(stores) == 0 {
		for p := range r.from.partitions {
			stores[p] = r.logged
		}
	}
	now, exists := r.existing[r.lost.mailbox]
	for p, store := range stores {
		done, known, err := task.Progress(store.Partition(p), r.lost.mailbox, p)
		if err == nil && done.Transaction == topics.RetiredBy(r.lost.generation+1) {
			r.lose("topic %s has the state as it was before a rescale or a recovery, whose topics are deleted", r.lost.changelog)
		}
		if err != nil || known {
			r.sameMailbox = exists && state.SameTopic(done.TopicID, now.ID)
			return err
		}
	}
	if len(r.logged.Positions()) > 0 && !exists { // states were imported, and no worker has run
		return nil
	}
	return refuse("neither topic %s nor a given folder has state of application %s: give the folders of all its workers with --state-dir, or restore a backup",
		r.from.changelog, r.ApplicationID)
}

func (r *recovery) lose(format string, args ...any) {
	r.report.Losses = append(r.report.Losses, fmt.Sprintf(format, args...))
}

// load puts the best copy of each partition and the unread messages into one store, and reports what is lost.
func (r *recovery) load(ctx context.Context) error {
	store, err := r.OpenStore("from")
	if err != nil {
		return err
	}
	offsets, err := r.WorkerOffsets(ctx, r.lost.generation, r.lost.partitions)
	if err != nil {
		return err
	}
	r.source = &source{layout: r.lost, store: store, partly: true, retired: map[int32]state.Row{}, everywhere: map[task.PartitionRow]bool{}}
	for p := range r.Partitions {
		c, err := r.loadPartition(ctx, store, p, offsets[p])
		if err == nil && c.State != CopyMissing {
			err = errors.Join(r.judge(store, &c, offsets[p]), r.judgeFolder(ctx, &c))
		}
		if err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
		r.report.Copies = append(r.report.Copies, c)
	}
	if err := errors.Join(r.retire(), r.loadUnread(ctx, store), r.holdUnread(store, r.Partitions)); err != nil {
		return err
	}
	err = r.count(r.source, r.Partitions)
	if _, is := errors.AsType[*misplacedError](err); is {
		return r.refuseCount(err)
	}
	r.report.source(r.source.tally)
	return err
}

// loadPartition takes a partition from the changelog if that has all of it. Otherwise it takes the newest folder's copy, and what the changelog
// has behind that.
func (r *recovery) loadPartition(ctx context.Context, store *state.Store, p int32, offsets []kadm.OffsetResponse) (Copy, error) {
	f, span := r.copies[p], r.spans[p]
	lacks, err := changelog.LacksStart(r.logged, p, r.from.mailbox, span.From, offline.TopicsRead(r.from.mailbox, offsets, f != nil))
	if err != nil {
		return Copy{}, err
	}
	whole := span.From == 0
	if f != nil && !whole {
		if whole, err = sameFirstRow(f.store, r.logged, p); err != nil {
			return Copy{}, err
		}
	}
	if r.sameChangelog && !lacks && (f == nil || whole && f.positions[p].Offset <= span.Last+1 && !r.isAhead(f, p)) {
		return Copy{Partition: p, From: r.from.changelog, State: CopyCurrent}, copyRows(ctx, r.logged, store, p, 0)
	}
	if f == nil {
		r.lose("no folder has partition %d: its state is lost, and its inputs begin as those of a new application do", p)
		return Copy{Partition: p, State: CopyMissing}, nil
	}
	at := f.positions[p]
	c := Copy{Partition: p, From: f.name, AsOf: &at.CaughtUpAt, State: CopyUnknown}
	if err := copyRows(ctx, f.store, store, p, at.Offset); err != nil {
		return c, err
	}
	if !r.sameChangelog || span.From == 0 || at.Offset < span.From {
		return c, nil
	}
	return c, r.Replay(ctx, store, r.from.changelog, "read "+r.from.changelog, map[int32]offline.Span{p: {From: at.Offset, Last: span.Last}})
}

// sameFirstRow reports whether two copies begin with the same row, so that no loss was accepted in between.
func sameFirstRow(a, b *state.Store, p int32) (bool, error) {
	first, err := a.Get(p, state.FirstKey())
	if first == nil {
		return false, err
	}
	other, err := b.Get(p, state.FirstKey())
	return bytes.Equal(first, other), err
}

// isAhead reports whether a folder has later work than the changelog, whose log barriers and aborted rows may have made as long again after a cut.
// A row that cannot be read fails the run when it is copied.
func (r *recovery) isAhead(f *folder, p int32) bool {
	onDisk, _ := lastProgress(f.store, p)
	logged, _ := lastProgress(r.logged, p)
	return onDisk.Time.After(logged.Time) && onDisk.Transaction != logged.Transaction
}

func copyRows(ctx context.Context, from, to *state.Store, p int32, offset int64) error {
	b := batch{store: to, Change: state.Change{Position: state.Position{Offset: offset}}}
	err := from.Scan(p, nil, nil, 0, func(key, value []byte) error {
		return cmp.Or(ctx.Err(), b.add(p, state.Row{Key: bytes.Clone(key), Value: bytes.Clone(value)}))
	})
	return cmp.Or(err, b.end())
}

// lastProgress is the progress row of a partition that was written last.
func lastProgress(store *state.Store, p int32) (last state.Progress, err error) {
	err = store.Scan(p, []byte{state.KindProgress}, []byte{state.KindProgress + 1}, 0, func(_, value []byte) error {
		done, err := state.ParseProgress(value)
		if done.Time.After(last.Time) {
			last = done
		}
		return err
	})
	return last, err
}

// judge compares a copy with the group's offsets, which were committed together with the rows. A higher offset proves that the copy is behind.
// A progress row of the last transaction that they name proves that the copy is current; the offsets of quiet topics name earlier ones. A
// transaction that has read nothing may have no progress row, and then nothing is known.
func (r *recovery) judge(store *state.Store, c *Copy, offsets []kadm.OffsetResponse) error {
	written, named := map[string]bool{}, []string(nil)
	for _, o := range offsets {
		done, _, err := task.Progress(store.Partition(c.Partition), o.Topic, o.Partition)
		if err != nil {
			return err
		}
		if o.At > done.Position {
			c.State = CopyBehind
			r.lose("partition %d in %s is behind: it has read topic %s partition %d up to offset %d, and the application up to %d. "+
				"These records are processed again, which repeats their output and their messages", c.Partition, c.From, o.Topic, o.Partition, done.Position, o.At)
		}
		m, _, _ := transaction.ParseMetadata(o.Metadata) // WorkerOffsets has parsed it
		written[task.Transaction(done)], named = true, append(named, m.Transaction)
	}
	current := len(named) > 0
	for _, id := range named {
		current = current && (written[id] || slices.ContainsFunc(named, func(other string) bool { return transaction.IsLater(other, id) }))
	}
	if current && c.State == CopyUnknown {
		c.State = CopyCurrent
	}
	return nil
}

// judgeFolder finds a folder's copy that the rest of the changelog does not make whole. The copy may have
// been filled after the first records were deleted, or compaction may have removed tombstones behind it.
func (r *recovery) judgeFolder(ctx context.Context, c *Copy) error {
	p := c.Partition
	f, span := r.copies[p], r.spans[p]
	if c.AsOf == nil || !r.sameChangelog || span.From == 0 {
		return nil
	}
	if !f.hasStart[p] {
		c.State = CopyUnknown
		r.lose("partition %d in %s may lack what the changelog had before offset %d: only a folder that was filled before these records were "+
			"deleted has that, such as a folder kept-N inside a state folder", p, c.From, span.From)
	}
	from := f.positions[p].Offset
	if from < span.From { // nothing was replayed on top of the copy
		return nil
	}
	intact, err := cluster.New(r.Admin).Intact(ctx, r.from.changelog, p, from, r.logged.Positions()[p].Offset)
	if err == nil && !intact {
		c.State = CopyUnknown
		r.lose("partition %d in %s ends before offset %d, and Kafka has compacted the changelog behind that: deleted states and delayed messages "+
			"may come back, unless you give the folder of the partition's last owner", p, c.From, from)
	}
	return err
}

// retire prepares the rows that end the changelog that counts, and notices if the application has gone on in it without the folders' state.
func (r *recovery) retire() error {
	used := false
	for p := range r.from.partitions {
		done, known, err := task.Progress(r.logged.Partition(p), r.from.mailbox, p)
		if err != nil {
			return err
		}
		if known {
			used, r.source.retired[p] = true, r.retiredRow(p, done)
		}
	}
	switch {
	case used && !r.sameChangelog && r.from.generation >= r.lost.generation:
		r.lose("topic %s has a later state than the folders, as after a recovery, a restore or a start without state: that state no longer counts", r.from.changelog)
	case r.from.generation > r.lost.generation:
		r.lose("the folders were filled from %s, and the application has moved to %s since: its work there and the unread messages of %s are lost",
			r.lost.changelog, r.from.changelog, r.from.mailbox)
	}
	return nil
}

// loadUnread reads the messages that the copies have not processed.
func (r *recovery) loadUnread(ctx context.Context, store *state.Store) error {
	if !r.sameMailbox {
		r.report.MailboxLost = true
		return nil
	}
	from, finished := map[int32]int64{}, map[int32][]state.Run{}
	for p := range r.Partitions {
		done, _, err := r.mailboxProgress(store, r.lost, p)
		if err != nil {
			return err
		}
		from[p], finished[p] = done.Position, done.Finished
	}
	if err := r.awaitStable(ctx, r.lost.mailbox); err != nil {
		return err
	}
	spans, err := r.Spans(ctx, r.lost.mailbox, r.Partitions, from)
	if err != nil {
		return err
	}
	for p := range r.Partitions {
		r.report.MailboxLost = r.report.MailboxLost || spans[p].Last+1 < from[p] // without topic ids, only this shows a new topic
		if c := &r.report.Copies[p]; spans[p].From > from[p] && c.State != CopyMissing {
			c.State = CopyBehind
			r.lose("partition %d in %s has read topic %s up to offset %d, which begins at %d now: the messages in between are lost",
				p, c.From, r.lost.mailbox, from[p], spans[p].From)
		}
	}
	return r.readMailbox(ctx, r.source, store, spans, finished)
}
