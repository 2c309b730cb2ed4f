package console

import (
	"net/http"
	"net/url"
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
	page.Changes, page.Next = audit.Changes, nextPage("/changes", query, audit.Cursor)
	return r.show("changes", "Changes", &page)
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

// begin begins an operation, first as one that changes nothing, and leads to its page.
func begin(r *request) error {
	if err := readForm(r.w, r.http, maxForm); err != nil {
		return err
	}
	form := r.http.PostForm
	if id := form.Get("cancel"); id != "" {
		return r.follow(call{method: http.MethodPost, path: "/operations/" + url.PathEscape(id) + "/cancel"})
	}
	filter := map[string]string{}
	for _, name := range []string{"function", "prefix", "status", "reason", "from", "to"} {
		if value := form.Get(name); value != "" {
			filter[name] = value
		}
	}
	return r.follow(call{method: http.MethodPost, path: "/operations",
		body: map[string]any{"action": form.Get("action"), "filter": filter, "dryRun": form.Get("sure") == ""}})
}

// follow makes a call whose answer is an operation, and shows that.
func (r *request) follow(c call) error {
	var op adminapi.Operation
	if err := r.do(c, &op); err != nil {
		return err
	}
	http.Redirect(r.w, r.http, operationPath(op.ID), http.StatusSeeOther)
	return nil
}

func operationPath(id string) string { return "/operation?" + url.Values{"id": {id}}.Encode() }

// optionalTime is a time for a field of a form, empty if there is none.
func optionalTime(t *time.Time) string {
	if t == nil {
		return ""
	}
	return t.Format(time.RFC3339Nano)
}
