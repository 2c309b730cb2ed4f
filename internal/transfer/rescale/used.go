package rescale

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
)

// checkEntry refuses a journal without an entry beside topics that may be incomplete. An interrupted run leaves none if it had not
// written anything yet, so the topics must be those that the application runs on. Whoever deletes the journal without knowing that
// lets workers start with a part of the state.
func (j *job) checkEntry(ctx context.Context, g topics.Generations, last offline.Entry) error {
	if last.ToGeneration > 0 {
		return nil
	}
	l, before := j.layout(g.Current, 0), j.layout(g.Current-1, 0)
	_, older := g.Topics[before.changelog]
	older = older && g.Current > 1
	found, is := g.Topics[l.changelog]
	if !is {
		return nil // there is nothing to start with
	}
	l.partitions = found.Partitions
	used, err := j.used(ctx, l, older)
	if err != nil || used {
		return err
	}
	journal := topics.RescaleJournal(j.ApplicationID)
	if older {
		return refuse("topic %s has no entry, and nothing shows that application %s has gone over to the topics %s and %s, "+
			"so a rescale may have written only a part of them: delete these two and run it again. The application then continues with %s and %s",
			journal, j.ApplicationID, l.changelog, l.mailbox, before.changelog, before.mailbox)
	}
	return refuse("topic %s has no entry, and nothing shows that application %s has ever run on the topics %s and %s, so a restore may have written only a "+
		"part of them: delete these three topics and run the restore again. If there was no restore, and its states came by state import, delete only topic %s",
		journal, j.ApplicationID, l.changelog, l.mailbox, journal)
}

// errUsed ends a read early.
var errUsed = errors.New("the changelog has a barrier")

// used tells whether a generation is known to be complete: a rescale, a restore or a worker has committed the group's offsets there, or
// a worker has left a barrier. The only generation may also be empty.
func (j *job) used(ctx context.Context, l layout, older bool) (bool, error) {
	offsets, err := j.Adm.FetchOffsets(kadm.RequireStable(ctx), j.ApplicationID)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return false, fmt.Errorf("fetch the offsets of group %s: %w", j.ApplicationID, err)
	}
	for p := range l.partitions {
		if o, is := offsets.Lookup(l.mailbox, p); is && o.Err == nil && o.At >= 0 {
			if _, ours, err := transaction.ParseMetadata(o.Metadata); err != nil || ours {
				return true, err
			}
		}
	}
	spans, err := j.Spans(ctx, l.changelog, l.partitions, nil)
	if err != nil {
		return false, err
	}
	empty, total := !older, int64(0)
	for _, s := range spans {
		empty, total = empty && s.Last < s.From, total+max(s.Last-s.From+1, 0)
	}
	if empty {
		return true, nil
	}
	j.Meter.Phase("look for a worker in "+l.changelog, total)
	defer j.Meter.Say()
	err = j.Records(ctx, l.changelog, spans, func(_ int32, records []*kgo.Record) error {
		for _, r := range records {
			if bytes.Equal(r.Key, state.BarrierKey()) {
				return errUsed
			}
		}
		return nil
	})
	if errors.Is(err, errUsed) {
		return true, nil
	}
	return false, err
}
