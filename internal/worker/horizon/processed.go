package horizon

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// hops is through how many other functions a record is followed. There has to be a bound, because functions may send each other messages without end.
const hops = 3

// processed finds the offsets below which all records are processed, together with the messages that they have led to within the worker. It notes how far the
// sources are read, and then waits for all messages that the tasks have, once for each hop. Messages to other workers are followed by the rounds of a proof.
type processed struct {
	messages  *task.Awaited
	done      map[*task.Source]int64
	awaited   map[*task.Source]int64 // the next value of done; nil: nothing is awaited
	unsettled bool                   // the sources were read on since awaited was noted
	rounds    int                    // that have not begun
	left      int                    // messages of this round

	began, movedAt time.Time
}

// wakeAt returns when the next wait begins, if that is before latest. Each wait visits all addresses, so waits do not follow each other at once.
func (p *processed) wakeAt(latest time.Time) time.Time {
	if p == nil || !p.unsettled || p.awaited != nil {
		return latest
	}
	return earlier(latest, p.began.Add(lookEvery))
}

// settle goes on as far as the tasks allow.
func (g *Gate) settle() {
	p := g.processed
	defer g.countIgnored()
	if p.awaited == nil {
		if !p.unsettled && len(p.done) == g.countSources() || g.now.Sub(p.began) < lookEvery {
			return
		}
		*p = processed{messages: p.messages, done: p.done, awaited: map[*task.Source]int64{}, rounds: hops, began: g.now, movedAt: g.now}
		for _, t := range g.tasks {
			for _, s := range t.Sources() {
				p.awaited[s] = s.Next()
			}
		}
	}
	for ; g.isRoundOver(); p.rounds-- {
		if p.rounds == 0 {
			g.settled()
			return
		}
		for _, t := range g.tasks {
			p.messages.Add(t)
		}
	}
}

func (g *Gate) countSources() (n int) {
	for _, t := range g.tasks {
		n += len(t.Sources())
	}
	return n
}

// isRoundOver gives up the addresses that are left when none of them has finished a message for timersWait.
func (g *Gate) isRoundOver() bool {
	p, left := g.processed, g.processed.messages.Left()
	if left != p.left {
		p.left, p.movedAt = left, g.now
	}
	if left == 0 || g.now.Sub(p.movedAt) < g.wait {
		return left == 0
	}
	g.Log.Warn("timers no longer wait for the addresses that process nothing, and may overtake their messages", "messages", left, "waited", g.wait)
	p.messages.GiveUp()
	p.left = 0
	return true
}

func (g *Gate) settled() {
	p := g.processed
	for _, t := range g.tasks {
		for _, s := range t.Sources() {
			if g.readTo(s) != p.awaited[s] {
				g.telling.note(t, g.now)
			}
		}
	}
	p.done, p.awaited = p.awaited, nil
}

// givenUp counts the addresses whose messages are not awaited any more, and their partitions.
func (g *Gate) givenUp() (addresses, partitions int) {
	if g.processed == nil {
		return 0, 0
	}
	return g.processed.messages.GivenUp()
}
