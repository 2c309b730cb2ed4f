package worker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
)

// trimEvery is how often topics that keep everything are relieved of what is done.
const trimEvery = time.Minute

// trimming deletes what is done from the topics that keep everything else for ever: the mailbox, and what the program fills.
// Only the loop touches it.
type trimming struct {
	cluster    *cluster.Client
	background *background
	epoch      *epoch
	partitions partitions
	sources    *sources.Sources
	deleting   chore

	last time.Time
}

func (t *trimming) due(now time.Time) bool { return now.Sub(t.last) >= trimEvery }

// trim deletes what can be deleted now. While a transaction runs it stays due: under load there is only a moment now and then.
func (t *trimming) trim(now time.Time, transaction *cutTransaction) {
	if transaction != nil {
		return
	}
	t.last = now
	below := t.deletable(transaction)
	if len(below) == 0 {
		return
	}
	ctx := t.epoch.ctx
	t.background.run(func() {
		if err := t.cluster.Trim(ctx, below); ctx.Err() == nil {
			t.background.post(func() { t.deleting.ended(err) })
		}
	})
}

// deletable are the positions below which nothing is read again, for those topics. While a transaction runs there are
// none: it takes positions along that are not committed, and after an abort or a crash the records below them are needed.
func (t *trimming) deletable(transaction *cutTransaction) kadm.Offsets {
	below := kadm.Offsets{}
	if transaction != nil {
		return below
	}
	for p := range t.partitions.running() {
		for _, s := range p.task.Sources() {
			if (s == p.mailbox || t.sources.FilledByProgram(s.Topic)) && s.Written() > 0 {
				below.Add(kadm.Offset{Topic: s.Topic, Partition: s.Partition, At: s.Written()})
			}
		}
	}
	return below
}
