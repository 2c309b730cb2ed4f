package main

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// report is what the suite prints in the end.
type report struct {
	Seed    uint64         `json:"seed"`
	Runs    []outcome      `json:"runs"`
	Faults  map[string]int `json:"faults"`
	Brokers map[string]int `json:"runsByBroker"`
	Totals  figures        `json:"totals"`
	Bad     int            `json:"badRuns"`
	// Simulations are the batches of the engine's simulation, and Foreign counts the results that were made on another version of the checkout.
	Simulations []outcome `json:"simulations,omitempty"`
	Foreign     int       `json:"resultsOfOtherVersions,omitempty"`
}

func (r report) good() bool {
	return r.Bad == 0 && !slices.ContainsFunc(r.Simulations, func(o outcome) bool { return !o.good() })
}

func newReport(from options, runs []outcome) report {
	r := report{Seed: from.Seed, Runs: runs, Faults: map[string]int{}, Brokers: map[string]int{}}
	for i := range runs {
		o := &runs[i]
		r.Brokers[o.Broker]++
		r.Totals.add(o.Figures)
		if !o.good() {
			r.Bad++
		}
		for _, f := range o.Plan.Faults {
			r.Faults[f.Kind]++
		}
		for kind, n := range o.Missed {
			r.Faults[kind] -= n
		}
	}
	return r
}

func (r report) writeJSON(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(r)
}

const mostShown = 8 // violations of one run in the text

func (r report) writeText(w io.Writer) error {
	for i := range r.Runs {
		r.Runs[i].writeBad(w)
	}
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(t, "\nFAULT\tINJECTED\t")
	total := 0
	for _, k := range catalogue {
		if n := r.Faults[k.name]; n > 0 {
			total += n
			fmt.Fprintf(t, "%s\t%d\t%s\n", k.name, n, k.text)
		}
	}
	fmt.Fprintf(t, "all\t%d\t\n\nCHECKED\t\t\n", total)
	r.writeChecked(t)
	r.writeBrokers(t)
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\n%d runs from seed %d: %d good, %d bad\n", len(r.Runs), r.Seed, len(r.Runs)-r.Bad, r.Bad)
	r.writeSimulations(w)
	if r.Foreign > 0 {
		fmt.Fprintf(w, "%d of the good results are from another version of the checkout\n", r.Foreign)
	}
	return err
}

func (r report) writeSimulations(w io.Writer) {
	bad := 0
	for _, o := range r.Simulations {
		if !o.good() {
			bad++
			fmt.Fprintf(w, "a simulation has failed\n  repeat: %s\n  log: %s\n", o.Repeat, o.Folder)
		}
	}
	if n := len(r.Simulations); n > 0 {
		fmt.Fprintf(w, "%d batches of simulations: %d good, %d bad\n", n, n-bad, bad)
	}
}

func (r report) writeBrokers(w io.Writer) {
	fmt.Fprintln(w, "\nBROKER\tRUNS\t")
	for _, name := range kindNames() {
		if n := r.Brokers[name]; n > 0 {
			fmt.Fprintf(w, "%s\t%d\t\n", name, n)
		}
	}
}

func (o *outcome) writeBad(w io.Writer) {
	if o.good() {
		return
	}
	fmt.Fprintf(w, "\nseed %d on Kafka %s: %s\n  repeat: %s\n  logs: %s\n", o.Plan.Seed, o.Broker, o.Plan, o.Repeat, o.Folder)
	if o.Error != "" {
		fmt.Fprintf(w, "  could not run: %s\n", o.Error)
	}
	for i, v := range o.Violations {
		if i == mostShown {
			fmt.Fprintf(w, "  … and %d more\n", len(o.Violations)-mostShown)
			break
		}
		fmt.Fprintf(w, "  %s: %s\n", v.Rule, v.Text)
	}
}

// writeChecked adds a row to the table for each thing that the audits have counted.
func (r report) writeChecked(t io.Writer) {
	f := r.Totals
	for _, line := range []struct {
		what string
		n    int
	}{
		{"inputs, each with its effects exactly once", f.Inputs},
		{"pairs of messages of one sender and target in order", f.Orders},
		{"cancelled messages that stayed away", f.Cancelled},
		{"cancellations too late to tell", f.Undecided},
		{"deadlines and windows whose records were in time, each with the result of a run without faults", f.InTime},
		{"deadlines and windows whose records were written too late to tell", f.TooLate},
		{"deadlines without a payment, each with its timer", f.Unpaid},
		{"operations on maps, each with the result of a plain sorted map", f.Operations},
		{"entries of maps in the changelog against that map", f.MapEntries},
		{"appends that were told to be durable, among the inputs", f.Appended},
		{"appends of which nobody knows, there or not", f.Doubtful},
		{"appends that were refused, and stayed away", f.Refused},
		{"changes by an operator, each made once", f.Changes},
		{"changes that were refused, and not made", f.Denied},
		{"changes of which nobody knows, made or not", f.Open},
		{"dead letters replayed, each once", f.Replayed},
		{"dead letters dropped, and never processed", f.Dropped},
		{"deliveries to the sink, each entry in order and under one id", f.Delivered},
		{"deliveries that came again", f.Again},
		{"requests to an HTTP service, each with one effect and one answer, in order", f.Asked},
		{"effects of requests that came again, under the same key", f.AskedAgain},
		{"requests of web clients, each with one effect and the answer that was committed", f.Web},
		{"answers to web clients that were asked for again, and were the same", f.WebAgain},
		{"requests of web clients that were refused, and stayed away", f.WebRefused},
		{"runs of a workflow, each with one result", f.Trips},
		{"of these, approved before the date of their time-out, and not timed out", f.Punctual},
		{"runs that the topic of runs has once, with their state", f.Listed},
		{"changelog records with a page of a journal", f.Pages},
		{"steps, each under one key and on the committed result of the step before", f.Steps},
		{"other results of these steps, on which nothing has acted", f.Replaced},
		{"attempts of steps that failed", f.StepFails},
		{"tickets of its first version, each with its seats", f.OldTickets},
		{"tickets of its second version, each with its seats", f.NewTickets},
		{"charges, each made once", f.Charges},
		{"of these, refunded after a cancellation", f.Refunds},
		{"requests to the bank that came again, under the same key", f.BankAgain},
		{"calls that the first version refused, for runs of the second", f.Misfits},
		{"ingress records that their log has lost, done once or not at all", f.CutOff},
		{"rows of states after transfers, each there and the same", f.Carried},
		{"commit markers that Kafka left out, and workers had written", f.Commits},
		{"abort markers that Kafka left out, and workers had written", f.Aborts},
		{"probes of commits and timers beside a plain producer, under a slow or silent broker", f.Probes},
		{"times that status --check failed while work stood still", f.Alarms},
		{"times that status --check passed after faults", f.Healthy},
		{"kills of workers", f.Kills},
		{"workers that others removed from the group", f.Removed},
		{"of these, workers that lived", f.Mistaken},
		{"function processes that took many calls in one request", f.Shared},
		{"changelog records", f.Rows},
		{"states in the changelog against functions", f.States},
		{"partitions on disks against the changelog", f.Stores},
		{"rows on disks against the changelog", f.Stored},
		{"rows restored on an empty disk against the folders", f.Restored},
		{"changes of leader of the application's partitions", f.Moved},
		{"changes of leader of Kafka's own partitions", f.Internal},
	} {
		fmt.Fprintf(t, "%s\t%d\t\n", line.what, line.n)
	}
}
