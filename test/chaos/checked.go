package main

// checkCount is how often the audits have checked one thing.
type checkCount struct {
	what string
	n    int
	// required marks a count that stands for a promise. A check proves nothing unless its case has
	// happened, so the whole suite fails if such a count is 0.
	required bool
}

// unproven returns the promises whose case has not happened.
func (f figures) unproven() (all []string) {
	for _, c := range f.checked() {
		if c.required && c.n == 0 {
			all = append(all, c.what)
		}
	}
	return all
}

// checked returns all that the audits have counted, in the order of the report.
func (f figures) checked() []checkCount {
	const required, byChance = true, false
	return []checkCount{
		{"inputs, each with its effects exactly once", f.Inputs, required},
		{"pairs of messages of one sender and target in order", f.Orders, required},
		{"cancelled messages that stayed away", f.Cancelled, required},
		{"cancellations too late to tell", f.Undecided, byChance},
		{"deadlines and windows whose records were in time, each with the result of a run without faults", f.InTime, required},
		{"deadlines and windows whose records were written too late to tell", f.TooLate, byChance},
		{"deadlines without a payment, each with its timer", f.Unpaid, required},
		{"operations on maps, each with the result of a plain sorted map", f.Operations, required},
		{"entries of maps in the changelog against that map", f.MapEntries, required},
		{"appends that were told to be durable, among the inputs", f.Appended, required},
		{"appends of which nobody knows, there or not", f.Doubtful, byChance},
		{"appends that were refused, and stayed away", f.Refused, required},
		{"changes by an operator, each made once", f.Changes, required},
		{"changes that were refused, and not made", f.Denied, required},
		{"changes of which nobody knows, made or not", f.Open, byChance},
		{"dead letters replayed, each once", f.Replayed, required},
		{"dead letters dropped, and never processed", f.Dropped, required},
		{"deliveries to the sink, each entry in order and under one id", f.Delivered, required},
		{"deliveries that came again", f.Again, required},
		{"requests to an HTTP service, each with one effect and one answer, in order", f.Asked, required},
		{"effects of requests that came again, under the same key", f.AskedAgain, required},
		{"requests of web clients, each with one effect and the answer that was committed", f.Web, required},
		{"answers to web clients that were asked for again, and were the same", f.WebAgain, required},
		{"requests of web clients that were refused, and stayed away", f.WebRefused, required},
		{"runs of a workflow, each with one result", f.Trips, required},
		{"of these, approved before the date of their time-out, and not timed out", f.Punctual, required},
		{"runs that the topic of runs has once, with their state", f.Listed, required},
		{"changelog records with a page of a journal", f.Pages, required},
		{"steps, each under one key and on the committed result of the step before", f.Steps, required},
		{"other results of these steps, on which nothing has acted", f.Replaced, required},
		{"attempts of steps that failed", f.StepFails, required},
		{"tickets of its first version, each with its seats", f.OldTickets, required},
		{"tickets of its second version, each with its seats", f.NewTickets, required},
		{"charges, each made once", f.Charges, required},
		{"charges that were refunded after a cancellation", f.Refunds, required},
		{"requests to the bank that came again, under the same key", f.BankAgain, required},
		{"calls that the first version refused, for runs of the second", f.Misfits, required},
		{"ingress records that their log has lost, done once or not at all", f.CutOff, required},
		{"rows of states after transfers, each there and the same", f.Carried, required},
		{"markers that Kafka left out, and workers had written", f.Commits + f.Aborts, required},
		{"of these, abort markers", f.Aborts, byChance},
		{"probes of commits and timers beside a plain producer, under a slow or silent broker", f.Probes, required},
		{"times that status --check failed while work stood still", f.Alarms, required},
		{"times that status --check passed after faults", f.Healthy, required},
		{"kills of workers", f.Kills, required},
		{"workers that others removed from the group", f.Removed, required},
		{"of these, workers that lived", f.Mistaken, byChance},
		{"function processes that took many calls in one request", f.Shared, required},
		{"changelog records", f.Rows, required},
		{"states in the changelog against functions", f.States, required},
		{"partitions on disks against the changelog", f.Stores, required},
		{"rows on disks against the changelog", f.Stored, required},
		{"rows restored on an empty disk against the folders", f.Restored, required},
		{"changes of leader of the application's partitions", f.Moved, required},
		{"changes of leader of Kafka's own partitions", f.Internal, required},
	}
}
