package console

import (
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// updateHeader is on the requests by which a page keeps itself up to date.
const updateHeader = "Statefun-Update"

const (
	// callRows is how many calls a page has, and callParts how many inputs, messages or entries of a map it shows of one.
	callRows, callParts = "20", 5
	callTime            = "2006-01-02 15:04:05.000"
)

// callsPart is the table of the recorded calls of an address. It is not kept up to date: each look searches the topic, and a row must not
// move while somebody reaches for its button.
type callsPart struct {
	Rows    []callRow
	Older   string // cursor of the next page
	Paged   bool   // it is not the first page
	Refusal string // why there is no table
}

// callRow is a call or a gap.
type callRow struct {
	Gap string
	adminapi.RecordedCall
	MoreInputs, MoreSent int
	// Left is a time at which the address had the state that the call has left; empty: the call wrote nothing.
	Left string
}

// recordedCalls never fails the page, which is needed most when something is wrong with Kafka.
func recordedCalls(r *request, function, id string) *callsPart {
	if r.http.Header.Get(updateHeader) != "" {
		return nil
	}
	path, query := at(function, id, "calls")
	query.Set("limit", callRows)
	query.Set("cursor", r.query("calls"))
	var list adminapi.CallList
	if err := r.get(path, query, &list); err != nil {
		if f := new(failure); errors.As(err, &f) && f.Status == http.StatusNotFound {
			return &callsPart{Refusal: "There are none: " + adminapi.WhyNoCalls(f.Detail) + "."}
		}
		return &callsPart{Refusal: "They cannot be shown: " + err.Error() + "."}
	}
	return &callsPart{Rows: callRowsOf(list.Calls, list.Gaps), Older: list.Cursor, Paged: r.query("calls") != ""}
}

// callRowsOf puts each gap in its place among the calls.
func callRowsOf(calls []adminapi.RecordedCall, gaps []control.Gap) (rows []callRow) {
	for len(calls)+len(gaps) > 0 {
		if len(gaps) > 0 && (len(calls) == 0 || gaps[0].Later(calls[0].Time)) {
			rows, gaps = append(rows, callRow{Gap: gaps[0].Sentence(clock)}), gaps[1:]
			continue
		}
		c := calls[0]
		row := callRow{RecordedCall: c, MoreInputs: max(len(c.Inputs)-callParts, 0), MoreSent: max(len(c.Sent)-callParts, 0)}
		row.Inputs, row.Sent = c.Inputs[:min(len(c.Inputs), callParts)], c.Sent[:min(len(c.Sent), callParts)]
		for i, m := range row.Maps {
			row.Maps[i].Entries = m.Entries[:min(len(m.Entries), callParts)]
		}
		if slices.ContainsFunc(c.State, func(s adminapi.CallState) bool { return s.Written }) {
			row.Left = c.Time.Add(time.Microsecond).Format(time.RFC3339Nano)
		}
		rows, calls = append(rows, row), calls[1:]
	}
	return rows
}

func clock(t time.Time) string { return t.UTC().Format(callTime) }
