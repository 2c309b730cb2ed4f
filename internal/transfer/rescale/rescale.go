// Package rescale carries over what an application has: into topics with another number of partitions (rescale.go), into a file
// (backup.go), from a file into an application that has not run yet (restore.go), and from state folders into new topics (recover.go).
//
// To change the number of partitions of a stopped application it writes what the application has in its
// changelog and unread in its mailbox into topics of the next generation, and lets the application go over to them.
//
//	lock     the consumer group, under a protocol that no worker speaks: no worker can be a member meanwhile
//	fence    every producer that wrote to the old topics, so that no transaction of theirs can end any more
//	journal  a topic that tells workers not to start, and a later run where this one stood
//	create   the topics of the next generation, empty
//	barrier  a row in each old changelog partition, behind everything that is committed
//	read     the old changelog up to the barrier and the unread mailbox, into a store on the local disk
//	write    its rows to where their addresses belong now (copy.go)
//	verify   reads the new topics back and compares them
//	switch   one transaction: the group's offsets, the end of the old topics, and a word in the journal
//	done     the journal is deleted
//
// Up to the switch the old topics have lost nothing and the new ones can be thrown away, which is what a run does that
// finds an incomplete one. From the switch on the new ones count, and a run only deletes the journal.
package rescale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Config says which application is rescaled and how.
type Config struct {
	ApplicationID string
	// Partitions is the new count.
	Partitions int32
	// Reading and Producing open clients.
	Reading, Producing kafka.Settings
	// WorkDir is the folder for the rows while they are sorted; empty: a temporary one. It is emptied at the end.
	WorkDir string
	// Module is that of the application, for Restore and Recover, which create its topics. A rescale takes only its order from it.
	Module *module.Module
	// Fence ends open transactions of workers that are gone instead of refusing to begin.
	Fence bool
	// Progress is called once a second, and at the end of each phase; nil: not.
	Progress func(offline.Progress)
	Logger   *slog.Logger

	// OpenDuplicates opens a file for states that addresses have twice, see misplaced.go; nil: to rescale such an application is refused.
	OpenDuplicates func() (file io.WriteCloser, name string, err error)

	// At is called at each point where a test may cut a run short; nil: not.
	At func(point string) error
	// RowsAtOnce is how many rows a transaction has at most; 0: 50,000.
	RowsAtOnce int
}

// These are what the commands are called, in errors and in their transactional ids.
const (
	whatRescale = "rescale"
	whatRestore = "restore"
	whatRecover = "recover"
)

// ErrRefused marks that nothing was begun, because the application or its topics are not fit for it.
var ErrRefused = errors.New("refused")

func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrRefused, wording.Errorf(format, args...))
}

// job is one run of a command.
type job struct {
	Config
	*offline.Application
	from, to layout
	existing map[string]topics.Existing
	report   Report
	source   *source

	replication int16 // of topics that are created
	work        offline.Work
}

// layout is the topics of one generation.
type layout struct {
	generation         int
	partitions         int32
	changelog, mailbox string
}

func (c *Config) layout(generation int, partitions int32) layout {
	return layout{generation, partitions, topics.ChangelogOf(c.ApplicationID, generation), topics.MailboxOf(c.ApplicationID, generation)}
}

func (c Config) open(command string) (*job, error) {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.At == nil {
		c.At = func(string) error { return nil }
	}
	c.RowsAtOnce = cmp.Or(c.RowsAtOnce, offline.TransactionRows)
	what := whatRescale
	if command == whatRestore || command == whatRecover {
		what = command
	}
	a, err := offline.Open(offline.Config{
		ID: c.ApplicationID, What: what, Refused: ErrRefused, Reading: c.Reading, Producing: c.Producing, WorkDir: c.WorkDir, Progress: c.Progress, Logger: c.Logger,
	})
	if err != nil {
		return nil, err
	}
	return &job{Config: c, Application: a, work: offline.Rescale, report: Report{Application: c.ApplicationID, Command: command, began: time.Now()}}, nil
}

// checkPartitions refuses a count that the local store cannot hold.
func (c *Config) checkPartitions() error {
	if c.Partitions < 1 || c.Partitions > state.MaxPartition {
		return refuse("%d partitions are out of range: give 1 to %d", c.Partitions, state.MaxPartition)
	}
	return nil
}

// Run rescales. When an earlier run was interrupted it starts again, or completes a run that had already switched.
func Run(ctx context.Context, c Config) (*Report, error) {
	if err := c.checkPartitions(); err != nil {
		return nil, err
	}
	return c.locked(ctx, whatRescale, (*job).run)
}

// Abort throws away what an incomplete run has written and lets the application start as it was.
func Abort(ctx context.Context, c Config) (*Report, error) {
	return c.locked(ctx, "abort", (*job).abort)
}

// unlocked runs a command that only reads, and so needs no lock on the application.
func (c Config) unlocked(what string, do func(*job) error) (*Report, error) {
	j, err := c.open(what)
	if err != nil {
		return nil, err
	}
	defer j.Close()
	return j.report.ended(do(j))
}

