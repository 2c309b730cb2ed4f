package dispatch

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// besideRefused returns how long a message of 200 served addresses waited at most, with its call of 50 ms, beside 200 addresses that are always
// refused. Each address has a message every two seconds on average, but the function first may say when its first message comes.
func besideRefused(seed uint64, retryAfter time.Duration, first func(place int, byChance time.Duration) time.Duration) (longest time.Duration) {
	const refused = 200
	s, all := newServer(2 * refused)
	s.chance = rand.New(rand.NewPCG(seed, 2))
	s.throttle.places.random = s.chance
	places, began := map[*task.Queue]int{}, map[*task.Queue]bool{}
	for i, m := range all {
		places[m] = i
	}
	s.refuses = func(m *task.Queue) (bool, time.Duration) { return places[m] < refused, retryAfter }
	s.next = func(m *task.Queue) time.Duration {
		byChance := time.Duration(s.chance.ExpFloat64() * float64(2*time.Second))
		if began[m] {
			return byChance
		}
		began[m] = true
		return first(places[m], min(byChance, 3*time.Second))
	}
	s.run(all, 4)
	return s.longest(all[refused:])
}

func TestServedAddressesWaitLessThanHalfASecondBeside200RefusedOnes(t *testing.T) {
	for name, first := range map[string]func(place int, byChance time.Duration) time.Duration{
		"all come at once, the refused ones first": func(place int, _ time.Duration) time.Duration { return time.Duration(place) },
		"all come one by one":                      func(_ int, byChance time.Duration) time.Duration { return byChance },
		"the refused ones come at once while the others are served": func(place int, byChance time.Duration) time.Duration {
			if place < 200 {
				return time.Second
			}
			return byChance
		},
	} {
		for seed := range uint64(60) {
			retryAfter := time.Duration(seed%2) * time.Second
			if longest := besideRefused(seed, retryAfter, first); longest > 500*time.Millisecond {
				t.Errorf("%s, Retry-After %v, seed %d: a message waited for %v", name, retryAfter, seed, longest)
			}
		}
	}
}

// Half of the addresses are refused, so a trial of one address is refused every other time and tells nothing.
func TestTrialsStayLargeEnoughAfterOneWasTakenInPart(t *testing.T) {
	now := time.Unix(1000, 0)
	for name, c := range map[string]struct{ lost, want int }{
		"taken in part": {8, enoughTried},
		"all taken":     {0, 1},
		"all refused":   {16, 1},
	} {
		p := places{resting: 60, tried: now, asked: 16, lost: c.lost}
		p.rest(now, 64, 1, 1, time.Second) // only one address is ready, and it is refused
		p.lost = 1
		p.rest(p.next, 64, 100, 1, time.Second)
		if p.asked != c.want {
			t.Errorf("%s: the trial has %d calls, want %d", name, p.asked, c.want)
		}
	}
}

// An endpoint that refuses everybody looks like one that refuses the first addresses of the queue. After the search it gets one call in 15 to 25 ms.
func TestTheSearchForServedAddressesEnds(t *testing.T) {
	s, all := newServer(20_000)
	s.refuses = func(*task.Queue) (bool, time.Duration) { return true, time.Minute }
	s.run(all, 2)
	if s.refusals[0] < searchedAtMost || s.refusals[0] > searchedAtMost+100 || s.refusals[1] > 70 {
		t.Errorf("refusals in each second: %v", s.refusals)
	}
}
