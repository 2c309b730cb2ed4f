package programs

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// livesFor is how many slots after its write the state kept is still there.
const livesFor = int(Lifetime / Slot)

// instance is the model of one address.
type instance struct {
	kept    string
	written int            // the slot of that write
	entries []string       // sorted
	timers  map[int]string // the acts that it has sent to itself and that wait, with their tokens
}

func newInstance() *instance { return &instance{timers: map[int]string{}} }

// do returns the result of an act, and the act that it sends at once.
func (in *instance) do(p *Program, number int) (result string, next int) {
	a := p.Acts[number]
	result = fmt.Sprint(number, ":", in.kept)
	if a.Page {
		page := in.entries[:min(len(in.entries), PageSize)]
		in.entries = in.entries[len(page):]
		if len(page) == PageSize {
			next = number
		}
		return result + ":" + strings.Join(page, ","), next
	}
	if a.Forget {
		*in = *newInstance()
	}
	if a.Write {
		in.kept, in.written = strconv.Itoa(number), a.Slot
	}
	if a.Put {
		in.entries = append(in.entries, strconv.Itoa(number))
		slices.Sort(in.entries)
	}
	maps.DeleteFunc(in.timers, func(_ int, token string) bool { return token != "" && token == a.Token })
	if a.Timer != 0 && !p.timesOther(a) {
		in.timers[a.Timer] = a.Token
	}
	return result, a.Next
}

// step is one message that an address has processed.
type step struct {
	act    int
	result string
}

// live returns the steps of live processing, in which nothing takes time.
func (p *Program) live() (steps []step) {
	instances, events := map[Address]*instance{}, map[int]int{}
	certain := slices.Clone(p.Records) // and the timers for other addresses that are set
	for number, a := range p.Acts {
		instances[a.At] = newInstance()
		if a.Timer != 0 {
			events[a.Slot+a.Delay] = a.Timer
		}
		if slices.Contains(p.Records, number) {
			events[a.Slot] = number
		}
	}
	for slot := range p.Slots {
		number := events[slot]
		if _, waits := instances[p.Acts[number].At].timers[number]; !waits && !slices.Contains(certain, number) {
			continue
		}
		for number != 0 {
			in := instances[p.Acts[number].At]
			if slot-in.written > livesFor {
				in.kept = ""
			}
			result, next := in.do(p, number)
			if p.timesOther(p.Acts[number]) {
				certain = append(certain, p.Acts[number].Timer)
			}
			steps, number = append(steps, step{number, result}), next
		}
	}
	return steps
}
