package adminapi

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// fewFailedRuns is up to how many runs are looked up one by one, which saves a search through all addresses.
const fewFailedRuns = 8

// FailedRunList is the answer of /runs/failed.
type FailedRunList struct {
	Runs       []workflow.Row `json:"runs" nullable:"false" doc:"The newest first. A workflow that has 1,000 here may have more"`
	Unreadable string         `json:"unreadable,omitempty" doc:"Why the topic of runs could not be read to its end"`
	Incomplete string         `json:"incomplete,omitempty" doc:"Why failures of stopped workers may be absent, although the brokers answer"`
	Missing    []Missing      `json:"missing" nullable:"false" doc:"Workers whose failed runs are known only from that topic"`
}

// failedRuns joins two sources. What workers remember needs no topic of runs, and the topic also has
// the runs of workers that have stopped. If the topic falls short, the
// states of addresses stand in for it.
func (s *Server) failedRuns(ctx context.Context, _ *struct{}) (*body[FailedRunList], error) {
	own := func(ctx context.Context) (FailedRunList, error) {
		rows, err := s.worker.OwnFailures(ctx)
		hidePayloads(ctx, rows)
		return FailedRunList{Runs: append([]workflow.Row{}, rows...), Missing: []Missing{}}, err
	}
	var parts []part[FailedRunList]
	var missing []Missing
	var recorded []workflow.Row
	var err, unreadable error
	sideBySide(2, func(i int) {
		if i == 0 {
			parts, missing, err = ask(ctx, s, list(Prefix+"/runs/failed").to(whoAnswers), own)
		} else if !senderOf(ctx).forwarded {
			limited, cancel := context.WithTimeout(ctx, s.allowing(2*answerTime))
			defer cancel()
			recorded, unreadable = s.worker.RecordedFailures(limited)
		}
	})
	if err != nil {
		return nil, err
	}
	if senderOf(ctx).forwarded { // The worker that asks needs the ends of retries too.
		return &body[FailedRunList]{parts[0].list}, nil
	}
	ends := workflow.LatestEnds{}
	ends.Add(recorded...)
	for i := range parts {
		ends.Add(parts[i].list.Runs...)
	}
	answer := FailedRunList{Missing: append([]Missing{}, missing...)}
	late := errors.Is(unreadable, context.DeadlineExceeded) && s.brokersAreSlow()
	if late || errors.Is(unreadable, control.ErrNoHistory) || errors.Is(unreadable, control.ErrPartialHistory) {
		answer.Incomplete = s.addStoredFailures(ctx, ends, unreadable, missing)
	} else if unreadable != nil {
		answer.Unreadable = unreadable.Error()
	}
	failed := slices.DeleteFunc(slices.SortedFunc(maps.Values(ends), workflow.NewestFirst), func(r workflow.Row) bool { return !r.Unexpected })
	answer.Runs = append([]workflow.Row{}, s.withoutRetried(ctx, failed)...)
	hidePayloads(ctx, answer.Runs)
	return &body[FailedRunList]{answer}, nil
}

// addStoredFailures takes from the states of addresses what the history lacks, and returns why failures
// may still be absent. States have only a run's own time, which lags behind in a backlog, so a failure
// that looks old may be recent.
func (s *Server) addStoredFailures(ctx context.Context, ends workflow.LatestEnds, lack error, missing []Missing) (incomplete string) {
	stored := RunCounts{Partial: true}
	if len(missing) == 0 { // A worker that is down must cost its time only once.
		if counts, err := s.runCounts(ctx, nil); err == nil {
			stored = counts.Body
		}
	}
	for i := range stored.Recent {
		row := &stored.Recent[i]
		if known, found := ends[row.RunKey()]; !found || known.Epoch < row.Epoch {
			ends[row.RunKey()] = *row
		}
	}
	hasNoWorkflows := errors.Is(lack, control.ErrNoHistory) && len(stored.Workflows)+len(ends) == 0
	if hasNoWorkflows || !stored.Partial && stored.Others == 0 {
		return ""
	}
	return lack.Error()
}

// unknown is no trouble, because an application may stay without the topic, or be this busy, for ever.
func (l *FailedRunList) unknown() []string {
	if l.Incomplete == "" {
		return nil
	}
	return []string{"it is unknown whether runs of workflows have failed on workers that have stopped since: " + l.Incomplete}
}

// withoutRetried drops the runs that are under way again, which only their addresses know. A run that
// this bounded search does not reach stays in the list until it ends.
func (s *Server) withoutRetried(ctx context.Context, failed []workflow.Row) []workflow.Row {
	var searches []RunsInput
	for function, rows := range byFunction(failed) {
		in := RunsInput{Function: function, State: workflow.Running, Retried: true, Limit: statusRows}
		if len(rows) > fewFailedRuns {
			searches = append(searches, in)
			continue
		}
		for i := range rows {
			in.Prefix = rows[i].ID
			searches = append(searches, in)
		}
	}
	found := make([][]control.AddressRuns, len(searches))
	sideBySide(len(searches), func(i int) {
		if page, err := s.storedRuns(ctx, &searches[i]); err == nil {
			found[i] = page.Body.Addresses
		}
	})
	retries := workflow.Retries{}
	for _, a := range slices.Concat(found...) {
		retries.Add(a.Runs...)
	}
	retries.Mark(failed)
	return slices.DeleteFunc(failed, func(r workflow.Row) bool { return r.Now != "" })
}

func byFunction(rows []workflow.Row) map[string][]workflow.Row {
	groups := map[string][]workflow.Row{}
	for i := range rows {
		groups[rows[i].Function] = append(groups[rows[i].Function], rows[i])
	}
	return groups
}

// failedRunTroubles returns one trouble for each workflow. An unreadable topic is named only if the
// status would otherwise say that all is well, because any trouble with the brokers has that effect.
func failedRunTroubles(failed *FailedRunList, otherwiseWell bool) (list []Trouble) {
	groups := byFunction(failed.Runs)
	for _, function := range slices.Sorted(maps.Keys(groups)) {
		rows := groups[function]
		what := counted(len(rows), "run of "+function+" has", "runs of "+function+" have") + " failed in the last hour"
		if len(rows) >= control.MostFailedRuns || failed.Unreadable != "" || failed.Incomplete != "" {
			what = "at least " + what
		}
		list = append(list, Trouble{
			Kind: TroubleRunsFailed, What: what, Why: rows[0].Reason, Since: &rows[len(rows)-1].Time, Function: function,
			Advice: "Fix the cause, and run statefun-kafka workflows retry. A run is reported here until it is retried, for an hour at most",
		})
	}
	if len(list) == 0 && otherwiseWell && failed.Unreadable != "" {
		list = append(list, Trouble{
			Kind: TroubleRunsFailed, What: "the topic of runs cannot be read, so it is unknown whether runs of workflows have failed",
			Why: failed.Unreadable, Advice: "Ask again; if this stays, run statefun-kafka doctor",
		})
	}
	return list
}
