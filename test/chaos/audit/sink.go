package audit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
)

// The rules of a sink, to which every entry goes that also goes to the egress topic.
const (
	RuleSinkLost  Rule = "sink-lost"  // an entry was never delivered
	RuleSinkFalse Rule = "sink-false" // what was delivered is not what was committed
	RuleSinkID    Rule = "sink-id"    // an id is not that of one value alone, or a value has two
	RuleSinkOrder Rule = "sink-order" // the values of one sender were delivered in another order than it sent them
)

// receiver are the rules of one that gets entries.
type receiver struct{ lost, wrong, id, order Rule }

var theSink = receiver{lost: RuleSinkLost, wrong: RuleSinkFalse, id: RuleSinkID, order: RuleSinkOrder}

// Delivery is one call of a sink's callback that wrote down what it was given.
type Delivery struct {
	ID     string        `json:"id"`
	Sender string        `json:"sender"`
	Value  history.Entry `json:"value"`
	By     string        `json:"by"` // the process
}

// turn is the place of an entry in the life of its address.
type turn struct {
	address string
	seq     int64
}

// SinkReport is what CheckSink found.
type SinkReport struct {
	Violations []Violation
	// Deliveries counts all of them, Again those of a value that was delivered before, Orders the neighbouring values of one
	// sender that were compared.
	Deliveries, Again, Orders int
}

func (r *SinkReport) violate(rule Rule, format string, args ...any) {
	r.Violations = append(r.Violations, Violation{Rule: rule, Text: fmt.Sprintf(format, args...)})
}

// CheckSink holds the deliveries of all processes, in the order in which they were made, against the committed entries: each
// is delivered, again under the same id only, and for the first time in the order of its sender.
func CheckSink(committed []history.Entry, deliveries []Delivery) SinkReport {
	return theSink.check(committed, deliveries)
}

func (to receiver) check(due []history.Entry, deliveries []Delivery) (r SinkReport) {
	r.Deliveries = len(deliveries)
	want, before := map[turn]history.Entry{}, turnsBefore(due)
	for _, e := range due {
		want[turn{e.Address, e.Seq}] = e
	}
	ids, turns, last := map[string]turn{}, map[turn]string{}, map[string]int64{}
	for _, d := range deliveries {
		at := turn{d.Value.Address, d.Value.Seq}
		e, is := want[at]
		if !is {
			r.violate(to.wrong, "%s got number %d of %s (%s), which was never committed", d.By, at.seq, at.address, d.Value.Input)
		} else if e != d.Value {
			r.violate(to.wrong, "%s got %+v, and %+v was committed", d.By, d.Value, e)
		}
		if _, id, _ := strings.Cut(at.address, "/"); id != d.Sender {
			r.violate(to.wrong, "%s got number %d of %s as one of %q", d.By, at.seq, at.address, d.Sender)
		}
		if other, known := ids[d.ID]; known && other != at {
			r.violate(to.id, "id %q is of number %d of %s and of number %d of %s", d.ID, other.seq, other.address, at.seq, at.address)
		}
		ids[d.ID] = at
		id, again := turns[at]
		if again {
			r.Again++
			if id != d.ID {
				r.violate(to.id, "number %d of %s was delivered as %q and, by %s, as %q", at.seq, at.address, id, d.By, d.ID)
			}
			continue
		}
		turns[at] = d.ID
		r.Orders++
		if is && last[at.address] != before[at] {
			r.violate(to.order, "%s got number %d of %s for the first time after number %d", d.By, at.seq, at.address, last[at.address])
		}
		last[at.address] = at.seq
	}
	for at, e := range want {
		if _, delivered := turns[at]; !delivered {
			r.violate(to.lost, "number %d of %s (%s) was committed and never delivered", at.seq, at.address, e.Input)
		}
	}
	return r
}

// turnsBefore is the number of the entry before each one among those of its address; that of the first has none, which is 0.
func turnsBefore(entries []history.Entry) map[turn]int64 {
	numbers := map[string][]int64{}
	for _, e := range entries {
		numbers[e.Address] = append(numbers[e.Address], e.Seq)
	}
	before := map[turn]int64{}
	for address, all := range numbers {
		slices.Sort(all)
		all = slices.Compact(all)
		for i, seq := range all[1:] {
			before[turn{address, seq}] = all[i]
		}
	}
	return before
}
