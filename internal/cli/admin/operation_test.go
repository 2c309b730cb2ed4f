package admin_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// slow is a worker whose changes wait until the test lets them go on.
type slow struct {
	control.Worker
	next chan struct{}
}

func (s slow) Change(ctx context.Context, at protocol.Address, c control.Change) (control.Committed, error) {
	<-s.next
	return s.Worker.Change(ctx, at, c)
}

func serveSlowly(t *testing.T, addresses int) (*clitest.Application, slow) {
	app := &clitest.Application{Application: controltest.New(1), T: t}
	worker := slow{app.Join("worker-0", 0), make(chan struct{})}
	app.URL = clitest.ServeWorker(t, worker, access.Config{})
	for i := range addresses {
		app.SendText(fmt.Sprint("user-", i), "hello")
	}
	return app, worker
}

func TestCtrlCCancelsAnOperation(t *testing.T) {
	virtual.Test(t, testCtrlCCancelsAnOperation)
}

func testCtrlCCancelsAnOperation(t *testing.T) {
	app, worker := serveSlowly(t, 100)
	c := clitest.Start(t, []string{"pause", "--prefix", "user-", "--yes", "--admin", app.URL})
	c.Err.Await(t, "0 of 100 addresses found so far, 0 failed\n")
	c.Stop()
	c.Err.Await(t, "cancelled; what is being changed is still waited for")
	close(worker.next)
	if code := c.Wait(t); code != clitest.ExitPartial {
		t.Errorf("it ended with %d", code)
	}
	clitest.Has(t, c.Out.String(), "paused 8 addresses, 0 failed", "cancelled before the end: 92 addresses found and not tried")
	clitest.Has(t, c.Err.String(), "pause: 8 done, 0 failed, 92 not tried")
	if n := len(app.Changes()); n != 8 {
		t.Errorf("%d addresses were paused", n)
	}
}

func TestOperationsAreListedShownAndCancelled(t *testing.T) {
	virtual.Test(t, testOperationsAreListedShownAndCancelled)
}

func testOperationsAreListedShownAndCancelled(t *testing.T) {
	app, worker := serveSlowly(t, 20)
	out, _ := app.Run(clitest.ExitOK, "operations")
	clitest.Has(t, out, "no operation")
	c := clitest.Start(t, []string{"pause", "--function", "shop/cart", "--prefix", "user-", "--yes", "--admin", app.URL})
	c.Err.Await(t, "0 of 20 addresses")
	out, _ = app.Run(clitest.ExitOK, "operations")
	clitest.Has(t, out, "pause shop/cart user-…", "local", "running", "0 of 20 addresses found so far")
	id := strings.Fields(strings.Split(out, "\n")[1])[0]
	out, _ = app.Run(clitest.ExitOK, "operations", id)
	clitest.Has(t, out, id+": pause shop/cart user-…, by local, began", "on worker worker-0", "running: 0 of 20")
	out, _ = app.Run(clitest.ExitOK, "operations", id, "--cancel")
	clitest.Has(t, out, "cancelled: it begins no other change")
	close(worker.next)
	if code := c.Wait(t); code != clitest.ExitPartial {
		t.Errorf("the command that began it ended with %d", code)
	}
	if found := app.RunJSON(clitest.ExitOK, "operations", id); found["state"] != "cancelled" || found["done"] != 8. || found["notTried"] != 12. {
		t.Errorf("as JSON: %v", found)
	}
	out, _ = app.Run(clitest.ExitOK, "operations")
	clitest.Has(t, out, "8 of 20 addresses found, 0 failed")
	app.Run(clitest.ExitUsage, "operations", "--cancel")
	_, stderr := app.Run(clitest.ExitNotFound, "operations", "worker-0-00000000")
	clitest.Has(t, stderr, "there is no operation")
}

func TestAnOperationThatIsLostIsSaid(t *testing.T) {
	virtual.Test(t, testAnOperationThatIsLostIsSaid)
}

func testAnOperationThatIsLostIsSaid(t *testing.T) {
	server := clitest.ServeHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { // a worker that restarts meanwhile
		if r.Method == http.MethodPost {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusAccepted)
			fmt.Fprint(w, `{"id": "worker-0-1", "state": "running"}`)
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, `{"status": 404, "detail": "there is no such operation"}`)
	}))
	_, stderr := clitest.Run(t, clitest.ExitUnknown, []string{"retry", "--status", "failing", "--yes", "--admin", server.URL})
	clitest.Has(t, stderr, "operation worker-0-1 was begun", "there is no such operation", "the same command finds what is left to do")
}

