package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// pageRows is how many rows a page of a list has.
const pageRows = "50"

// pageQuery returns the query that asks the admin API for one page of a list, with the cursor and the named filters of the request.
func (r *request) pageQuery(filters ...string) url.Values {
	query := url.Values{"limit": {pageRows}}
	for _, name := range append(filters, "cursor") {
		if value := r.query(name); value != "" {
			query.Set(name, value)
		}
	}
	return query
}

// nextPage returns the link to the page that begins at a cursor, or "" if there is no cursor. It changes query.
func nextPage(path string, query url.Values, cursor string) string {
	if cursor == "" {
		return ""
	}
	query.Set("cursor", cursor)
	query.Del("limit")
	return path + "?" + query.Encode()
}

type addressesPage struct {
	adminapi.AddressList
	Function, Prefix, Status string
	Functions                []control.Function // to choose from
	Statuses                 []control.Status
	Next                     string // the next page; empty: there is none
	First                    bool
}

func addresses(r *request) error {
	page := addressesPage{Function: r.query("function"), Prefix: r.query("prefix"), Status: r.query("status"), First: r.query("cursor") == "",
		Statuses: []control.Status{control.StatusFailing, control.StatusWaiting, control.StatusCalling, control.StatusPaused, control.StatusIdle}}
	query := r.pageQuery("function", "prefix", "status")
	if page.Function != "" {
		if err := checkFunction(page.Function); err != nil {
			return err
		}
	}
	if err := r.get("/addresses", query, &page.AddressList); err != nil {
		return err
	}
	if page.First && page.Cursor == "" { // all of them; pages have the order of the workers' stores
		slices.SortFunc(page.Addresses, func(a, b control.Address) int {
			return cmp.Or(strings.Compare(a.Function, b.Function), strings.Compare(a.ID, b.ID))
		})
	}
	var functions adminapi.FunctionList
	if err := r.get("/functions", nil, &functions); err != nil {
		return err
	}
	page.Functions = functions.Functions
	page.Next = nextPage("/addresses", query, page.Cursor)
	return r.show("addresses", "Addresses", &page)
}

// checkFunction says how functions are named if this one is not.
func checkFunction(name string) error {
	if fn := protocol.SplitTypeName(name); fn.Namespace != "" && fn.Name != "" {
		return nil
	}
	return &failure{Status: http.StatusUnprocessableEntity, Title: "No such function",
		Detail: "A function is named NAMESPACE/NAME, like shop/cart. This is none: " + shownID(name)}
}
