package programs

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// parse returns the act of a result, and the state that it has found.
func parse(result string) (number int, found string) {
	text, rest, _ := strings.Cut(result, ":")
	found, _, _ = strings.Cut(rest, ":")
	number, _ = strconv.Atoi(text) // the functions have written it
	return number, found
}

// addresses returns the keys that the program's results can have.
func (p *Program) addresses() (all []string) {
	for _, a := range p.Acts[1:] {
		all = append(all, a.At.String())
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Audit finds what is lost or doubled, in whatever order the messages have come. A run is over when
// Audit finds nothing.
func (g Group) Audit(got Results) error {
	for _, p := range g {
		if err := p.audit(got); err != nil {
			return fmt.Errorf("program %d: %w", p.Seed, err)
		}
	}
	return nil
}

func (p *Program) audit(got Results) error {
	came, least, most := map[int]int{}, map[int]int{}, map[int]int{}
	for _, number := range p.Records {
		least[number], most[number] = 1, 1
	}
	for _, key := range p.addresses() {
		in := newInstance()
		for _, result := range got[key] {
			number, _ := parse(result)
			written := ":" + in.kept
			want, next := in.do(p, number)
			if expired := strings.Replace(want, written, ":", 1); result != want && result != expired {
				return fmt.Errorf("%s has the result %s, and its earlier results lead to %s", key, result, want)
			}
			came[number]++
			least[next]++
			most[next]++
			most[p.Acts[number].Timer]++
			if p.timesOther(p.Acts[number]) {
				least[p.Acts[number].Timer]++
			}
		}
		for number := range in.timers { // nothing has cancelled them
			least[number]++
		}
	}
	for number := 1; number < len(p.Acts); number++ {
		if came[number] < least[number] || came[number] > most[number] {
			return fmt.Errorf("act %d of %s has come %d times, and was sent %d times", number, p.Acts[number].At, came[number], most[number])
		}
	}
	return nil
}

// A Report is a message that a worker has called late.
type Report struct {
	Address string // as in Results
	Slot    int
}

// IsReported reports whether any message of the program was called late.
func (p *Program) IsReported(reports []Report) bool {
	own := p.addresses()
	return slices.ContainsFunc(reports, func(r Report) bool { return slices.Contains(own, r.Address) })
}

// Compare returns the first difference from the live results, unless it is reported: its message was
// called late, or an earlier one that it depends on, whose time has moved a timer or an expiry. A late
// message gets a later time, so what stems from it may also take the place of an earlier message.
func (p *Program) Compare(got Results, reports []Report) error {
	done, affected := map[string]int{}, map[string]bool{}
	for _, s := range p.live() {
		a := p.Acts[s.act]
		key := a.At.String()
		affected[key] = affected[key] || slices.Contains(reports, Report{key, a.Slot})
		switch i := done[key]; {
		case i < len(got[key]) && got[key][i] == s.result:
		case affected[key], i < len(got[key]) && p.stemsFromLate(got[key][i], reports):
			return nil
		default:
			return fmt.Errorf("program %d (%s): %s differs at %s in slot %d:\n has %v\nlive %v", p.Seed, p.Kind, key, s.result, a.Slot, got[key], p.Results[key])
		}
		done[key]++
		if affected[key] {
			affected[p.Acts[a.Next].At.String()], affected[p.Acts[a.Timer].At.String()] = true, true
		}
	}
	for _, key := range p.addresses() {
		if len(got[key]) > done[key] && !affected[key] {
			return fmt.Errorf("program %d (%s): %s has further results: %v", p.Seed, p.Kind, key, got[key][done[key]:])
		}
	}
	return nil
}

// stemsFromLate reports whether a message that was called late has led to that of a result.
func (p *Program) stemsFromLate(result string, reports []Report) bool {
	number, _ := parse(result)
	for {
		number = slices.IndexFunc(p.Acts, func(a Act) bool { return a.Next == number || a.Timer == number && p.timesOther(a) })
		if number <= 0 {
			return false
		}
		if a := p.Acts[number]; slices.Contains(reports, Report{a.At.String(), a.Slot}) {
			return true
		}
	}
}

// CheckAfterRestarts is for runs whose reports are not complete. Nothing may be lost or doubled, and all
// kinds but AnyWay must have their live results.
func (g Group) CheckAfterRestarts(got Results) error {
	all := []error{g.Audit(got)}
	for _, p := range g {
		if p.Kind != AnyWay {
			all = append(all, p.Compare(got, nil))
		}
	}
	return errors.Join(all...)
}

// CheckArrival holds results to the promises of the default order, after an outage from a slot on. No
// timer overtakes an earlier record, the records of a partition keep their order, and a state does not
// expire for a record or a timer within its lifetime.
func (p *Program) CheckArrival(got Results, outageFrom int) error {
	came := map[int]bool{}
	timers, dated := map[int]bool{}, map[int]bool{} // a timer that is set in the backlog has a later date
	for _, a := range p.Acts {
		timers[a.Timer], dated[a.Timer] = true, a.Slot < outageFrom
	}
	for _, key := range p.addresses() {
		timerAt, recordAt, keptUntil := -1, [2]int{}, -1
		for _, result := range got[key] {
			number, found := parse(result)
			a, isFirst := p.Acts[number], !came[number] // a further page is neither a record nor a timer
			isRecord, isDated := isFirst && slices.Contains(p.Records, number), isFirst && dated[number]
			came[number] = true
			if !isRecord && !isDated && a.Slot >= outageFrom || a.Slot > keptUntil {
				keptUntil = -1 // this call may have deleted the state
			}
			switch {
			case found == "" && keptUntil >= 0:
				return fmt.Errorf("program %d: act %d of %s finds its state expired too early: %v", p.Seed, number, key, got[key])
			case isRecord && a.Slot < max(timerAt, recordAt[number%2]):
				return fmt.Errorf("program %d: record %d of %s was overtaken: %v", p.Seed, number, key, got[key])
			case isRecord:
				recordAt[number%2] = a.Slot
			case timers[number]:
				timerAt = max(timerAt, a.Slot)
			}
			if a.Forget {
				keptUntil = -1
			}
			if a.Write {
				keptUntil = a.Slot + livesFor
			}
		}
	}
	return nil
}