func TestAnOperationTakesSoManyNames(t *testing.T) {
	virtual.Test(t, testAnOperationTakesSoManyNames)
}

func testAnOperationTakesSoManyNames(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	_, stderr := app.Run(clitest.ExitUsage, append([]string{"pause", "--yes"}, slices.Repeat([]string{"shop/cart/ada"}, 1001)...)...)
	clitest.Has(t, stderr, "xargs -n 1000")
}

// retrying is a worker that notes how it is asked to change functions, and cannot do it now while it is away.
type retrying struct {
	control.Worker
	away  bool
	asked []control.FunctionChange
}

func (r *retrying) ChangeFunction(ctx context.Context, fn protocol.TypeName, c control.FunctionChange) (done control.Committed, err error) {
	r.asked = append(r.asked, c)
	if r.away {
		return done, control.ErrRestoring
	}
	return r.Worker.ChangeFunction(ctx, fn, c)
}

func TestAFunctionIsRetriedInOneChangeOfItsWorker(t *testing.T) {
	virtual.Test(t, testAFunctionIsRetriedInOneChangeOfItsWorker)
}

func testAFunctionIsRetriedInOneChangeOfItsWorker(t *testing.T) {
	app := &clitest.Application{Application: controltest.New(1), T: t}
	worker := &retrying{Worker: app.Join("worker-0", 0)}
	app.URL = clitest.ServeWorker(t, worker, access.Config{})
	fail := func(ids ...string) {
		for _, id := range ids {
			app.SendText(id, "hello")
			app.Fail(clitest.Cart(id), "status 500")
		}
	}
	command := []string{"retry", "--function", "shop/cart"}
	fail("ada", "bob", "eve")
	out, _ := app.Run(clitest.ExitOK, append(command, "--dry-run")...)
	clitest.Has(t, out, "nothing was changed; it would retry 3 addresses, and 0 would fail")
	out, _ = app.Run(clitest.ExitOK, append(command, "--yes", "--abandon")...)
	clitest.Has(t, out, "retried 3 addresses, 0 failed")
	fail("ada", "bob")
	function := app.RunJSON(clitest.ExitOK, append(command, "--yes")...)
	made := slices.DeleteFunc(slices.Clone(worker.asked), func(c control.FunctionChange) bool { return c.DryRun })
	if len(made) != 2 || len(app.Changes()) > 0 {
		t.Errorf("the worker was asked for %v, and for %v", worker.asked, app.Changes())
	}
	if function["found"] != 2. || function["done"] != 2. || function["failed"] != 0. || function["state"] != "done" || len(function["workers"].([]any)) != 1 {
		t.Errorf("as JSON: %v", function)
	}
	for field := range app.RunJSON(clitest.ExitOK, "retry", "--function", "shop/cart", "--prefix", "a", "--yes") {
		if _, there := function[field]; !there {
			t.Errorf("scripts miss %s", field)
		}
	}

	// A worker cannot do it while it restores a partition. What can be retried is retried, by an operation.
	worker.away = true
	fail("ada")
	before := len(app.Changes())
	out, _ = app.Run(clitest.ExitOK, append(command, "--yes")...)
	clitest.Has(t, out, "retried 1 address, 0 failed")
	if n := len(app.Changes()) - before; n != 1 {
		t.Errorf("%d addresses were changed one by one", n)
	}
	out, _ = app.Run(clitest.ExitOK, "retry", "--function", "shop/none", "--yes")
	clitest.Has(t, out, "no such address, so nothing was done")
}

// The workers that can retry their addresses do it, and the command says how many that were.
func TestAFunctionIsRetriedWithoutAWorkerThatIsDown(t *testing.T) {
	virtual.Test(t, testAFunctionIsRetriedWithoutAWorkerThatIsDown)
}

func testAFunctionIsRetriedWithoutAWorkerThatIsDown(t *testing.T) {
	app := &clitest.Application{Application: controltest.New(2), T: t}
	app.URL = clitest.ServeWorker(t, app.Join("worker-0", 0), access.Config{})
	app.Join("worker-1", 1).Advertise("http://127.0.0.1:1")
	failing := 0
	for i := range 10 {
		if id := fmt.Sprint(i); protocol.KeyHash(id)%2 == 0 {
			app.Send(clitest.Cart(id), "example/raw", nil)
			app.Fail(clitest.Cart(id), "status 500")
			failing++
		}
	}
	out, said := app.Run(clitest.ExitPartial, "retry", "--function", "shop/cart", "--yes")
	clitest.Has(t, out, fmt.Sprintf("retried %d addresses, 0 failed", failing))
	clitest.Has(t, said, "worker-1")
}
