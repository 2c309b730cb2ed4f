package rescale

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
)

// RecoverOptions say what Recover reads, and what it may give up.
type RecoverOptions struct {
	// Folders are the state folders of the workers. None is needed if only the mailbox is lost.
	Folders []string
	// AcceptLoss lets it go on although Report.Losses is not empty.
	AcceptLoss bool
	DryRun     bool
}

// Recover gives a stopped application whose changelog or mailbox is lost the topics of the next generation, and fills them with what is left in
// the state folders, the changelog and the mailbox. It changes no folder, and deletes only topics that an interrupted run has begun.
//
//	lock     the consumer group and the folders
//	choose   the newest copy of each partition, and compare it with the group's offsets (recoverload.go)
//
// From there on it goes as a rescale does, from journal to done.
func Recover(ctx context.Context, c Config, o RecoverOptions) (*Report, error) {
	j, err := c.open(whatRecover)
	if err != nil {
		return nil, err
	}
	defer j.Close()
	j.work = offline.Recover
	r := &recovery{job: j, RecoverOptions: o}
	defer r.closeFolders()
	ctx, r.cancel = context.WithCancelCause(ctx)
	defer r.cancel(nil)
	err = r.run(ctx)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = errors.Join(err, cause)
	}
	return j.report.ended(err)
}

// recovery is one run of Recover. The job's from is the generation that counts on the cluster.
type recovery struct {
	*job
	RecoverOptions
	cancel      context.CancelCauseFunc
	interrupted offline.Entry // of an earlier run, or of a rescale
	plan        *topics.Plan  // of the new topics

	folders []*folder
	copies  map[int32]*folder // the newest of each partition
	lost    layout            // the topics that the copies are of
	// sameChangelog and sameMailbox say whether the cluster still has these topics, and not only others of their names.
	sameChangelog, sameMailbox bool

	logged *state.Store // the rows of from.changelog
	spans  map[int32]offline.Span
}

func (r *recovery) run(ctx context.Context) error {
	if done, err := r.begin(ctx); err != nil || done {
		return err
	}
	for _, read := range []func(context.Context) error{r.openFolders, r.readChangelog, r.layOutLost, r.load} {
		if err := read(ctx); err != nil {
			return err
		}
	}
	if !r.needed() {
		return refuse("nothing shows that application %s has lost data: topic %s has all that the given folders have, and %s is its mailbox",
			r.ApplicationID, r.from.changelog, r.from.mailbox)
	}
	if !r.AcceptLoss {
		r.report.Obstacles = append(r.report.Obstacles, r.report.Losses...)
	}
	switch {
	case r.DryRun:
		r.report.State = StateDryRun
		return nil
	case len(r.report.Obstacles) > 0:
		return refuse("%s.\nGive the folders of all workers with --state-dir, also those of other machines; or give --accept-loss to go on with what there is",
			strings.Join(r.report.Obstacles, ";\n"))
	}
	r.report.State = StateRecovered
	return r.do(ctx, []step{
		{"prepare", r.prepare},
		{"journal", r.beginJournal},
		{"create", r.create},
		{"write", r.write},
		{"verify", r.verifyWritten},
		{"switch", r.change},
		{"done", r.endJournal},
	})
}

// begin keeps workers out, and finds the generation that counts. Done is set if an earlier run only lacked its end.
func (r *recovery) begin(ctx context.Context) (done bool, err error) {
	g, err := topics.FindGenerations(ctx, r.Admin, r.ApplicationID)
	if err != nil {
		return false, err
	}
	if r.DryRun || g.Current == 0 && !g.Rescaling { // the lock needs a topic, so prepare takes it
		err = r.checkStopped(ctx)
	} else if err = r.Lock(ctx, r.cancel); err == nil {
		err = r.OpenWriter(ctx)
	}
	if err == nil {
		g, err = topics.FindGenerations(ctx, r.Admin, r.ApplicationID)
	}
	if err == nil && g.Rescaling {
		r.report.Resumed = true
		r.interrupted, err = r.readJournal(ctx)
	}
	last := r.interrupted
	switch {
	case err != nil:
		return false, err
	case last.Work == offline.Restore, last.Work == offline.Rescale && last.Switched:
		return false, refuse("a %s of application %s is incomplete: run it again", last.Work, r.ApplicationID)
	case last.Switched && r.DryRun:
		r.report.State = StateDryRun
		return true, nil
	case last.Switched:
		r.report.State = StateRecovered
		return true, r.endJournal(ctx)
	case g.Rescaling && len(r.Folders) == 0:
		err = r.checkEntry(ctx, g, last)
	}
	r.existing, r.from = g.Topics, r.layout(cmp.Or(last.FromGeneration, g.Current, 1), 0)
	r.from.partitions = g.Topics[r.from.changelog].Partitions
	return false, err
}

func (r *recovery) checkStopped(ctx context.Context) error {
	workers, err := r.workers(ctx)
	if err == nil && len(workers) > 0 {
		return refuse("application %s runs, its group has the members %s: stop them", r.ApplicationID, strings.Join(workers, ", "))
	}
	return err
}

// needed reports whether the topics that count lack anything.
func (r *recovery) needed() bool {
	for _, c := range r.report.Copies {
		if c.From != r.from.changelog {
			return true
		}
	}
	return r.report.MailboxLost || len(r.report.Losses) > 0
}

// prepare takes the lock if begin could not, and throws away what an interrupted run has written.
func (r *recovery) prepare(ctx context.Context) error {
	if r.Writer != nil {
		return r.deleteIncomplete(ctx, r.existing, r.interrupted)
	}
	journal := topics.RescaleJournal(r.ApplicationID)
	if err := r.createTopic(ctx, journal, 1, offline.JournalSettings()); err != nil {
		return err
	}
	if err := r.LockNew(ctx, r.cancel, journal); err != nil {
		return err
	}
	if err := r.OpenWriter(ctx); err != nil {
		return err
	}
	g, err := topics.FindGenerations(ctx, r.Admin, r.ApplicationID)
	if err == nil && g.Current > 0 {
		return refuse("somebody has created topics of application %s meanwhile: run this again, or statefun-kafka rescale --abort", r.ApplicationID)
	}
	return err
}

// create gives the new topics the settings that a worker would give them, and the limits of a topic that is left. Its other settings may be
// what has deleted the records.
func (r *recovery) create(ctx context.Context) error {
	limits := map[string]string{}
	if left := r.leftTopic(); left != "" {
		var err error
		if limits, err = r.settingsOf(ctx, left); err != nil {
			return err
		}
		maps.DeleteFunc(limits, func(key, _ string) bool { return key != maxMessageBytes && key != "min.insync.replicas" })
	}
	settings := func(role string) map[string]string {
		t, _ := r.plan.Topic(role)
		all := maps.Clone(t.Configs)
		maps.Copy(all, limits)
		return all
	}
	return r.createBoth(ctx, settings(topics.RoleChangelog), settings(topics.RoleMailbox))
}

// leftTopic is the mailbox or the changelog, if the cluster still has one of them.
func (r *recovery) leftTopic() string {
	switch {
	case r.sameChangelog:
		return r.lost.changelog
	case r.sameMailbox:
		return r.lost.mailbox
	}
	return ""
}
