package adminapi

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// RunsInput are the parameters of /runs/ended and /runs/stored.
type RunsInput struct {
	Function string    `query:"function" doc:"Only the runs of this workflow, namespace/name" pattern:"/" patternDescription:"namespace/name"`
	Prefix   string    `query:"prefix" doc:"Only those whose id begins with this"`
	State    string    `query:"state" doc:"Only those in this state" enum:"running,done,failed,cancelled"`
	Reason   string    `query:"reason" doc:"Only those whose reason contains this; needs the role read-payloads"`
	Retried  bool      `query:"retried" doc:"Only the rows that follow a retry, which tell what has become of failed runs"`
	From     time.Time `query:"from" doc:"Only those that ended, or began to wait, at this time or later"`
	To       time.Time `query:"to" doc:"Only those that did so before this time"`
	Limit    int       `query:"limit" doc:"Most entries in the answer" minimum:"1" maximum:"1000" default:"100"`
	Cursor   string    `query:"cursor" doc:"The cursor of the page before; empty for the first page"`
}

// EndedRunList is the answer of /runs/ended.
type EndedRunList struct {
	Runs    []workflow.Row   `json:"runs" nullable:"false"`
	Gaps    []control.RunGap `json:"gaps" nullable:"false" doc:"Selected times for which the history is known to be incomplete. Each page can have some"`
	Begins  time.Time        `json:"begins,omitzero" required:"false" doc:"On the last page: where the history begins, unless it begins with the application"`
	Cursor  string           `json:"cursor,omitempty" doc:"Where the next page begins; absent on the last page. A page that took too long is shorter, and may be empty"`
	Missing []Missing        `json:"missing" nullable:"false" doc:"On the first page: workers that did not tell whether they record their runs"`
}

// StoredRunList is the answer of /runs/stored.
type StoredRunList struct {
	Addresses  []control.AddressRuns `json:"addresses" nullable:"false"`
	Partitions []int32               `json:"partitions" nullable:"false" doc:"The partitions that were searched"`
	Cursor     string                `json:"cursor,omitempty" doc:"Where the next page begins; absent on the last page. A page may be empty"`
	Missing    []Missing             `json:"missing" nullable:"false"`
}

// historyTime bounds the reading of a page of the history, if brokers do not answer.
const historyTime = 5 * time.Second

func (s *Server) addRuns() {
	huma.Register(s.api, s.read("listEndedRuns", "/runs/ended", "The history of the runs of workflows, the newest first", access.View), s.endedRuns)
	huma.Register(s.api, s.read("listStoredRuns", "/runs/stored", "The runs of workflows that the states of addresses know of", access.View), s.storedRuns)
	huma.Register(s.api, s.read("listFailedRuns", "/runs/failed", "The unexpected failures of the last hour that nobody has retried", access.View), s.failedRuns)
	huma.Register(s.api, s.read("countRuns", "/runs/counts", "How many runs of each workflow are running, retrying or failed", access.View), s.runCounts)
}

// endedRuns is answered by the worker that is asked. The others only tell what they have left out of the history. They are asked first, because
// a worker forgets a gap once the topic has it.
func (s *Server) endedRuns(ctx context.Context, in *RunsInput) (*body[EndedRunList], error) {
	q, err := in.query(ctx)
	if err != nil {
		return nil, err
	}
	answer := EndedRunList{Runs: []workflow.Row{}, Gaps: []control.RunGap{}, Missing: []Missing{}}
	var after *int64
	if in.Cursor != "" {
		offset, err := strconv.ParseInt(in.Cursor, 10, 64)
		if err != nil || offset < 0 {
			return nil, huma.Error422UnprocessableEntity(fmt.Sprintf("cursor %q is none that an answer had: leave it out to begin anew", in.Cursor))
		}
		after = &offset
	} else if err := s.addRunGaps(ctx, &q, &answer); err != nil || senderOf(ctx).forwarded {
		return &body[EndedRunList]{answer}, err
	}
	limited, cancel := context.WithTimeout(ctx, historyTime)
	defer cancel()
	page, err := s.worker.EndedRuns(limited, q, after)
	if err != nil {
		return nil, problem("list the runs", err)
	}
	hidePayloads(ctx, page.Runs)
	answer.Runs, answer.Gaps, answer.Begins = append(answer.Runs, page.Runs...), append(answer.Gaps, page.Gaps...), page.Begins
	if page.Next != nil {
		answer.Cursor = strconv.FormatInt(*page.Next, 10)
	}
	return &body[EndedRunList]{answer}, nil
}

