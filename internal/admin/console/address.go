package console

import (
	"net/url"
	"slices"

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

	FunctionPaused bool
}

// CancelWaits reports whether a run has yet to get a Cancel.
func (p *addressPage) CancelWaits() bool {
	return slices.ContainsFunc(p.Inputs.Inputs, func(m control.Input) bool { return m.Value.Type == workflow.CancelType })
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
	if page.Status == control.StatusPaused {
		all, err := r.functions()
		if err != nil {
			return err
		}
		page.FunctionPaused = slices.Contains(pausedFunctions(all), function)
	}
	page.State, page.Calls = state.State, recordedCalls(r, function, id)
	page.Run = runOf(r, &state, page.Timers.Timers)
	return r.show("address", shownID(id)+" · "+function, &page)
}

// addressPath leads to the page of an address.
func addressPath(function, id string) string {
	return "/address?" + url.Values{"function": {function}, "id": {id}}.Encode()
}