// locked does something to the application while no worker can start and nobody else can rescale it.
func (c Config) locked(ctx context.Context, what string, do func(*job, context.Context) error) (*Report, error) {
	j, err := c.open(what)
	if err != nil {
		return nil, err
	}
	defer j.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if err := j.Lock(ctx, cancel); err != nil {
		return nil, err
	}
	err = do(j, ctx)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = errors.Join(err, cause)
	}
	return j.report.ended(err)
}

func (j *job) run(ctx context.Context) error {
	if err := j.OpenWriter(ctx); err != nil {
		return err
	}
	if err := j.resumeEven(ctx); err != nil {
		return err
	}
	same := j.from.partitions == j.Partitions
	if same {
		added, err := j.partitionsAdded(ctx)
		if err != nil {
			return err
		}
		same = !added
	}
	if same {
		if j.report.State != StateComplete {
			j.report.State = StateNothing
		}
		return nil
	}
	err := j.do(ctx, []step{
		{"fence", j.fence},
		{"journal", j.beginJournal},
		{"create", j.create},
		{"barrier", j.barriers},
		{"read", j.load},
		{"write", j.write},
		{"verify", j.verifyWritten},
		{"switch", j.change},
		{"done", j.endJournal},
	})
	if err == nil {
		j.report.State = StateComplete
	}
	return err
}

// step is a part of a run, after which a later one can go on or begin again.
type step struct {
	name string
	do   func(context.Context) error
}

func (j *job) do(ctx context.Context, steps []step) error {
	for _, s := range steps {
		if err := j.At(s.name); err != nil {
			return err
		}
		if err := s.do(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

func (j *job) abort(ctx context.Context) error {
	if err := j.OpenWriter(ctx); err != nil {
		return err
	}
	g, err := topics.FindGenerations(ctx, j.Admin, j.ApplicationID)
	if err != nil {
		return err
	}
	if !g.Rescaling {
		j.report.State = StateNothing
		return nil
	}
	last, err := j.readJournal(ctx)
	if err == nil {
		err = j.checkEntry(ctx, g, last)
	}
	if err != nil {
		return err
	}
	if last.Switched && last.Work == offline.Restore {
		return refuse("the backup is restored, only the end is missing: run statefun-kafka restore again")
	}
	if last.Switched {
		return refuse("application %s has gone over to its %d partitions, only the end is missing: run statefun-kafka rescale --partitions %d again",
			j.ApplicationID, last.ToPartitions, last.ToPartitions)
	}
	if err := j.dropIncomplete(ctx, g, last); err != nil {
		return err
	}
	j.report.State = StateAborted
	return j.endJournal(ctx)
}

// DeleteOld deletes the topics of all generations but the one that counts. It refuses while a rescale is incomplete.
func DeleteOld(ctx context.Context, c Config) (*Report, error) {
	j, err := c.open("delete-old")
	if err != nil {
		return nil, err
	}
	defer j.Close()
	g, err := topics.FindGenerations(ctx, j.Admin, j.ApplicationID)
	if err != nil {
		return nil, err
	}
	if g.Rescaling {
		return nil, refuse("the rescale of application %s is incomplete, its old topics are still needed: "+
			"run statefun-kafka rescale --partitions N again, or statefun-kafka rescale --abort", j.ApplicationID)
	}
	if err := j.layOut(g, g.Current); err != nil {
		return nil, err
	}
	if g.Current > 1 {
		if err := j.checkFilled(ctx, j.from); err != nil {
			return nil, err
		}
	}
	var names []string
	for generation := 1; generation < g.Current; generation++ {
		names = append(names, topics.MailboxOf(j.ApplicationID, generation), topics.ChangelogOf(j.ApplicationID, generation))
	}
	j.report.State = StateNothing
	j.report.Deleted, err = j.deleteTopics(ctx, g.Topics, names)
	if len(j.report.Deleted) > 0 {
		j.report.State = StateDeleted
	}
	return j.report.ended(err)
}

// layOut finds the topics of the generation that the application runs on.
func (j *job) layOut(g topics.Generations, generation int) error {
	j.existing = g.Topics
	l := j.layout(generation, 0)
	changelog, is := g.Topics[l.changelog]
	mailbox, also := g.Topics[l.mailbox]
	switch {
	case generation == 0 || !is && !also:
		return refuse("there is no application %s on this cluster: neither %s nor %s exists", j.ApplicationID, l.changelog, l.mailbox)
	case !is || !also:
		return refuse("of the topics %s and %s only one exists: "+
			"if the other was deleted, run statefun-kafka recover; if the first start was interrupted, start a worker", l.changelog, l.mailbox)
	case changelog.Partitions != mailbox.Partitions:
		return uneven(l, changelog.Partitions, mailbox.Partitions)
	}
	l.partitions, j.replication = changelog.Partitions, changelog.Replication
	j.from, j.to = l, j.layout(generation+1, j.Partitions)
	j.report.FromPartitions, j.report.ToPartitions = l.partitions, j.Partitions
	j.report.FromTopics, j.report.ToTopics = []string{l.changelog, l.mailbox}, []string{j.to.changelog, j.to.mailbox}
	return nil
}
