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
	// Unproven are the promises whose case has not happened. Only the whole suite is held to them.
	Unproven []string `json:"unproven,omitempty"`
}

func (r report) good() bool {
	return r.Bad == 0 && len(r.Unproven) == 0 && !slices.ContainsFunc(r.Simulations, func(o outcome) bool { return !o.good() })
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
	for _, c := range r.Totals.checked() {
		fmt.Fprintf(t, "%s\t%d\t\n", c.what, c.n)
	}
	r.writeBrokers(t)
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\n%d runs from seed %d: %d good, %d bad\n", len(r.Runs), r.Seed, len(r.Runs)-r.Bad, r.Bad)
	r.writeSimulations(w)
	for _, what := range r.Unproven {
		fmt.Fprintf(w, "UNPROVEN, because no run had any: %s\n", what)
	}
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
