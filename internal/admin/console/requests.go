package console

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
)

type requestsPage struct {
	adminapi.RequestList
	Egress, Address string
	Share           string
	Egresses        []adminapi.WorkerHTTPEgress
	Back            string // this page, for changes
	First, Next     string // pages of the list; empty: this page is the first, or the last
}

// requests shows the services that functions send HTTP requests to, and those requests that are open.
func requests(r *request) error {
	page := &requestsPage{Egress: r.query("egress"), Address: r.query("address"), Share: r.query("share")}
	return r.showList("requests", "HTTP requests", page, r.readRequests(page))
}

// service shows the service of one HTTP egress, with its open requests.
func service(r *request) error {
	page := &requestsPage{Egress: r.query("name")}
	if err := r.readRequests(page); err != nil {
		return err
	}
	page.Egresses = slices.DeleteFunc(page.Egresses, func(e adminapi.WorkerHTTPEgress) bool { return e.Egress != page.Egress })
	if len(page.Egresses) == 0 && len(page.Missing) == 0 {
		return &failure{Status: http.StatusNotFound, Title: "No such service", Detail: "The module has no HTTP egress " + page.Egress}
	}
	return r.show("service", page.Egress, page)
}

// readRequests fills a page with all services, and with the open requests of its egress, its address and its share.
func (r *request) readRequests(page *requestsPage) error {
	query := url.Values{"limit": {pageRows}}
	for name, value := range map[string]string{"egress": page.Egress, "address": page.Address, "share": page.Share, "cursor": r.query("cursor")} {
		if value != "" {
			query.Set(name, value)
		}
	}
	if err := r.get("/requests", query, &page.RequestList); err != nil {
		return err
	}
	page.Back = r.http.URL.RequestURI()
	here := r.http.URL.Query()
	if here.Has("cursor") {
		here.Del("cursor")
		page.First = r.http.URL.Path + "?" + here.Encode()
	}
	if page.Cursor != "" {
		here.Set("cursor", page.Cursor)
		page.Next = r.http.URL.Path + "?" + here.Encode()
	}
	var err error
	page.Egresses, err = r.services()
	return err
}

// services returns each HTTP egress once for each worker.
func (r *request) services() ([]adminapi.WorkerHTTPEgress, error) {
	var list adminapi.HTTPEgressList
	err := r.get("/http-egresses", nil, &list)
	return list.HTTPEgresses, err
}

func servicePath(egress string) string { return "/service?" + url.Values{"name": {egress}}.Encode() }

// senderPath leads to the address that has sent a request. What is behind the second slash is the id.
func senderPath(address string) string {
	parts := strings.SplitN(address, "/", 3)
	if len(parts) < 3 {
		return "/addresses"
	}
	return addressPath(parts[0]+"/"+parts[1], parts[2])
}

func ofRequest(action string) func(url.Values) call {
	return func(form url.Values) call {
		return call{method: http.MethodPost, path: "/requests/" + url.PathEscape(form.Get("request")) + "/" + action, query: url.Values{}}
	}
}
