package audit

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// The rules of trips, which are the runs of a workflow.
const (
	RuleResult  Rule = "result"  // a trip has not begun once and ended once, with a result that its kind can have
	RuleCharge  Rule = "charge"  // what the bank has done for a trip is not what its result says
	RuleSeat    Rule = "seat"    // a seat is held without a ticket, or a ticket has not one seat on each of its flights
	RuleVersion Rule = "version" // a trip has ended in one version of the code, and has the steps of the other
	RuleJournal Rule = "journal" // a run that has ended has left other states than its result and, if it has no ticket, its history
)

// The functions of trips.
const (
	TripFunction   = "trip"
	FlightFunction = "flight"
)

// The kinds of trips.
const (
	Plain         = "plain"
	Full          = "full"           // one of its flights replies with a failure
	Declined      = "declined"       // by the bank
	Approved      = "approved"       // by a signal that is sent when it has begun
	ApprovedEarly = "approved-early" // by a signal that is sent before its start
	Hurried       = "hurried"        // its signal races with its time-out
	Punctual      = "punctual"       // its signal is sent before the date of its time-out, whatever happens to the workers
	Forgotten     = "forgotten"      // it gets no signal
	Cancelled     = "cancelled"      // before, while or after it pays
	Unadvised     = "unadvised"      // its last step fails in each attempt

	// The last two kinds begin in the first version, and wait until all faults and the deployment are over.

	WaitsForSignal = "waits-for-signal" // with a timer, and before the step that the second version adds
	WaitsForBank   = "waits-for-bank"   // with an open request and a signal in its inbox, and behind that step
)

// The events that a trip publishes. A result has ResultPrefix before it.
const (
	EventBegan    = "began"
	EventWaits    = "waits"
	EventScreened = "screened" // the step that the second version adds
	ResultPrefix  = "result "
)

const ticket1, ticket2 = "ticket of version 1", "ticket of version 2"

// results are those that a kind of trip can have.
var results = map[string][]string{
	Plain: {ticket1, ticket2}, Approved: {ticket1, ticket2}, ApprovedEarly: {ticket1, ticket2}, Hurried: {ticket1, ticket2, "Timeout"},
	Full: {"full"}, Declined: {"the bank says 402"}, Forgotten: {"Timeout"}, Cancelled: {"Cancelled"}, WaitsForSignal: {ticket2}, WaitsForBank: {ticket1},
	Punctual: {ticket1, ticket2, "Timeout"}, Unadvised: {"no advice"},
}

// Trip is the start of a run.
type Trip struct {
	Kind    string   `json:"kind"`
	Flights []string `json:"flights"`
	Ms      int      `json:"ms"`
	Topic   string   `json:"topic"`
	Due     int64    `json:"due"`
	Steps   int      `json:"steps"`
}

// TripEvidence is what trips have left behind.
type TripEvidence struct {
	// Trips and their committed Events are by id.
	Trips  map[string]Trip
	Events map[string][]string
	// InTime has the punctual trips whose signal Kafka had acknowledged in time for the date of their time-out.
	InTime map[string]bool
	// Bank has each request that the bank has carried out. It acts once for each key, which is the ID.
	Bank []Delivery
	// Attempts has each execution of a step.
	Attempts []Attempt
	// Ends are those of Application.Ends. EndsLeftOut says that a worker has warned of runs that the topic lacks.
	Ends        map[string][]string
	EndsLeftOut bool
	// States are those of Report.OfTrips.
	States map[string]map[string][]byte
}

// TripReport is what CheckTrips found.
type TripReport struct {
	Report
	// Tickets counts those of each version. Again counts the requests that came again under their key.
	Tickets                 [2]int
	Charges, Refunds, Again int
	// Steps counts committed results, and Replaced the other results that attempts of these steps had.
	Steps, Replaced, FailedAttempts int
	// Listed counts the records in the topic of runs.
	Listed int
}

// CheckTrips holds the results of trips against the bank, the seats and what the runs have stored.
func CheckTrips(e TripEvidence) TripReport {
	var r TripReport
	done, keys := map[string]map[string]int{}, map[string]bool{}
	for _, d := range e.Bank {
		if keys[d.ID] {
			r.Again++
			continue
		}
		keys[d.ID] = true
		if done[d.Sender] == nil {
			done[d.Sender] = map[string]int{}
		}
		done[d.Sender][d.Value.Input]++
	}
	attempts := r.checkKeys(e.Attempts)
	seats := map[string]int{} // those that are held, less those of tickets
	for _, id := range slices.Sorted(maps.Keys(e.Trips)) {
		trip := e.Trips[id]
		ticket := r.checkResult(id, trip.Kind, e.Events[id])
		if e.InTime[id] && !ticket {
			r.violate(RuleOvertaken, "%s trip %s was approved in time, and has the events %q", trip.Kind, id, e.Events[id])
		}
		r.checkCharges(id, trip.Kind, ticket, done[id]["charge"], done[id]["refund"])
		r.checkSteps(id, trip, e.Events[id], attempts[id])
		r.checkEnd(&e, id, ticket)
		if ticket {
			for _, flight := range trip.Flights {
				seats[FlightFunction+"/"+flight+": "+id]--
			}
		}
	}
	r.checkSeats(e.States, seats)
	return r
}

// checkResult reports whether the trip has a ticket.
func (r *TripReport) checkResult(id, kind string, events []string) bool {
	count, ends := map[string]int{}, []string(nil)
	for _, event := range events {
		count[event]++
		if result, is := strings.CutPrefix(event, ResultPrefix); is {
			ends = append(ends, result)
		}
	}
	if count[EventBegan] != 1 || count[EventWaits] > 1 || len(ends) != 1 || !slices.Contains(results[kind], ends[0]) {
		r.violate(RuleResult, "%s trip %s has the events %q, want one beginning and one result of %q", kind, id, events, results[kind])
	}
	version := slices.IndexFunc([]string{ticket1, ticket2}, func(ticket string) bool { return slices.Contains(ends, ticket) })
	if screened := count[EventScreened]; screened > 1 || version >= 0 && screened != version {
		r.violate(RuleVersion, "%s trip %s has the events %q: only the second version screens a trip, and once", kind, id, events)
	}
	if version >= 0 {
		r.Tickets[version]++
	}
	return version >= 0
}

func (r *TripReport) checkCharges(id, kind string, ticket bool, charges, refunds int) {
	r.Charges, r.Refunds = r.Charges+charges, r.Refunds+refunds
	right := charges == 0 && refunds == 0
	switch {
	case ticket:
		right = charges == 1 && refunds == 0
	case kind == Cancelled:
		right = charges == refunds && charges <= 1
	}
	if !right {
		r.violate(RuleCharge, "%s trip %s was charged %d times and refunded %d times (it has a ticket: %v)", kind, id, charges, refunds, ticket)
	}
}

func (r *TripReport) checkSeats(states map[string]map[string][]byte, seats map[string]int) {
	for address, values := range states {
		if !strings.HasPrefix(address, FlightFunction+"/") {
			continue
		}
		var held []string
		if err := json.Unmarshal(values["held"], &held); err != nil {
			r.violate(RuleSeat, "the seats of %s: %v", address, err)
		}
		for _, id := range held {
			seats[address+": "+id]++
		}
	}
	for _, seat := range slices.Sorted(maps.Keys(seats)) {
		if seats[seat] != 0 {
			r.violate(RuleSeat, "%s has %+d seats beside those of its ticket", seat, seats[seat])
		}
	}
}
