package console

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

type changesPage struct {
	Operations adminapi.OperationList
	Changes    []control.AuditEntry
	Next       string
	First      bool
}

// changes shows what was changed: in bulk, and one by one.
func changes(r *request) error {
	page := changesPage{First: r.query("cursor") == ""}
	if err := r.get("/operations", nil, &page.Operations); err != nil {
		return err
	}
	query := r.pageQuery()
	var audit adminapi.AuditList
	if err := r.get("/audit", query, &audit); err != nil {
		return err
	}
	page.Changes, page.Next = joinWorkers(audit.Changes), nextPage("/changes", query, audit.Cursor)
	return r.show("changes", "Changes", &page)
}

// sameChange is how far apart the workers may have made one change of a function.
const sameChange = 10 * time.Second

// joinWorkers makes one row of a change of a function, for which each worker writes its own.
func joinWorkers(all []control.AuditEntry) (rows []control.AuditEntry) {
	for _, e := range all {
		if n := len(rows); n > 0 && e.Function != "" {
			last := &rows[n-1]
			if last.Sentence() == e.Sentence() && last.Time.Sub(e.Time).Abs() < sameChange && !slices.Contains(strings.Split(last.Worker, ", "), e.Worker) {
				last.Worker += ", " + e.Worker
				continue
			}
		}
		rows = append(rows, e)
	}
	return rows
}

type operationPage struct {
	adminapi.Operation
	Failures []adminapi.OperationFailure
	Letters  bool // it changes dead letters, not addresses
}

func operation(r *request) error {
	var page operationPage
	path := "/operations/" + url.PathEscape(r.query("id"))
	if err := r.get(path, nil, &page.Operation); err != nil {
		return err
	}
	var failures adminapi.OperationFailures
	if err := r.get(path+"/failures", url.Values{"limit": {pageRows}}, &failures); err != nil {
		return err
	}
	page.Failures, page.Letters = failures.Failures, page.Action == "replay" || page.Action == "drop"
	return r.show("operation", page.Title(), &page)
}

// Title says what the operation does.
func (p *operationPage) Title() string {
	what := map[string]string{"retry": "Retry addresses", "skip": "Skip the first message of addresses", "pause": "Pause addresses", "resume": "Resume addresses",
		"replay": "Replay dead letters", "drop": "Drop dead letters"}[p.Action]
	if p.DryRun {
		return what + ": what would happen"
	}
	return what
}

// Tried is how many it is done with.
func (p *operationPage) Tried() int { return p.Done + p.Settled + p.Failed }

// begin begins a dry run, confirms one or cancels an operation, and leads to the page of the operation.
func begin(r *request, form url.Values) error {
	filter := map[string]string{}
	for _, name := range []string{"function", "prefix", "status", "reason"} {
		if value := form.Get(name); value != "" {
			filter[name] = value
		}
	}
	c := call{method: http.MethodPost, path: "/operations", body: map[string]any{"action": form.Get("action"), "filter": filter, "dryRun": true}}
	for _, action := range []string{"cancel", "confirm"} {
		if id := form.Get(action); id != "" {
			c = call{method: http.MethodPost, path: "/operations/" + url.PathEscape(id) + "/" + action}
		}
	}
	var op adminapi.Operation
	if err := r.do(c, &op); err != nil {
		return r.leadBack(form, err)
	}
	http.Redirect(r.w, r.http, operationPath(op.ID), http.StatusSeeOther)
	return nil
}

func operationPath(id string) string { return "/operation?" + url.Values{"id": {id}}.Encode() }
