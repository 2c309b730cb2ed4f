package programs

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// passesWithin is by how much a message may be later than a barrier, and still pass it.
	passesWithin = time.Second
	// precision is that of the worker's times.
	precision = 250 * time.Millisecond
	// mostBetween is how many calls may lie between the reader of a topic and a timer that waits for it.
	mostBetween = 3
)

// A History has the times of a run in the order of arrival. There, delays and lifetimes count from
// the end of a call, so the results alone do not tell which order is right.
type History struct {
	Began time.Time // of the first slot
	// Ended returns the end of the last call that had an act, which is the call that counts.
	Ended func(p *Program, act int) time.Time
	// Shares reports whether two acts have been in one call. A page has several calls.
	Shares func(p *Program, act, other int) bool
	// Outages are the periods in which a partition may have had no worker.
	Outages []Period
	// TellsTimes says that the functions get the timestamps of records, see Group.ForwardsHeaders.
	TellsTimes bool
}

// A Period includes both its ends.
type Period struct{ From, To time.Time }

// dueIn returns when something counts as due. What becomes due in an outage of the workers may be
// overtaken by their backlog, and so may what had only begun to wait.
func (h *History) dueIn(date time.Time) Period {
	due := Period{date, date}
	for _, o := range h.Outages {
		if due.To.After(o.From.Add(-passesWithin-precision)) && due.To.Before(o.To) {
			due.To = o.To
		}
	}
	return due
}

// replay holds the results of one program to its history.
type replay struct {
	*Program
	*History
	got     Results
	cause   map[int]int  // the act that has sent an act
	isTimer map[int]bool // by the numbers of the acts
	times   map[int]Period
	open    map[int]bool // the acts whose times are being found
}

// CheckHistory holds results that have passed Audit to the rules of the order of arrival. No timer or
// expiry overtakes an earlier message, no later message overtakes one, and each sender's order is kept.
func (p *Program) CheckHistory(got Results, h *History) error {
	r := replay{p, h, got, map[int]int{}, map[int]bool{}, map[int]Period{}, map[int]bool{}}
	for number, a := range p.Acts {
		r.cause[a.Next], r.cause[a.Timer], r.isTimer[a.Timer] = number, number, true
	}
	for _, key := range p.addresses() {
		for _, check := range []func(string) error{r.checkSenders, r.checkTimers, r.checkCancelled, r.checkExpiry} {
			if err := check(key); err != nil {
				return fmt.Errorf("program %d (%s): %s: %w\nresults: %v", p.Seed, p.Kind, key, err, got[key])
			}
		}
	}
	return nil
}

// came returns the acts of an address in their order, without further pages.
func (r *replay) came(key string) (acts []int) {
	for _, result := range r.got[key] {
		if number, _ := parse(result); !slices.Contains(acts, number) {
			acts = append(acts, number)
		}
	}
	return acts
}

// sender names the partition of a record, or the address that has sent a message. A timer has none.
func (r *replay) sender(act int) string {
	switch {
	case r.isTimer[act]:
		return ""
	case r.cause[act] == 0:
		return fmt.Sprint("partition ", act%2)
	}
	return r.Acts[r.cause[act]].At.String()
}

// timeOf returns the time of a message as a period. It begins at the timestamp of a record, the date
// of a timer, or the time of the cause. It ends later where the manual lets a timer overtake the message.
func (r *replay) timeOf(act int) Period {
	t, known := r.times[act]
	if !known && !r.open[act] {
		r.open[act] = true
		t = r.findTime(act)
		r.times[act], r.open[act] = t, false
	}
	return t
}

// stemsFromOpen reports whether the time of an act depends on one that is being found, as through a page or a repeated call.
func (r *replay) stemsFromOpen(act int) bool {
	for act != 0 && !r.open[act] {
		act = r.cause[act]
	}
	return act != 0
}

func (r *replay) findTime(act int) (t Period) {
	switch cause := r.cause[act]; {
	case r.isTimer[act]:
		return r.dueIn(r.Ended(r.Program, cause).Add(time.Duration(r.Acts[cause].Delay) * Slot))
	case cause == 0:
		t.From = r.Began.Add(time.Duration(r.Acts[act].Slot) * Slot)
		return Period{t.From, t.From}
	default:
		t = r.timeOf(cause)
		t.From = r.earliestBeside(cause, t.From)
	}
	if r.hops(act) > mostBetween+1 {
		t.To = r.Ended(r.Program, act)
	}
	came := r.came(r.Acts[act].At.String())
	for _, before := range came[:slices.Index(came, act)] {
		if r.sender(before) == r.sender(act) && r.sender(act) != r.Acts[act].At.String() {
			if to := r.timeOf(before).To; to.After(t.To) {
				t.To = to
			}
		}
	}
	return t
}

// earliestBeside lowers the time of an act to the earliest one in its call, if the function cannot tell
// which of them has caused a message. If it can, it tells the act's live time, which lies before a late timer's date.
func (r *replay) earliestBeside(act int, at time.Time) time.Time {
	var least time.Time
	if r.TellsTimes {
		least = r.Began.Add(time.Duration(r.Acts[act].Slot) * Slot)
	}
	if at.Sub(least) <= precision {
		return at
	}
	came := r.came(r.Acts[act].At.String())
	for found := []int{act}; len(found) > 0; found = found[1:] {
		for i, other := range came {
			isLater := other != 0 && !r.Acts[other].Page && r.Ended(r.Program, other).After(r.Ended(r.Program, act))
			if other == 0 || other == act || isLater || r.stemsFromOpen(other) || !r.Shares(r.Program, other, found[0]) {
				continue
			}
			if came[i] = 0; r.Acts[other].Page { // Its next page has the time of an earlier call.
				found = append(found, other)
			}
			if from := r.timeOf(other).From; from.Before(at) {
				at = from
			}
		}
	}
	if at.Before(least) {
		return least
	}
	return at
}

