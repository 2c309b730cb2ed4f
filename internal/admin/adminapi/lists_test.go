package adminapi_test

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

func TestListsHaveWhatAllWorkersKnow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(4)
		base := serve(t, app.Join("a", 0, 3), adminapi.Config{Version: "new"}, access.Config{})
		serve(t, app.Join("b", 1, 2), adminapi.Config{Version: "old"}, access.Config{})
		fill(app, 20)
		app.Fail(greeterAt("user-1"), "it is broken")
		time.Sleep(time.Second)

		var functions adminapi.FunctionList
		ask(t, "GET", base+"/functions", "").into(t, &functions)
		if len(functions.Functions) != 1 || functions.Functions[0].WaitingInputs != 20 ||
			functions.Functions[0].FailingAddresses != 1 || functions.Functions[0].LastFailure == nil {
			t.Errorf("functions %+v", functions)
		}
		var partitions adminapi.PartitionList
		ask(t, "GET", base+"/partitions", "").into(t, &partitions)
		if owners := fmt.Sprint(partitions.Partitions[0].Worker, partitions.Partitions[1].Worker,
			partitions.Partitions[2].Worker, partitions.Partitions[3].Worker); owners != "abba" {
			t.Errorf("partitions of %s", owners)
		}
		var endpoints adminapi.EndpointList
		ask(t, "GET", base+"/endpoints", "").into(t, &endpoints)
		if len(endpoints.Endpoints) != 2 || endpoints.Endpoints[0].Worker != "a" || endpoints.Endpoints[1].Worker != "b" || endpoints.Endpoints[1].Circuit != "closed" {
			t.Errorf("endpoints %+v", endpoints)
		}
		var backlog adminapi.Backlog
		ask(t, "GET", base+"/backlog?complete=true", "").into(t, &backlog)
		if backlog.Total != 60 || backlog.WaitingInputs != 20 || backlog.UnreadRecords != 40 ||
			backlog.OldestInput == nil || backlog.OldestInputSeconds != 1 || len(backlog.Functions) != 1 {
			t.Errorf("backlog %+v", backlog)
		}
		var workers adminapi.WorkerList
		ask(t, "GET", base+"/workers", "").into(t, &workers)
		if len(workers.Workers) != 2 || !workers.Workers[0].Self || workers.Workers[1].Self {
			t.Fatalf("workers %+v", workers)
		}
		if a, b := workers.Workers[0], workers.Workers[1]; a.Version != "new" || b.Version != "old" ||
			!slices.Equal(a.Standby, []int32{1}) || !slices.Equal(b.Standby, []int32{0}) {
			t.Errorf("workers tell of themselves %+v and %+v", a, b)
		}
		var application control.Application
		ask(t, "GET", base+"/application", "").into(t, &application)
		if application.Partitions != 4 {
			t.Errorf("application %+v", application)
		}
	})
}

// Every page is checked against the whole list, with page sizes that end within and between workers.
func TestPagesAreCompleteAndHaveNothingTwice(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(6)
		workers := []*controltest.Worker{app.Join("a", 0, 5), app.Join("b", 1, 2, 3), app.Join("c", 4)}
		var base string
		for _, w := range workers {
			base = serve(t, w, adminapi.Config{}, access.Config{})
		}
		var want []protocol.Address
		for i := range 300 {
			at := protocol.Address{Type: protocol.TypeName{Namespace: []string{"example", "a/b", ""}[i%3], Name: "greeter"},
				ID: strings.Repeat("x", i%150) + fmt.Sprint(i)}
			want = append(want, at)
			app.Send(at, "example/raw", nil)
		}
		slices.SortFunc(want, protocol.CompareAddresses)
		for _, limit := range []int{1, 7, 100, 299, 300, 1000} {
			if got := pages(t, base, url.Values{"limit": {fmt.Sprint(limit)}}); !slices.Equal(got, want) {
				t.Errorf("pages of %d have %d addresses, want %d in their order", limit, len(got), len(want))
			}
		}
		// Each worker finds about seven addresses before a page's time is over.
		for _, w := range workers {
			w.Pause = 100 * time.Millisecond
		}
		rest := slices.DeleteFunc(slices.Clone(want), func(a protocol.Address) bool { return !strings.HasPrefix(a.ID, "xxxxx") || a.Type.Namespace != "a/b" })[:10]
		first := ask(t, "GET", base+"/addresses?function=a/b/greeter&prefix=xxxxx", "")
		var page adminapi.AddressList
		first.into(t, &page)
		for i, a := range page.Addresses {
			if a.ID != rest[i].ID {
				t.Errorf("%d: %s, want %s", i, a.ID, rest[i].ID)
			}
		}
		if page.Cursor == "" || len(page.Missing) > 0 {
			t.Errorf("a page that ran out of time: %s", first.body)
		}
	})
}

