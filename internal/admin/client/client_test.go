package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// serve is an application of one worker behind the real API.
func serve(t *testing.T) (*controltest.Application, *controltest.Worker, *Client) {
	t.Helper()
	app := controltest.New(1)
	worker := app.Join("worker-0", 0)
	guard, err := access.New(access.Config{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	api, err := adminapi.New(adminapi.Config{Worker: worker, Dial: memnet.Dial, Access: guard, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(api.Close)
	server := memnet.NewServer(api)
	t.Cleanup(server.Close)
	worker.Advertise(server.URL)
	return app, worker, New(Config{URL: server.URL, Dial: memnet.Dial})
}

func cart(id string) protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "cart"}, ID: id}
}

func TestAListIsPutTogetherFromItsPages(t *testing.T) {
	virtual.Test(t, testAListIsPutTogetherFromItsPages)
}

func testAListIsPutTogetherFromItsPages(t *testing.T) {
	app, _, c := serve(t)
	const all = 2*maxPage + 1
	for i := range all {
		app.SetState(cart(fmt.Sprint(i)), "total", values.Int, nil)
	}
	for limit, want := range map[int]int{0: all, maxPage + 7: maxPage + 7, 10 * all: all} {
		found, err := c.Addresses(t.Context(), AddressFilter{Function: "shop/cart"}, limit)
		if err != nil || len(found.Addresses) != want || found.More != (want < all) || len(found.Missing) > 0 {
			t.Fatalf("of %d addresses at most it found %d, more: %t, missing: %v, %v", limit, len(found.Addresses), found.More, found.Missing, err)
		}
	}
}

func TestAChangeIsRefusedWhenItsStateIsAnotherOne(t *testing.T) {
	virtual.Test(t, testAChangeIsRefusedWhenItsStateIsAnotherOne)
}

func testAChangeIsRefusedWhenItsStateIsAnotherOne(t *testing.T) {
	app, _, c := serve(t)
	app.SetState(cart("ada"), "total", values.Int, []byte{13, 1, 0, 0, 0})
	seen, err := c.StateValue(t.Context(), cart("ada"), "total")
	if err != nil {
		t.Fatal(err)
	}
	change := DeleteState(cart("ada"), "total").IfMatch(seen.ETag)
	if done, err := c.Change(t.Context(), change, How{DryRun: true}); err != nil || done.Transaction != "" || len(app.Changes()) > 0 {
		t.Errorf("a dry run: %+v, %v, and %v was changed", done, err, app.Changes())
	}
	app.SetState(cart("ada"), "total", values.Int, []byte{13, 2, 0, 0, 0})
	var why *Error
	if _, err := c.Change(t.Context(), change, How{}); !errors.As(err, &why) || why.Kind != Conflict {
		t.Errorf("the error is %v", err)
	}
}

// While a partition moves nobody can answer. What does no more the second time is asked again.
func TestARequestIsRepeatedUnlessItWouldDoMore(t *testing.T) {
	virtual.Test(t, testARequestIsRepeatedUnlessItWouldDoMore)
}

func testARequestIsRepeatedUnlessItWouldDoMore(t *testing.T) {
	var asked atomic.Int32
	server := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked.Add(1) == 1 {
			w.Header().Set("Content-Type", "application/problem+json")
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, `{"status": 503, "detail": "partition 0 moves"}`)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(control.Committed{Done: "done"}) // the test fails without it
	}))
	defer server.Close()
	c := New(Config{URL: server.URL, Dial: memnet.Dial})
	if done, err := c.Change(t.Context(), ChangeAddress(cart("ada"), control.ActionPause), How{}); err != nil || done.Done != "done" || asked.Load() != 2 {
		t.Errorf("after %d requests: %+v, %v", asked.Load(), done, err)
	}
	asked.Store(0)
	var why *Error
	if _, err := c.Change(t.Context(), ChangeAddress(cart("ada"), control.ActionSkip), How{}); !errors.As(err, &why) || why.Kind != Unavailable || asked.Load() != 1 {
		t.Errorf("after %d requests: %v", asked.Load(), err)
	}
}

func TestAnOperationIsAwaitedAndEventsAreRead(t *testing.T) {
	virtual.Test(t, testAnOperationIsAwaitedAndEventsAreRead)
}

func testAnOperationIsAwaitedAndEventsAreRead(t *testing.T) {
	app, worker, c := serve(t)
	for _, id := range []string{"ada", "bob"} {
		app.Send(cart(id), values.String, nil)
	}
	op, err := c.Begin(t.Context(), adminapi.NewOperation{Action: "pause", Filter: &adminapi.OperationFilter{Function: "shop/cart"}})
	if err != nil {
		t.Fatal(err)
	}
	if op, err = c.Await(t.Context(), op, func(*adminapi.Operation, bool) {}); err != nil || op.Done != 2 {
		t.Errorf("%+v, %v", op, err)
	}
	worker.Log.Add(control.Event{Type: control.EventFailing, Address: "shop/cart/ada"})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	var seen []control.EventType
	since := time.Now().Add(-time.Hour)
	err = c.Watch(ctx, Events{Since: &since, Each: func(e *control.Event) error {
		seen = append(seen, e.Type)
		return nil
	}})
	if err != nil || !slices.Contains(seen, control.EventFailing) {
		t.Errorf("it saw %v, %v", seen, err)
	}
}