// hops counts the calls that have led to a message, from a record or a timer on.
func (r *replay) hops(act int) (n int) {
	for ; r.cause[act] != 0 && !r.isTimer[act]; n++ {
		act = r.cause[act]
	}
	return n
}

func (r *replay) offset(t time.Time) time.Duration {
	return t.Sub(r.Began).Round(10 * time.Millisecond)
}

// describe tells the way of a message, and when each call on it has ended.
func (r *replay) describe(act int) string {
	t := r.timeOf(act)
	var way []string
	for at := act; at != 0; at = r.cause[at] {
		kind := "message"
		switch {
		case r.isTimer[at]:
			kind = "timer"
		case r.cause[at] == 0:
			kind = "record"
		}
		way = append(way, fmt.Sprintf("%s %d at %s, done at %v", kind, at, r.Acts[at].At, r.offset(r.Ended(r.Program, at))))
	}
	return fmt.Sprintf("\n\tof %v to %v: %s", r.offset(t.From), r.offset(t.To), strings.Join(way, " < "))
}

func (r *replay) checkSenders(key string) error {
	last := map[string]int{}
	for _, act := range r.came(key) {
		from, place := r.sender(act), r.Acts[act].Slot
		if r.cause[act] != 0 {
			place = slices.Index(r.came(from), r.cause[act])
		}
		if from != "" && place < last[from] {
			return fmt.Errorf("a later message of %s has overtaken%s", from, r.describe(act))
		}
		last[from] = place
	}
	return nil
}

func (r *replay) checkTimers(key string) error {
	came := r.came(key)
	times := make([]Period, len(came))
	for i, second := range came {
		times[i] = r.timeOf(second)
		for j, first := range came[:i] {
			ahead := times[j].From.Sub(times[i].To)
			switch {
			case ahead <= passesWithin+precision:
			case r.isTimer[first] && times[j].To.After(times[j].From) && r.sender(second) == key:
				// A timer of the workers' outage does not wait for what the backlog sends to its own address.
			case r.isTimer[first]:
				return fmt.Errorf("a timer has overtaken an earlier message:%s%s", r.describe(first), r.describe(second))
			case r.isTimer[second]:
				return fmt.Errorf("a later message has overtaken a timer:%s%s", r.describe(first), r.describe(second))
			}
		}
	}
	return nil
}

// checkCancelled finds the timers that have left no result, because a later message has overtaken them.
func (r *replay) checkCancelled(key string) error {
	in, came := newInstance(), r.came(key)
	for _, act := range came {
		var waiting []int
		for timer := range in.timers {
			if !slices.Contains(came, timer) {
				waiting = append(waiting, timer)
			}
		}
		in.do(r.Program, act)
		for _, timer := range waiting {
			if _, stays := in.timers[timer]; !stays && r.timeOf(act).From.Sub(r.timeOf(timer).To) > passesWithin+precision {
				return fmt.Errorf("a later message has cancelled a timer of %v:%s", r.offset(r.timeOf(timer).From), r.describe(act))
			}
		}
	}
	return nil
}

// isReached reports whether the expiry of a function is a barrier.
func (r *replay) isReached(function int) bool {
	return slices.ContainsFunc(r.Topics, func(t Topic) bool { return slices.Contains(t.Reaches, function) })
}

func (r *replay) checkExpiry(key string) error {
	var expiry Period // zero while no state is expected
	var seen []int
	for _, result := range r.got[key] {
		act, found := parse(result)
		t, isFirst := r.timeOf(act), !slices.Contains(seen, act)
		switch seen = append(seen, act); {
		case expiry.From.IsZero():
		case found != "" && t.From.Sub(expiry.From) > passesWithin+precision:
			return fmt.Errorf("a message sees a state that has expired at %v:%s", r.offset(expiry.From), r.describe(act))
		case found == "" && expiry.To.After(expiry.From) && r.Acts[act].At.Function == 2 && len(r.Topics[1].Targets) > 1:
			// In the backlog of an outage, a later record of the other target may have ended the state, and left no result.
			expiry = Period{}
		case found == "" && isFirst && expiry.From.Sub(t.To) > passesWithin+precision:
			return fmt.Errorf("the expiry at %v has overtaken an earlier message:%s", r.offset(expiry.From), r.describe(act))
		case found == "" && (t.From.Sub(expiry.To) <= passesWithin+precision || !r.isReached(r.Acts[act].At.Function)):
			// No barrier holds this message, so it may end the state.
			expiry = Period{}
		}
		if a := r.Acts[act]; a.Write {
			expiry = r.dueIn(r.Ended(r.Program, act).Add(Lifetime))
		} else if a.Forget {
			expiry = Period{}
		}
	}
	return nil
}

// ActOf returns the program and the number of the act that a message of an id stands for.
func (g Group) ActOf(id string, value []byte) (*Program, int) {
	number, _ := strconv.Atoi(string(value)) // the functions have written it
	return g[slices.IndexFunc(g, func(p *Program) bool { return strings.HasPrefix(id, fmt.Sprint(p.Seed, "-")) })], number
}
