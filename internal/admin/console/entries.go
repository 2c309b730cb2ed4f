package console

import (
	"net/http"
	"net/url"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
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
	page.Name = r.query("name")
	return r.showList("map", page.Name+" · "+shownID(page.ID), &page, r.get(path, query, &page.EntryList))
}

// findEntries leads to the page that begins at a key. Its form is posted, because a browser would
// change the line ends in an id that is a field of its own.
func findEntries(r *request) error {
	form, err := r.form(maxForm)
	if err != nil {
		return err
	}
	http.Redirect(r.w, r.http, "/map?"+form.Encode(), http.StatusSeeOther)
	return nil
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
