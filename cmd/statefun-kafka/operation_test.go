package main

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

func serveSlowly(t *testing.T, addresses int) (*live, slow) {
	app := &live{Application: controltest.New(1), t: t}
	worker := slow{app.Join("worker-0", 0), make(chan struct{})}
	app.url = serveWorker(t, worker, access.Config{})
	for i := range addresses {
		app.sendText(fmt.Sprint("user-", i), "hello")
	}
	return app, worker
}

func TestCtrlCCancelsAnOperation(t *testing.T) {
	virtual.Test(t, testCtrlCCancelsAnOperation)
}

func testCtrlCCancelsAnOperation(t *testing.T) {
	app, worker := serveSlowly(t, 100)
	c := start(t, []string{"pause", "--prefix", "user-", "--yes", "--admin", app.url})
	c.err.await(t, "0 of 100 addresses found so far, 0 failed\n")
	c.stop()
	c.err.await(t, "cancelled; what is being changed is still waited for")
	close(worker.next)
	if code := c.wait(t); code != exitPartial {
		t.Errorf("it ended with %d", code)
	}
	has(t, c.out.String(), "paused 8 addresses, 0 failed", "cancelled before the end: 92 addresses found and not tried")
	has(t, c.err.String(), "pause: 8 done, 0 failed, 92 not tried")
	if n := len(app.Changes()); n != 8 {
		t.Errorf("%d addresses were paused", n)
	}
}

func TestOperationsAreListedShownAndCancelled(t *testing.T) {
	virtual.Test(t, testOperationsAreListedShownAndCancelled)
}

func testOperationsAreListedShownAndCancelled(t *testing.T) {
	app, worker := serveSlowly(t, 20)
	out, _ := app.run(exitOK, "operations")
	has(t, out, "no operation")
	c := start(t, []string{"pause", "--function", "shop/cart", "--prefix", "user-", "--yes", "--admin", app.url})
	c.err.await(t, "0 of 20 addresses")
	out, _ = app.run(exitOK, "operations")
	has(t, out, "pause shop/cart user-…", "local", "running", "0 of 20 addresses found so far")
	id := strings.Fields(strings.Split(out, "\n")[1])[0]
	out, _ = app.run(exitOK, "operations", id)
	has(t, out, id+": pause shop/cart user-…, by local, began", "on worker worker-0", "running: 0 of 20")
	out, _ = app.run(exitOK, "operations", id, "--cancel")
	has(t, out, "cancelled: it begins no other change")
	close(worker.next)
	if code := c.wait(t); code != exitPartial {
		t.Errorf("the command that began it ended with %d", code)
	}
	if found := app.runJSON(exitOK, "operations", id); found["state"] != "cancelled" || found["done"] != 8. || found["notTried"] != 12. {
		t.Errorf("as JSON: %v", found)
	}
	out, _ = app.run(exitOK, "operations")
	has(t, out, "8 of 20 addresses found, 0 failed")
	app.run(exitUsage, "operations", "--cancel")
	_, stderr := app.run(exitNotFound, "operations", "worker-0-00000000")
	has(t, stderr, "there is no operation")
}

func TestAnOperationThatIsLostIsSaid(t *testing.T) {
	virtual.Test(t, testAnOperationThatIsLostIsSaid)
}

func testAnOperationThatIsLostIsSaid(t *testing.T) {
	server := serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { // a worker that restarts meanwhile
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
	_, stderr := run(t, exitUnknown, []string{"retry", "--status", "failing", "--yes", "--admin", server.URL})
	has(t, stderr, "operation worker-0-1 was begun", "there is no such operation", "the same command finds what is left to do")
}

func TestAnOperationTakesSoManyNames(t *testing.T) {
	virtual.Test(t, testAnOperationTakesSoManyNames)
}

func testAnOperationTakesSoManyNames(t *testing.T) {
	app := serveApplication(t, access.Config{})
	_, stderr := app.run(exitUsage, append([]string{"pause", "--yes"}, slices.Repeat([]string{"shop/cart/ada"}, 1001)...)...)
	has(t, stderr, "xargs -n 1000")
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
	app := &live{Application: controltest.New(1), t: t}
	worker := &retrying{Worker: app.Join("worker-0", 0)}
	app.url = serveWorker(t, worker, access.Config{})
	fail := func(ids ...string) {
		for _, id := range ids {
			app.sendText(id, "hello")
			app.Fail(cart(id), "status 500")
		}
	}
	command := []string{"retry", "--function", "shop/cart"}
	fail("ada", "bob", "eve")
	out, _ := app.run(exitOK, append(command, "--dry-run")...)
	has(t, out, "nothing was changed; it would retry 3 addresses, and 0 would fail")
	out, _ = app.run(exitOK, append(command, "--yes", "--abandon")...)
	has(t, out, "retried 3 addresses, 0 failed")
	fail("ada", "bob")
	function := app.runJSON(exitOK, append(command, "--yes")...)
	made := slices.DeleteFunc(slices.Clone(worker.asked), func(c control.FunctionChange) bool { return c.DryRun })
	if len(made) != 2 || len(app.Changes()) > 0 {
		t.Errorf("the worker was asked for %v, and for %v", worker.asked, app.Changes())
	}
	if function["found"] != 2. || function["done"] != 2. || function["failed"] != 0. || function["state"] != "done" || len(function["workers"].([]any)) != 1 {
		t.Errorf("as JSON: %v", function)
	}
	for field := range app.runJSON(exitOK, "retry", "--function", "shop/cart", "--prefix", "a", "--yes") {
		if _, there := function[field]; !there {
			t.Errorf("scripts miss %s", field)
		}
	}

	// A worker cannot do it while it restores a partition. What can be retried is retried, by an operation.
	worker.away = true
	fail("ada")
	before := len(app.Changes())
	out, _ = app.run(exitOK, append(command, "--yes")...)
	has(t, out, "retried 1 address, 0 failed")
	if n := len(app.Changes()) - before; n != 1 {
		t.Errorf("%d addresses were changed one by one", n)
	}
	out, _ = app.run(exitOK, "retry", "--function", "shop/none", "--yes")
	has(t, out, "no such address, so nothing was done")
}

// The workers that can retry their addresses do it, and the command says how many that were.
func TestAFunctionIsRetriedWithoutAWorkerThatIsDown(t *testing.T) {
	virtual.Test(t, testAFunctionIsRetriedWithoutAWorkerThatIsDown)
}

func testAFunctionIsRetriedWithoutAWorkerThatIsDown(t *testing.T) {
	app := &live{Application: controltest.New(2), t: t}
	app.url = serveWorker(t, app.Join("worker-0", 0), access.Config{})
	app.Join("worker-1", 1).Advertise("http://127.0.0.1:1")
	failing := 0
	for i := range 10 {
		if id := fmt.Sprint(i); protocol.KeyHash(id)%2 == 0 {
			app.Send(cart(id), "example/raw", nil)
			app.Fail(cart(id), "status 500")
			failing++
		}
	}
	out, said := app.run(exitPartial, "retry", "--function", "shop/cart", "--yes")
	has(t, out, fmt.Sprintf("retried %d addresses, 0 failed", failing))
	has(t, said, "worker-1")
}
