package console

import (
	"net/http"
	"net/url"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

type addressPage struct {
	control.Address
	State  []control.StateValue
	Inputs adminapi.InputList
	Timers adminapi.TimerList
	Calls  *callsPart // nil in an update
	Run    *runPart   // nil unless the function is a workflow
}

// IsPage reports whether a state is a page of a workflow's steps, which the timeline shows better than its bytes do.
func (*addressPage) IsPage(v control.Value) bool { return v.Type == workflow.PageType }

func address(r *request) error {
	function, id := r.query("function"), r.query("id")
	if err := checkFunction(function); err != nil {
		return err
	}
	var page addressPage
	var state adminapi.StateList
	for _, ask := range []struct {
		part string
		into any
	}{{"", &page.Address}, {"state", &state}, {"inputs", &page.Inputs}, {"timers", &page.Timers}} {
		path, query := at(function, id)
		if ask.part != "" {
			path, query = at(function, id, ask.part)
		}
		if ask.part == "inputs" || ask.part == "timers" {
			query.Set("limit", pageRows)
		}
		if err := r.get(path, query, ask.into); err != nil {
			return err
		}
	}
	page.State, page.Calls = state.State, recordedCalls(r, function, id)
	page.Run = runOf(r, &state, page.Timers.Timers)
	return r.show("address", shownID(id)+" · "+function, &page)
}

// statePage is the form for one value of a state.
type statePage struct {
	Function, ID string
	New          bool
	Value        control.StateValue
}

func editState(r *request) error {
	page := statePage{Function: r.query("function"), ID: r.query("id")}
	if err := r.mayOperate(); err != nil {
		return err
	}
	name := r.query("name")
	if name == "" {
		page.New = true
		return r.show("state", "New value", &page)
	}
	path, query := at(page.Function, page.ID, "state", name)
	if err := r.get(path, query, &page.Value); err != nil {
		return err
	}
	if page.Value.IsMap() {
		http.Redirect(r.w, r.http, mapPath(page.Function, page.ID, name), http.StatusSeeOther)
		return nil
	}
	return r.show("state", name, &page)
}

// messagePage is the form for a message.
type messagePage struct{ Function, ID string }

func editMessage(r *request) error {
	if err := r.mayOperate(); err != nil {
		return err
	}
	return r.show("message", "Send a message", &messagePage{r.query("function"), r.query("id")})
}

// addressPath leads to the page of an address.
func addressPath(function, id string) string {
	return "/address?" + url.Values{"function": {function}, "id": {id}}.Encode()
}
