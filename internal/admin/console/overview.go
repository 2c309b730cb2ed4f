package console

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/history"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

type overviewPage struct {
	adminapi.Status
	Functions []control.Function
	Runs      adminapi.RunCounts
	Charts    []chart
	Topology  *topology // nil: nothing to draw
}

func overview(r *request) error {
	var page overviewPage
	var functions adminapi.FunctionList
	if err := r.get("/status", nil, &page.Status); err != nil {
		return err
	}
	if err := r.get("/functions", nil, &functions); err != nil {
		return err
	}
	if err := r.get("/runs/counts", nil, &page.Runs); err != nil {
		return err
	}
	page.Functions = functions.Functions
	past, err := r.past("")
	if err != nil {
		return err
	}
	page.Charts = charts(past, false)
	page.Topology, err = r.topology(page.Functions)
	if err != nil {
		return err
	}
	return r.show("overview", page.Application, &page)
}

// past is what was done in the last ten minutes by a function, or by the whole application.
func (r *request) past(function string) ([]history.Point, error) {
	var past adminapi.HistoryAnswer
	err := r.get("/history", url.Values{"function": {function}}, &past)
	return past.Points, err
}

// kind is how often something went wrong.
type kind struct {
	Name     string
	Attempts int
}

// kindsOf adds up the failed attempts of some minutes, the most frequent first.
func kindsOf(points []history.Point) (kinds []kind) {
	sums := map[string]int{}
	for i := range points {
		for name, n := range points[i].Kinds {
			sums[name] += n
		}
	}
	for name, n := range sums {
		kinds = append(kinds, kind{name, n})
	}
	slices.SortFunc(kinds, func(a, b kind) int { return cmp.Or(b.Attempts-a.Attempts, cmp.Compare(a.Name, b.Name)) })
	return kinds
}

// troubleLink leads to the page that helps with a trouble, and says what is there.
func troubleLink(t *adminapi.Trouble) link {
	if id, is := strings.CutPrefix(t.Address, t.Function+"/"); is {
		return link{addressPath(t.Function, id), "The address"}
	}
	of := url.Values{"function": {t.Function}}
	switch t.Kind {
	case adminapi.TroubleFailing:
		of.Set("status", string(control.StatusFailing))
		return link{"/addresses?" + of.Encode(), "Failing addresses"}
	case adminapi.TroubleFunctionPaused, adminapi.TroubleNoEndpoint:
		return link{"/function?" + url.Values{"name": {t.Function}}.Encode(), "The function"}
	case adminapi.TroubleAddressPaused:
		return link{"/addresses?status=paused", "Paused addresses"}
	case adminapi.TroubleRunsFailed:
		of.Set("state", workflow.Failed)
		return link{"/workflows?" + of.Encode(), "Failed runs"}
	case adminapi.TroubleGivenUp:
		return link{"/dead-letters", "Dead letters"}
	}
	if t.Egress != "" {
		return link{servicePath(t.Egress), "The service"}
	}
	return link{"/workers", "Workers and endpoints"}
}

type link struct{ Path, Text string }

type functionPage struct {
	control.Function
	Known     bool // the application has a function of this name
	Endpoints []adminapi.WorkerEndpoint
	Charts    []chart
	Failures  []kind // in the last ten minutes
	Missing   []adminapi.Missing
}

func function(r *request) error {
	page := functionPage{Function: control.Function{Function: r.query("name")}}
	var functions adminapi.FunctionList
	if err := r.get("/functions", nil, &functions); err != nil {
		return err
	}
	page.Missing = functions.Missing
	for _, f := range functions.Functions {
		if f.Function == page.Function.Function {
			page.Function, page.Known = f, true
		}
	}
	var endpoints adminapi.EndpointList
	if err := r.get("/endpoints", nil, &endpoints); err != nil {
		return err
	}
	page.Endpoints = endpoints.Endpoints
	others := func(e adminapi.WorkerEndpoint) bool { return e.Function != page.Function.Function }
	if slices.ContainsFunc(page.Endpoints, others) && !slices.ContainsFunc(page.Endpoints,
		func(e adminapi.WorkerEndpoint) bool { return !others(e) }) { // it shares its calls with others, or had none yet
		others = func(e adminapi.WorkerEndpoint) bool {
			return e.Functions != cmp.Or(page.Endpoint, page.Function.Function)
		}
	}
	page.Endpoints = slices.DeleteFunc(page.Endpoints, others)
	past, err := r.past(page.Function.Function)
	if err != nil {
		return err
	}
	page.Charts, page.Failures = charts(past, true), kindsOf(past)
	return r.show("function", page.Function.Function, &page)
}

type workersPage struct {
	Workers    []control.Member
	Partitions []control.Partition
	Endpoints  []adminapi.WorkerEndpoint
	Missing    []adminapi.Missing
}

func workers(r *request) error {
	var members adminapi.WorkerList
	var partitions adminapi.PartitionList
	var endpoints adminapi.EndpointList
	for path, into := range map[string]any{"/workers": &members, "/partitions": &partitions, "/endpoints": &endpoints} {
		if err := r.get(path, nil, into); err != nil {
			return err
		}
	}
	return r.show("workers", "Workers", &workersPage{members.Workers, partitions.Partitions, endpoints.Endpoints, partitions.Missing})
}

func (r *request) query(name string) string { return r.http.URL.Query().Get(name) }

func functionPath(name string) string { return "/function?" + url.Values{"name": {name}}.Encode() }