func (s *Server) addRunGaps(ctx context.Context, q *control.RunQuery, answer *EndedRunList) error {
	parts, missing, err := ask(ctx, s, list(Prefix+"/runs/ended").to(whoAnswers), func(ctx context.Context) (EndedRunList, error) {
		gaps, err := s.worker.RunGaps(ctx)
		return EndedRunList{Gaps: gaps}, err
	})
	for i := range parts {
		answer.Gaps = append(answer.Gaps, slices.DeleteFunc(parts[i].list.Gaps, func(g control.RunGap) bool { return !q.Overlaps(g.From, g.To) })...)
	}
	answer.Missing = append(answer.Missing, missing...)
	return err
}

func (s *Server) storedRuns(ctx context.Context, in *RunsInput) (*body[StoredRunList], error) {
	q, err := in.query(ctx)
	if err != nil {
		return nil, err
	}
	after, err := parseCursor(in.Cursor)
	if err != nil {
		return nil, err
	}
	parts, missing, err := ask(ctx, s, list(Prefix+"/runs/stored?"+in.Values().Encode()), func(ctx context.Context) (StoredRunList, error) {
		page, err := s.worker.StoredRuns(ctx, q, after)
		for _, a := range page.Addresses {
			hidePayloads(ctx, a.Runs)
		}
		return StoredRunList{Addresses: page.Addresses, Partitions: page.Partitions, Cursor: cursorOf(page.Next)}, err
	})
	if err != nil {
		return nil, err
	}
	answer := StoredRunList{Partitions: []int32{}, Missing: missing}
	all := merger[control.AddressRuns, protocol.Address]{place: control.AddressRuns.Address, compare: protocol.CompareAddresses}
	for i := range parts {
		next, err := parseCursor(parts[i].list.Cursor)
		if err != nil {
			return nil, err
		}
		all.add(parts[i].list.Addresses, next)
		answer.Partitions = append(answer.Partitions, parts[i].list.Partitions...)
	}
	rows, end := all.page(in.Limit)
	answer.Addresses, answer.Cursor = rows, cursorOf(end)
	if !senderOf(ctx).forwarded {
		answer.Missing = s.withUnsearched(missing, answer.Partitions)
	}
	return &body[StoredRunList]{answer}, nil
}

// hidePayloads takes from rows what only callers who may read states may see.
func hidePayloads(ctx context.Context, rows []workflow.Row) {
	if senderOf(ctx).Role >= access.ReadPayloads {
		return
	}
	for i := range rows {
		rows[i].Reason, rows[i].Step, rows[i].LastError, rows[i].Waits, rows[i].Hidden = "", "", "", nil, true
	}
}

func (in *RunsInput) query(ctx context.Context) (q control.RunQuery, err error) {
	if in.Reason != "" && senderOf(ctx).Role < access.ReadPayloads {
		return q, huma.Error403Forbidden("selecting runs by their reason needs the role read-payloads")
	}
	return control.RunQuery{
		Function: in.Function, Prefix: in.Prefix, State: in.State, Reason: in.Reason, From: in.From, To: in.To, Retried: in.Retried,
		Limit: in.Limit, Until: time.Now().Add(searchTime),
	}, nil
}

// Values returns the parameters that are set.
func (in *RunsInput) Values() url.Values {
	values := url.Values{}
	for name, value := range map[string]string{"function": in.Function, "prefix": in.Prefix, "state": in.State, "reason": in.Reason, "cursor": in.Cursor} {
		if value != "" {
			values.Set(name, value)
		}
	}
	for name, at := range map[string]time.Time{"from": in.From, "to": in.To} {
		if !at.IsZero() {
			values.Set(name, at.Format(time.RFC3339Nano))
		}
	}
	if in.Retried {
		values.Set("retried", "true")
	}
	if in.Limit > 0 {
		values.Set("limit", strconv.Itoa(in.Limit))
	}
	return values
}
