package console

import (
	"net/http"
	"net/url"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// revertPage offers the states that can be brought back, if not all can.
type revertPage struct {
	Function, ID, To string
	States           []string
	Lost             []control.PastState
}

// revert brings back the state of a time. It never leaves a state out by itself, because the others may depend on that one.
func revert(r *request, form url.Values) error {
	c := ofAddress(http.MethodPost, "revert")(form)
	c.query.Set("to", form.Get("to"))
	for _, chosen := range form["state"] {
		name, _ := url.ParseQuery(chosen) // The API refuses the empty name of one that cannot be read.
		c.query.Add("state", name.Get("name"))
	}
	if form.Has("state") || form.Has("sure") {
		return r.changeIfSure(form, c)
	}
	page, err := r.revertible(form)
	if err != nil {
		return r.leadBack(form, err)
	}
	if len(page.Lost) == 0 && !form.Has("chosen") {
		return r.changeIfSure(form, c)
	}
	if form.Has("chosen") {
		r.problem = "Nothing was changed: choose at least one state."
	}
	return r.show("revert", "Choose the states", page)
}

func (r *request) revertible(form url.Values) (*revertPage, error) {
	page := &revertPage{Function: form.Get("function"), ID: form.Get("id"), To: form.Get("to")}
	var then, now adminapi.StateList
	path, query := at(page.Function, page.ID, "state")
	if err := r.get(path, query, &now); err != nil {
		return nil, err
	}
	query.Set("at", page.To)
	if err := r.get(path, query, &then); err != nil {
		return nil, err
	}
	for _, s := range then.Past {
		if s.Basis == control.BasisUnknown {
			page.Lost = append(page.Lost, s)
		} else if s.Value == nil || s.Value.Type != workflow.PageType { // Pages come back with their journal.
			page.States = append(page.States, s.Name)
		}
	}
	for _, s := range now.State { // One that had no value then is deleted.
		if s.Value.Type != workflow.PageType && !slices.ContainsFunc(then.Past, func(p control.PastState) bool { return p.Name == s.Name }) {
			page.States = append(page.States, s.Name)
		}
	}
	slices.Sort(page.States)
	return page, nil
}