// A worker that runs out of time has told nothing of the addresses behind its page, so the others' addresses there have to wait.
func TestPagesAreCompleteWithASlowWorker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		slow := app.Join("slow", 0)
		slow.Pause = 60 * time.Millisecond
		serve(t, slow, adminapi.Config{}, access.Config{})
		base := serve(t, app.Join("fast", 1), adminapi.Config{}, access.Config{})
		fill(app, 50)
		var want []protocol.Address
		for i := range 50 {
			want = append(want, greeterAt(fmt.Sprintf("user-%d", i)))
		}
		slices.SortFunc(want, protocol.CompareAddresses)
		if got := pages(t, base, url.Values{}); !slices.Equal(got, want) {
			t.Errorf("%d addresses, want %d in their order: %v", len(got), len(want), got)
		}
	})
}

// pages collects all pages of a list.
func pages(t *testing.T, base string, query url.Values) []protocol.Address {
	t.Helper()
	var all []protocol.Address
	for {
		var page adminapi.AddressList
		ask(t, "GET", base+"/addresses?"+query.Encode(), "").into(t, &page)
		for _, a := range page.Addresses {
			i := strings.LastIndexByte(a.Function, '/')
			all = append(all, protocol.Address{Type: protocol.TypeName{Namespace: a.Function[:i], Name: a.Function[i+1:]}, ID: a.ID})
		}
		if page.Cursor == "" {
			return all
		}
		query.Set("cursor", page.Cursor)
	}
}

func TestAListIsFiltered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		base := serve(t, app.Join("a", 0, 1), adminapi.Config{}, access.Config{})
		fill(app, 30)
		app.Fail(greeterAt("user-12"), "it is broken")
		for query, want := range map[string]int{"prefix=user-1": 11, "status=failing": 1,
			"status=failing&prefix=user-2": 0, "function=example/greeter": 30, "function=example/other": 0} {
			var page adminapi.AddressList
			ask(t, "GET", base+"/addresses?"+query, "").into(t, &page)
			if len(page.Addresses) != want {
				t.Errorf("%s: %d addresses, want %d", query, len(page.Addresses), want)
			}
		}
		for query, says := range map[string]string{"status=broken": "status", "function=greeter": "namespace/name",
			"cursor=x": "leave it out", "limit=0": "limit", "limit=many": "limit", "order=id": "order"} {
			if a := ask(t, "GET", base+"/addresses?"+query, ""); a.status != 422 || !strings.Contains(a.body, says) {
				t.Errorf("%s: %d %s", query, a.status, a.body)
			}
		}
	})
}

func TestAWorkerThatIsDownCostsASecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(6)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		app.Join("stopped", 1).Advertise(silent(t))
		app.Join("dead", 2).Advertise(nowhere())
		app.Join("old", 3)
		broken := app.Join("broken", 4)
		broken.Err = errors.New("out of order")
		serve(t, broken, adminapi.Config{}, access.Config{})
		fill(app, 60)
		for _, path := range []string{"/functions", "/partitions", "/endpoints", "/addresses", "/backlog"} {
			began := time.Now()
			var found struct{ Missing []adminapi.Missing }
			a := ask(t, "GET", base+path, "")
			took := time.Since(began)
			a.into(t, &found)
			reasons := map[string]string{}
			for _, m := range found.Missing {
				if len(m.Partitions) != 1 {
					t.Errorf("%s: %+v", path, m)
				}
				reasons[m.Worker] = m.Reason
			}
			names := slices.Sorted(maps.Keys(reasons))
			if !slices.Equal(names, []string{"", "broken", "dead", "old", "stopped"}) ||
				!strings.Contains(reasons["broken"], "out of order") || !strings.Contains(reasons["stopped"], "within 1s") {
				t.Errorf("%s: missing %v", path, reasons)
			}
			if took > time.Second {
				t.Errorf("%s took %s", path, took)
			}
		}
		if a := ask(t, "GET", base+"/backlog?complete=true", ""); a.status != 503 {
			t.Errorf("a complete backlog: %d %s", a.status, a.body)
		}
	})
}

func TestAnAddressWhoseWorkerIsDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(3)
		base := serve(t, app.Join("a"), adminapi.Config{}, access.Config{})
		app.Join("stopped", 0).Advertise(silent(t))
		app.Join("dead", 1).Advertise(nowhere())
		for i := range 12 {
			at := greeterAt(fmt.Sprint(i))
			partition := protocol.KeyHash(at.ID) % 3
			began := time.Now()
			a := ask(t, "GET", base+pathOf(at), "")
			if took := time.Since(began); a.status != http.StatusServiceUnavailable || a.header.Get("Retry-After") == "" || took > time.Second {
				t.Errorf("partition %d: %d after %s: %s", partition, a.status, took, a.body)
			}
			if partition == 1 {
				a = ask(t, "POST", base+pathOf(at)+"/pause", "")
				if a.status != http.StatusServiceUnavailable || !strings.Contains(a.body, "nothing was changed") {
					t.Errorf("a change that could not be sent: %d %s", a.status, a.body)
				}
			}
		}
	})
}

// Two workers that take each other for the owner must not ask each other for ever.
func TestARequestIsForwardedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		one, other := controltest.New(1), controltest.New(1)
		base := serve(t, one.Join("a"), adminapi.Config{}, access.Config{})
		otherBase := serve(t, other.Join("b"), adminapi.Config{}, access.Config{})
		one.Join("b", 0).Advertise(strings.TrimSuffix(otherBase, adminapi.Prefix))
		other.Join("a", 0).Advertise(strings.TrimSuffix(base, adminapi.Prefix))
		if a := ask(t, "GET", base+pathOf(greeterAt("ada")), ""); a.status != http.StatusServiceUnavailable ||
			a.header.Get("Retry-After") == "" || !strings.Contains(a.body, "moving") {
			t.Fatalf("%d %s", a.status, a.body)
		}
	})
}

// Workers on two machines may both advertise 127.0.0.1, which leads each of them to itself.
func TestAnAdvertisedAddressThatLeadsElsewhereIsNamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		a := app.Join("a", 0)
		base := serve(t, a, adminapi.Config{}, access.Config{})
		app.Join("b", 1).Advertise(strings.TrimSuffix(base, adminapi.Prefix))
		fill(app, 20)
		var functions adminapi.FunctionList
		ask(t, "GET", base+"/functions", "").into(t, &functions)
		if len(functions.Missing) != 1 || functions.Missing[0].Worker != "b" || !strings.Contains(functions.Missing[0].Reason, "--admin-advertise") {
			t.Fatalf("%+v", functions)
		}
	})
}

func TestAFunctionIsChangedByAllWorkers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(3)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		b := app.Join("b", 1, 2)
		serve(t, b, adminapi.Config{}, access.Config{})
		fill(app, 20)
		paused := func() int {
			var page adminapi.AddressList
			ask(t, "GET", base+"/addresses?status=paused", "").into(t, &page)
			return len(page.Addresses)
		}
		ask(t, "POST", base+"/functions/example/greeter/pause?dryRun=true", "").into(t, new(adminapi.FunctionChanged))
		if n := paused(); n != 0 {
			t.Errorf("%d addresses are paused by a dry run", n)
		}
		var done adminapi.FunctionChanged
		ask(t, "POST", base+"/functions/example/greeter/pause", "").into(t, &done)
		if n := paused(); n != 20 || len(done.Workers) != 2 || done.Workers[1].Worker != "b" {
			t.Errorf("%d addresses are paused: %+v", n, done)
		}
		b.Err = control.ErrRestoring
		if a := ask(t, "POST", base+"/functions/example/greeter/resume", ""); a.status != 503 ||
			!strings.Contains(a.body, "b (partitions [1 2])") || a.header.Get("Retry-After") == "" {
			t.Errorf("with a worker that cannot: %d %s", a.status, a.body)
		}
	})
}
