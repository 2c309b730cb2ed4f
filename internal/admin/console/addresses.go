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
	Paused                   []string           // functions whose addresses are listed because they are paused as a whole
	Statuses                 []control.Status
	Here, Next               string // this page, and the next one if there is one
	First                    bool
}

func addresses(r *request) (err error) {
	page := addressesPage{Function: r.query("function"), Prefix: r.query("prefix"), Status: r.query("status"), Here: r.http.URL.RequestURI(),
		First:    r.query("cursor") == "" && r.query("of") == "",
		Statuses: []control.Status{control.StatusFailing, control.StatusWaiting, control.StatusCalling, control.StatusPaused, control.StatusIdle}}
	if page.Functions, err = r.functions(); err != nil {
		return err
	}
	if page.Status == string(control.StatusPaused) {
		page.Paused = slices.DeleteFunc(pausedFunctions(page.Functions), func(name string) bool { return page.Function != "" && name != page.Function })
	}
	if err = checkFilter(page.Function); err == nil {
		err = page.read(r)
	}
	if page.First && page.Next == "" { // all of them; pages have the order of the workers' stores
		slices.SortFunc(page.Addresses, func(a, b control.Address) int {
			return cmp.Or(strings.Compare(a.Function, b.Function), strings.Compare(a.ID, b.ID))
		})
	}
	return r.showList("addresses", "Addresses", &page, err)
}

// read fills the page. The API lists as paused only the addresses that can be resumed one by one. So the lists of paused functions
// follow, and the parameter "of" says in which one a page begins.
func (p *addressesPage) read(r *request) error {
	of, cursor := r.query("of"), r.query("cursor")
	for {
		query := r.pageQuery("function", "prefix", "status")
		query.Set("cursor", cursor)
		if of != "" {
			query.Set("function", of)
			query.Del("status")
		}
		var list adminapi.AddressList
		if err := r.get("/addresses", query, &list); err != nil {
			return err
		}
		p.Missing, cursor = list.Missing, list.Cursor
		p.Addresses = append(p.Addresses, slices.DeleteFunc(list.Addresses, func(a control.Address) bool {
			return of == "" && slices.Contains(p.Paused, a.Function) || of != "" && a.Status != control.StatusPaused
		})...)
		if cursor == "" {
			next := slices.IndexFunc(p.Paused, func(name string) bool { return name > of })
			if next < 0 {
				return nil
			}
			of = p.Paused[next]
		}
		if cursor != "" || len(p.Addresses) >= runRows || len(p.Missing) > 0 {
			p.Next = "/addresses?" + fields("function", p.Function, "prefix", p.Prefix, "status", p.Status, "of", of, "cursor", cursor)
			return nil
		}
	}
}

func pausedFunctions(all []control.Function) (names []string) {
	for i := range all {
		if all[i].Paused {
			names = append(names, all[i].Function)
		}
	}
	return names
}

// checkFilter is checkFunction for a name that may be left out.
func checkFilter(function string) error {
	if function == "" {
		return nil
	}
	return checkFunction(function)
}

// checkFunction says how functions are named if this one is not.
func checkFunction(name string) error {
	if fn := protocol.SplitTypeName(name); fn.Namespace != "" && fn.Name != "" {
		return nil
	}
	return &failure{Status: http.StatusUnprocessableEntity, Title: "No such function",
		Detail: "a function is named NAMESPACE/NAME, like shop/cart, and this is no such name: " + shownID(name)}
}
