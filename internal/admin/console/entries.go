package console

import (
	"net/http"
	"net/url"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// mapPage is a page of the entries of a map.
type mapPage struct {
	Function, ID string
	adminapi.EntryList
	From string // the key that the user has searched from
	Back string // the path of this page
}

func mapEntries(r *request) error {
	page := mapPage{Function: r.query("function"), ID: r.query("id"), From: r.query("from"), Back: r.http.URL.RequestURI()}
	if err := checkFunction(page.Function); err != nil {
		return err
	}
	path, query := at(page.Function, page.ID, "state", r.query("name"), "entries")
	query.Set("from", page.From)
	query.Set("cursor", r.query("cursor"))
	if err := r.get(path, query, &page.EntryList); err != nil {
		return err
	}
	return r.show("map", page.Name+" · "+shownID(page.ID), &page)
}

// findEntries leads to the page that begins at a key. Its form is posted, because a browser would
// change the line ends in an id that is a field of its own.
func findEntries(r *request) error {
	form, err := r.form()
	if err != nil {
		return err
	}
	http.Redirect(r.w, r.http, "/map?"+form.Encode(), http.StatusSeeOther)
	return nil
}

// entryPage is the form for one entry.
type entryPage struct {
	Function, ID, Name string
	New                bool
	Entry              control.MapEntry
}

func editEntry(r *request) error {
	if err := r.mayOperate(); err != nil {
		return err
	}
	page := entryPage{Function: r.query("function"), ID: r.query("id"), Name: r.query("name"), New: !r.http.URL.Query().Has("key")}
	if page.New {
		return r.show("entry", "New entry", &page)
	}
	if err := r.do(ofEntry(ofAddress(http.MethodGet, "state", "name"))(r.http.URL.Query()), &page.Entry); err != nil {
		return err
	}
	return r.show("entry", shownID(page.Entry.Key)+" · "+page.Name, &page)
}

// ofEntry turns the call for a state into that for the entry which the form names.
func ofEntry(ofState func(url.Values) call) func(url.Values) call {
	return func(form url.Values) call {
		c := ofState(form)
		c.path += "/entry"
		c.query["key"] = form["key"]
		return c
	}
}

// mapPath leads to the first page of a map.
func mapPath(function, id, name string) string {
	return "/map?" + url.Values{"function": {function}, "id": {id}, "name": {name}}.Encode()
}
