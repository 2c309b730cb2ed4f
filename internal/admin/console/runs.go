package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

const (
	// runRows is how many runs a table has.
	runRows = 50
	// largestPage is the largest page of the API.
	largestPage = 1000
	// sortedPages is how many such pages of stored runs are sorted by time together. The API has them
	// in the order of their addresses.
	sortedPages = 5
)

type runsPage struct {
	Function, Prefix, State, Since, Until string
	States                                []string  // to choose from
	Stored, Ended                         *runTable // from the states of addresses, and from the history; nil if not asked for
	OnlyStored                            bool      // ended runs come from the states too
	FirstPage, StoredPage                 string    // links
}

type runTable struct {
	adminapi.EndedRunList
	MayLackRetries bool
	IsPart         bool // the runs are sorted only within a part of the addresses
	Next           string
}

// runs lists the runs that are under way and those that have ended, each the newest first.
func runs(r *request) error {
	page := runsPage{
		Function: r.query("function"), Prefix: r.query("prefix"), State: r.query("state"), Since: r.query("since"), Until: r.query("until"),
		States: []string{workflow.Running, retrying, workflow.Failed, workflow.Cancelled, workflow.Done}, OnlyStored: r.query("stored") != "",
	}
	return r.showList("runs", "Workflows", &page, page.read(r))
}

func (p *runsPage) read(r *request) error {
	from, badFrom := parseTime(p.Since)
	to, badTo := parseTime(p.Until)
	if err := cmp.Or(checkFilter(p.Function), badFrom, badTo); err != nil {
		return err
	}
	in := adminapi.RunsInput{Function: p.Function, Prefix: p.Prefix, State: p.State, From: from, To: to, Cursor: r.query("cursor")}
	skipsHistory := p.OnlyStored || p.State == workflow.Running || p.State == retrying
	// The states are read BEFORE the history, so that a run which ends meanwhile is in one of them.
	if skipsHistory || p.State == "" && in.Cursor == "" {
		if err := p.readStored(r, in); err != nil {
			return err
		}
	}
	if !skipsHistory {
		if err := p.readEnded(r, in); err != nil {
			return err
		}
	}
	p.StoredPage = runsPath(r, url.Values{"stored": {"yes"}})
	if in.Cursor != "" || r.query("skip") != "" {
		p.FirstPage = runsPath(r, url.Values{})
	}
	return nil
}

// runsPath leads to the list with a query, and with the other filters of this request.
func runsPath(r *request, query url.Values) string {
	for _, name := range []string{"function", "prefix", "state", "since", "until", "stored"} {
		if value := r.query(name); value != "" && !query.Has(name) {
			query.Set(name, value)
		}
	}
	return "/workflows?" + query.Encode()
}

// parseTime reads an age or a time. An empty text is the zero time.
func parseTime(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if age, err := time.ParseDuration(text); err == nil && age >= 0 {
		return time.Now().Add(-age), nil
	}
	if at, ok := protocol.ParseZonedTime(text); ok {
		return at, nil
	}
	for _, layout := range []string{time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		if at, err := time.Parse(layout, text); err == nil {
			return at, nil
		}
	}
	return time.Time{}, &failure{Status: http.StatusUnprocessableEntity, Title: "No such time",
		Detail: "give an age like 30m or 48h, or a time in UTC like 2026-01-31 12:00. This is neither: " + shownID(text)}
}

func (p *runsPage) readEnded(r *request, in adminapi.RunsInput) error {
	t := &runTable{}
	p.Ended, in.Limit = t, runRows
	if err := r.get("/runs/ended", in.Values(), &t.EndedRunList); err != nil {
		return err
	}
	if t.Cursor != "" {
		t.Next = runsPath(r, url.Values{"cursor": {t.Cursor}})
	}
	return t.markRetried(r)
}

func (p *runsPage) readStored(r *request, in adminapi.RunsInput) error {
	if !p.OnlyStored || p.State == retrying {
		in.State = workflow.Running
	}
	t := &runTable{}
	if err := t.collect(r, in); err != nil {
		return err
	}
	p.Stored, t.IsPart = t, in.Cursor != "" || t.Cursor != ""
	if p.State == retrying {
		t.Runs = slices.DeleteFunc(t.Runs, func(row workflow.Row) bool { return !row.Retrying && row.State != workflow.Unreadable })
	}
	slices.SortStableFunc(t.Runs, workflow.NewestFirst)
	skip, _ := strconv.Atoi(r.query("skip")) // The first page has none.
	skip = min(max(skip, 0), len(t.Runs))
	end, state := min(skip+runRows, len(t.Runs)), cmp.Or(p.State, in.State)
	if end < len(t.Runs) {
		t.Next = runsPath(r, url.Values{"state": {state}, "cursor": {in.Cursor}, "skip": {strconv.Itoa(end)}})
	} else if t.Cursor != "" {
		t.Next = runsPath(r, url.Values{"state": {state}, "cursor": {t.Cursor}})
	}
	t.Runs = t.Runs[skip:end]
	return t.markRetried(r)
}

// collect reads up to sortedPages of stored runs.
func (t *runTable) collect(r *request, in adminapi.RunsInput) error {
	in.Limit = largestPage
	for range sortedPages {
		var stored adminapi.StoredRunList
		if err := r.get("/runs/stored", in.Values(), &stored); err != nil {
			return err
		}
		for _, a := range stored.Addresses {
			t.Runs = append(t.Runs, a.Runs...)
		}
		in.Cursor, t.Cursor, t.Missing = stored.Cursor, stored.Cursor, stored.Missing
		if t.Cursor == "" || len(t.Missing) > 0 {
			break
		}
	}
	return nil
}

// markRetried notes what has become of the runs that were retried. It reads one page of each list, so that the console answers soon.
func (t *runTable) markRetried(r *request) error {
	if !slices.ContainsFunc(t.Runs, workflow.MayBeRetried) {
		return nil
	}
	var stored adminapi.StoredRunList
	var ended adminapi.EndedRunList
	in := adminapi.RunsInput{Function: r.query("function"), Prefix: r.query("prefix"), Retried: true, Limit: largestPage}
	if err := r.get("/runs/stored", in.Values(), &stored); err != nil {
		return err
	}
	in.From = slices.MinFunc(t.Runs, func(a, b workflow.Row) int { return a.Time.Compare(b.Time) }).Time
	if err := r.get("/runs/ended", in.Values(), &ended); err != nil {
		return err
	}
	retries := workflow.Retries{}
	retries.Add(ended.Runs...)
	for _, a := range stored.Addresses {
		retries.Add(a.Runs...)
	}
	retries.Mark(t.Runs)
	t.MayLackRetries = stored.Cursor != "" || ended.Cursor != "" || len(stored.Missing) > 0 || len(ended.Gaps) > 0
	return nil
}
