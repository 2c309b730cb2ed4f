package adminapi_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// asked is an application of three workers with so many open requests, and its API.
func asked(t *testing.T, n int) (app *controltest.Application, api string, last *controltest.Worker) {
	t.Helper()
	app = controltest.New(3)
	for i := range 3 {
		last = app.Join(string(rune('a'+i)), int32(i))
		api = serve(t, last, adminapi.Config{}, access.Config{})
	}
	for i := range n { // many are of the same moment
		app.Ask(control.OpenRequest{
			ID: fmt.Sprint("id-", i), Key: []string{"", "payment"}[i%2], Egress: []string{"shop/bank", "shop/post"}[i%2],
			Address: "shop/account/a/" + fmt.Sprint(i%10), Partition: int32(i % 3), Since: time.UnixMilli(int64(n-i) / 10).UTC(),
			Request: &control.Value{Type: "statefun.http/Request", Size: 2, Bytes: []byte("{}")},
		})
	}
	return app, api, last
}

// requestIDs collects all pages of a list.
func requestIDs(t *testing.T, api, query string) (ids []string) {
	t.Helper()
	for cursor := ""; ; {
		var page adminapi.RequestList
		ask(t, "GET", api+"/requests?"+query+"&cursor="+cursor, "").into(t, &page)
		for _, r := range page.Requests {
			ids = append(ids, r.ID)
		}
		if cursor = page.Cursor; cursor == "" {
			return ids
		}
	}
}

func TestOpenRequestsOfAllWorkersAreListedFromTheOldest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, api, _ := asked(t, 100)
		all := requestIDs(t, api, "")
		if len(all) != 100 || all[0] != "id-91" || all[99] != "id-0" {
			t.Errorf("%d requests, %v", len(all), all)
		}
		for _, limit := range []int{1, 7, 50, 100} {
			if got := requestIDs(t, api, fmt.Sprint("limit=", limit)); !slices.Equal(got, all) {
				t.Errorf("in pages of %d they are %v", limit, got)
			}
		}
		for query, want := range map[string]int{
			"egress=shop/bank": 50, "egress=shop/other": 0, "address=" + url.QueryEscape("shop/account/a/3"): 10, "address=shop/account/a": 0,
			"id=id-7": 1, "id=payment": 50, "id=payment&address=shop/account/a/2": 0,
		} {
			if got := requestIDs(t, api, query); len(got) != want {
				t.Errorf("%s: %d requests, want %d", query, len(got), want)
			}
		}
		for query, says := range map[string]string{"egress=bank": "namespace/name", "address=shop/account": "namespace/name/id", "cursor=1-x-y": "leave it out"} {
			if a := ask(t, "GET", api+"/requests?"+query, ""); a.status != 422 || !strings.Contains(a.body, says) {
				t.Errorf("%s: %d %s", query, a.status, a.body)
			}
		}
	})
}

// An id does not say which worker has the request.
func TestARequestIsChangedByTheWorkerThatHasIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app, api, c := asked(t, 10)
		for i := range 3 {
			one := fmt.Sprint(api, "/requests/id-", i)
			var shown control.OpenRequest
			ask(t, "GET", one, "").into(t, &shown)
			if shown.Partition != int32(i) || shown.Request == nil || shown.Request.Text != "{}" {
				t.Errorf("it is %+v", shown)
			}
			ask(t, "POST", one+"/end?dryRun=true", "").into(t, &control.Committed{})
			var done control.Committed
			ask(t, "POST", one+"/retry", "").into(t, &done)
			if done.Transaction == "" || done.Partition != int32(i) {
				t.Errorf("retried: %+v", done)
			}
			if a := ask(t, "POST", one+"/retry", ""); a.status != 409 || !strings.Contains(a.body, "under way") {
				t.Errorf("retried while it is called: %d %s", a.status, a.body)
			}
			ask(t, "POST", one+"/end", "").into(t, &done)
			if a := ask(t, "POST", one+"/end", ""); a.status != 404 || !strings.Contains(a.body, "id-") {
				t.Errorf("ended twice: %d %s", a.status, a.body)
			}
		}
		if n := len(app.Changes()); n != 6 {
			t.Errorf("%d changes were made, want 6", n)
		}
		if a := ask(t, "GET", api+"/requests/payment", ""); a.status != 404 {
			t.Errorf("a key that several have, in place of an id: %d %s", a.status, a.body)
		}
		c.Err = control.ErrRestoring // it may have the request, so nobody knows that there is none
		if a := ask(t, "GET", api+"/requests/id-5", ""); a.status != 503 || a.header.Get("Retry-After") == "" || !strings.Contains(a.body, "worker c") {
			t.Errorf("without the worker that has it: %d %s", a.status, a.body)
		}
		ask(t, "GET", api+"/requests/id-3", "").into(t, new(control.OpenRequest))
	})
}

func TestHTTPEgressesAreListedAsEachWorkerSeesThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, api, c := asked(t, 0)
		c.Services = []control.HTTPEgress{{Egress: "shop/bank", URL: "https://bank/", OpenRequests: 3}}
		var found adminapi.HTTPEgressList
		ask(t, "GET", api+"/http-egresses", "").into(t, &found)
		if len(found.HTTPEgresses) != 1 || found.HTTPEgresses[0].Worker != "c" || found.HTTPEgresses[0].OpenRequests != 3 {
			t.Errorf("%+v", found)
		}
	})
}
