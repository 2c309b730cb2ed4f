package horizon

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// This file tells operators what timers and records wait for, and what ends the wait.

// Hindrances tells operators of topics and timers that have waited for long, and of timers that no longer wait.
func (g *Gate) Hindrances(worker string) (list []control.Hindrance) {
	list = append(g.tables.hindrances(), g.timed.watermarkHindrances(worker)...)
	for _, l := range g.arrival.horizons {
		waited, behind := l.waited(g.now), g.prover.awaitedBy(&l.series)
		if waited < min(control.LongWait, g.wait/2) || waited == 0 || len(behind) == 0 {
			continue
		}
		if l.failure != nil {
			list = append(list, unknownOffsets("timers on worker "+worker, behind, l.failure, g.now.Add(-waited)))
			continue
		}
		awaited, until := "records in "+name(behind), "records are read"
		if fn := l.awaitedFunction(); fn.Name != "" {
			awaited, until = "messages of "+fn.String(), "are processed, or at once if their function names it in "+g.adviser.timesOutKey(fn)
		}
		if l.through != nil && l.awaitedFunction().Name == "" {
			until = "records are processed"
		}
		list = append(list, control.Hindrance{
			Kind: control.HindranceTimersWait, What: fmt.Sprintf("timers on worker %s wait for earlier %s", worker, awaited),
			Why: g.arrival.whyHeld(l), Since: new(g.now.Add(-waited)), Advice: "They fire when these " + until + "; statefun-kafka backlog shows what waits",
		})
	}
	if ignored := g.stalls.ignored(); len(ignored) > 0 {
		first := g.stalls.partitions[slices.MinFunc(ignored, compare)]
		list = append(list, control.Hindrance{
			Kind: control.HindranceTimersOvertake, What: fmt.Sprintf("timers on worker %s no longer wait for %s, and may overtake records", worker, name(ignored)),
			Why: first.why(), Since: new(first.since), Advice: "Remove what keeps the topic from being read. To let timers wait for longer, raise timersWait",
		})
	}
	if addresses, _ := g.progress.givenUp(); addresses > 0 {
		list = append(list, control.Hindrance{
			Kind: control.HindranceTimersOvertake, What: fmt.Sprintf("timers no longer wait for the messages of %d of the addresses on worker %s", addresses, worker),
			Why: "these addresses have processed nothing for timersWait", Advice: "Correct or resume their functions; statefun-kafka backlog shows what waits",
		})
	}
	return list
}

// unknownOffsets describes a wait whose last look has failed, so that no record need be to blame.
func unknownOffsets(who string, behind []module.TopicPartition, failure error, since time.Time) control.Hindrance {
	return control.Hindrance{
		Kind: control.HindranceTimersWait, What: fmt.Sprintf("%s wait for the offsets of %s", who, name(behind)), Why: failure.Error(),
		Since: &since, Advice: "They go on when the brokers tell these offsets; check the brokers with statefun-kafka doctor",
	}
}

// whyHeld names the address that holds a lane, if this worker has it, and counts the messages behind the lane's barriers.
func (o *arrivalOrder) whyHeld(l *horizon) string {
	if l.through == nil {
		return ""
	}
	var why []string
	if a, is := l.through.messages.Holder(); is {
		why = append(why, fmt.Sprintf("%s has not processed a message; correct it, or run statefun-kafka skip %s", a, wording.AddressWord(a.String())))
	}
	barred := 0
	for fn, number := range o.laneOf {
		for i := 0; i < len(o.tasks) && number == l.number; i++ {
			barred += o.tasks[i].Timers.HeldMessages(fn)
		}
	}
	if barred > 0 {
		why = append(why, fmt.Sprintf("Later messages that wait behind a timer or an expiry: %d", barred))
	}
	return strings.Join(why, ". ")
}

// watermarkHindrances tells operators of the functions whose watermarks stand still.
func (o *timeOrder) watermarkHindrances(worker string) (list []control.Hindrance) {
	for _, f := range o.flows {
		w := f.timers
		if o.now.Sub(w.movedAt) < min(control.LongWait, o.wait/2) || len(o.tasks) == 0 {
			continue
		}
		awaited, why := "", "the application has backlogOrder: time"
		switch behind := o.prover.awaitedBy(&w.series); {
		case len(behind) > 0 && w.failure != nil:
			list = append(list, unknownOffsets("records and timers on worker "+worker, behind, w.failure, w.movedAt))
			continue
		case len(behind) > 0 && o.now.Sub(w.proofs[0].at) > time.Second:
			awaited = "records in " + name(behind)
		case w.proven == nil:
			continue
		case w.proven.sender != nil:
			awaited, why = "messages of "+w.proven.sender.Function.String(), cmp.Or(o.holderOf(w), why)
		case w.proven.last.Topic != "":
			awaited = "records in " + name([]module.TopicPartition{w.proven.last})
		default: // the looks do not come back, which other problems report
			continue
		}
		list = append(list, control.Hindrance{
			Kind: control.HindranceTimersWait, What: fmt.Sprintf("records and timers on worker %s wait for earlier %s", worker, awaited),
			Why: why, Since: new(w.movedAt), Advice: "See the other problems; statefun-kafka backlog shows what waits",
		})
	}
	return list
}

// holderOf names the address that holds a watermark, if this worker has it.
func (o *timeOrder) holderOf(w *watermark) string {
	for _, t := range o.tasks {
		if a, at := t.Ordering.ByTime.Holder(w.proven.sender.Function); at <= w.millis {
			return fmt.Sprintf("%s has not processed a message of %s; correct it, or run statefun-kafka skip %s",
				a, time.UnixMilli(at).UTC().Format(time.RFC3339), wording.AddressWord(a.String()))
		}
	}
	return ""
}
