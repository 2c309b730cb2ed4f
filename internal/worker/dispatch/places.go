package dispatch

import (
	"math/rand/v2"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

// places are the calls that an endpoint may have in flight. After refusals some of them rest: they stay empty.
//
// There are two reasons for refusals. Either the endpoint takes only so many calls at once, whatever the address: then it gets
// no more than it has at work, each answer makes room for the next call, and now and then one more is tried. Or it limits
// some addresses: then the next address is called in that place at once. To tell the two apart, several calls are made on top
// of those at work, and the endpoint shows how many of them it takes. Only addresses count for it that were not refused before:
// what becomes of the others is known.
//
// Addresses that are limited often come together, as those of one tenant do, and a trial then finds only them. So trials do not pause or
// become small while the endpoint has no call at work: the number of calls cannot be the reason then. A rate limit looks the same, so this search
// ends after searchedAtMost refusals.
//
// Two simpler rules fail when the endpoint refuses half of the addresses: a limit that falls with each refusal, as in TCP, falls to
// one call, and so does a rate that follows the number of answers.
type places struct {
	resting int
	next    time.Time     // when some of them are tried
	pause   time.Duration // between two trials
	quick   time.Duration // longest time in which a call was refused, of late

	tried time.Time // when the calls of the last trial began
	asked int       // how many they were
	lost  int       // and how many of them were refused
	vain  bool      // those of the trial before were all refused, so the calls of this one carry little

	// worth is how many refusals each answered call allows in which the place does not rest, and allowed how many are left:
	// none where the number of calls is limited, more the fewer addresses are served.
	worth, allowed float64

	// searched is a token bucket of refusals, stored as the time at which it was empty. It is full again after trialsKept.
	searched time.Time

	random *rand.Rand // the source of jitter, which a test seeds; nil stands for the global source
}

const (
	// firstTrial is how many resting places are tried at once at first, and enoughTried from how many on a trial tells
	// whether addresses are limited: when a twentieth of them is taken.
	firstTrial  = 64
	enoughTried = 16
	someTaken   = 0.05

	// trialBytes bounds the messages of a call that is likely to be refused: they are sent for nothing then.
	trialBytes = 32 << 10

	// trialsKept is how long what trials have told is of use.
	trialsKept = 10 * time.Second

	// searchedAtMost is how many addresses in a row may be refused before a search for others ends. One more is allowed after each
	// searchCost.
	searchedAtMost = 256
	searchCost     = trialsKept / searchedAtMost
)

// refused notes the refusal of an address that was not refused before, while flight calls of limit are at work.
func (p *places) refused(started, now time.Time, flight, limit int) {
	p.quick = max(p.quick-p.quick/8, now.Sub(started))
	p.searched = now.Add(-max(min(now.Sub(p.searched), trialsKept)-searchCost, 0))
	switch {
	case p.isTrial(started):
		p.lost++
	case p.allowed >= 1:
		p.allowed--
		return
	default:
		p.worth /= 2
	}
	if p.resting == 0 {
		p.next = now.Add(p.shortest())
		if now.Sub(p.tried) > trialsKept {
			p.tried, p.pause, p.asked, p.worth, p.allowed = time.Time{}, 0, 0, 0, 0
		}
	}
	p.resting = max(p.resting+1, limit-flight)
}

// refusedAgain notes the refusal of an address that was refused before.
func (p *places) refusedAgain(started, now time.Time) {
	switch {
	case p.resting == 0: // the endpoint takes what others send
	case p.isTrial(started):
		p.resting++
		p.asked--
		if p.asked == 0 {
			p.next = now // it has told nothing, and must not keep an address waiting that is well
		}
	case p.allowed >= 1:
		p.allowed--
	default:
		p.resting++
	}
}

func (p *places) isTrial(started time.Time) bool { return p.asked > 0 && started.Equal(p.tried) }

// batch bounds the bytes of a call that is made now.
func (p *places) batch(bytes int64, now time.Time) int64 {
	if p.vain && p.isTrial(now) {
		return min(bytes, trialBytes)
	}
	return bytes
}

// answered notes an answered call, while flight others are at work.
func (p *places) answered(flight int) {
	p.allowed = min(p.allowed+p.worth, p.worth*float64(max(flight, 4)))
}

// wake lets the next trial begin at once.
func (p *places) wake(now time.Time) { p.next, p.pause = now, 0 }

// postpone puts off a trial that is due: an address that comes now is to have the place of a call that is answered soon.
func (p *places) postpone(now, to time.Time) {
	if p.next.Before(now) {
		p.next = to
	}
}

// shortest is a pause in which all refusals of a trial have come back.
func (p *places) shortest() time.Duration { return min(2*p.quick, longestRefusal) + time.Millisecond }

// searches reports whether the next trial is to begin at once and at full size, because no call is at work and no place is free.
func (p *places) searches(now time.Time, flight, limit, ready int) bool {
	return flight == 0 && p.resting >= limit && now.Sub(p.searched) >= time.Duration(min(ready, firstTrial))*searchCost
}

// rest gives how many places rest now. When the time has come for a trial it lets go of some, for ready addresses that are
// called at once: fewest of them or more. The pause to the next trial is no longer than longest.
func (p *places) rest(now time.Time, limit, ready, fewest int, longest time.Duration) int {
	if p.resting == 0 || now.Before(p.next) {
		return min(p.resting, limit)
	}
	if p.asked >= enoughTried {
		p.worth = 0
		if taken := 1 - float64(p.lost)/float64(p.asked); taken > someTaken {
			p.worth = 2 / taken
		}
	}
	if p.worth > 2 { // a trial was taken in part, so a small one may be refused by chance and would keep the places resting
		fewest = max(fewest, enoughTried)
	}
	p.vain = p.lost >= p.asked // which holds for the first one too
	switch {
	case p.tried.IsZero():
		p.asked = firstTrial
	case p.asked == 0: // only addresses were called that had been refused before
		p.asked = fewest
	case p.lost >= p.asked:
		p.asked, p.pause = max(p.asked/4, fewest), backoff.Next(p.pause, longest/8, longest)
	default:
		p.asked, p.pause = 2*p.asked, p.pause/4
	}
	p.pause = max(p.pause, p.shortest())
	p.resting = min(p.resting, limit)
	p.asked = min(p.asked, p.resting, ready)
	p.resting -= p.asked
	p.lost, p.tried, p.next = 0, now, now.Add(backoff.JitterFrom(p.random, p.pause, 0.75, 1.25))
	return p.resting
}
