package horizon

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// This file tells operators which topics and functions timers and records wait for. Status replaces such a
// report if it finds the address that is to blame (holdups.go).

// Hindrances tells operators of topics and timers that have waited for long, and of timers that no longer wait.
func (g *Gate) Hindrances(worker string) (list []control.Hindrance) {
	list = append(g.tables.hindrances(), g.timed.watermarkHindrances(worker)...)
	list = append(list, g.arrival.laneHindrances(worker)...)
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
		Kind: control.HindranceTimersWait, What: fmt.Sprintf("%s for the offsets of %s", who, name(behind)), Why: failure.Error(),
		Since: &since, Advice: "They go on when the brokers tell these offsets; check the brokers with statefun-kafka doctor",
	}
}

// longWait returns how long a wait must last to be reported.
func (a *assignment) longWait() time.Duration { return min(control.LongHoldup, a.wait/2) }

func (a *assignment) isLong(since time.Time) bool {
	return !since.IsZero() && a.now.Sub(since) >= a.longWait()
}

// laneHindrances tells operators of the lanes whose timers or expiry wait.
func (o *arrivalOrder) laneHindrances(worker string) (list []control.Hindrance) {
	for _, l := range o.horizons {
		who, since := "timers on worker "+worker+" wait", o.timersHeldSince(l)
		if !o.isLong(since) {
			who, since = "expired states on worker "+worker+" wait", o.expiryHeldSince(l, func(fn protocol.TypeName) bool { return o.Lane(fn) == l.number })
		}
		behind, onward := o.prover.awaitedBy(&l.series), l.isHeldOnward(o.now)
		if !o.isLong(since) || len(behind) == 0 && !onward {
			continue
		}
		if l.failure != nil && len(behind) > 0 {
			list = append(list, unknownOffsets(who, behind, l.failure, since))
			continue
		}
		var awaited, until string
		switch fn := l.awaitedFunction(); {
		case fn.Name != "":
			awaited, until = "messages of "+fn.String(), "are processed, or at once if their function names it in "+o.adviser.timesOutKey(fn)
		case onward:
			awaited, until = "timers and messages of "+strings.Join(o.awaitedFunctions(l), ", "), "are processed"
		case l.through != nil:
			awaited, until = "records in "+name(behind), "records are processed"
		default:
			awaited, until = "records in "+name(behind), "records are read"
		}
		list = append(list, control.Hindrance{
			Kind: control.HindranceTimersWait, What: who + " for earlier " + awaited, Since: &since, Awaits: o.awaitedFunctions(l),
			Advice: "They go on when these " + until + "; statefun-kafka backlog shows what waits",
		})
	}
	return list
}

// watermarkHindrances tells operators of the functions whose watermarks stand still.
func (o *timeOrder) watermarkHindrances(worker string) (list []control.Hindrance) {
	for number, f := range o.flows {
		w := f.timers
		if !o.isLong(w.movedAt) || len(o.tasks) == 0 {
			continue
		}
		who := "records and timers on worker " + worker + " wait"
		h := control.Hindrance{
			Kind: control.HindranceTimersWait, Why: "the application has backlogOrder: time", Since: new(w.movedAt),
			Advice: "See the other problems; statefun-kafka backlog shows what waits",
		}
		switch behind := o.prover.awaitedBy(&w.series); {
		case len(behind) > 0 && w.failure != nil:
			h = unknownOffsets(who, behind, w.failure, w.movedAt)
		case len(behind) > 0 && o.now.Sub(w.proofs[0].at) > time.Second:
			h.What = who + " for earlier records in " + name(behind)
		case w.proven == nil:
			continue
		case w.proven.sender != nil && len(o.waitsOf(number)) == 0:
			continue
		case w.proven.sender != nil:
			h.What, h.Awaits = who+" for earlier messages of "+w.proven.sender.Function.String(), o.awaitedFunctions(w)
		case w.proven.last.Topic != "":
			h.What = who + " for earlier records in " + name([]module.TopicPartition{w.proven.last})
		default: // the looks do not come back, which other problems report
			continue
		}
		list = append(list, h)
	}
	return list
}
