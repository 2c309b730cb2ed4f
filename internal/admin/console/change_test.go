package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// onVirtualClock keeps a busy machine from exceeding the second that the API gives a worker to answer.
func onVirtualClock(test func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) { synctest.Test(t, test) }
}

// Each change is made by the form that a page has for it, for an address whose id browsers would change in a field.
func TestTheFormsOfThePagesMakeTheirChanges(t *testing.T) {
	const odd = "\r\n\x00é"
	_, _, at := shop(odd)
	address := "/address" + query(at)
	for _, tt := range []struct {
		page, value string
		filled      url.Values
		asks        bool // first, and changes nothing
		want        control.Change
	}{
		{address, "retry", nil, false, control.Change{Action: control.ActionRetry}},
		{address, "pause", nil, true, control.Change{Action: control.ActionPause}},
		{address, "skip", nil, true, control.Change{Action: control.ActionSkip}},
		{address, "cancel-timer", nil, true, control.Change{Action: control.ActionCancelTimer, Token: "token" + odd}},
		{address, "delete-state", nil, true, control.Change{Action: control.ActionDeleteState, State: "state" + odd}},
		{"/state" + query(at, "state", odd), "set-state", url.Values{"value": {"a\r\nb"}, "as": {"text"}}, false,
			control.Change{Action: control.ActionSetState, State: "state" + odd, Type: "type" + odd, Value: []byte("a\nb")}},
		{"/state" + query(at), "set-state", url.Values{"name": {"new"}, "type": {" shop/raw "}, "value": {"AP\r\n8="}, "as": {"bytes"}}, false,
			control.Change{Action: control.ActionSetState, State: "new", Type: "shop/raw", Value: []byte{0, 0xff}}},
		{"/message" + query(at), "send", url.Values{"type": {"shop/raw"}, "value": {"hello"}, "as": {"text"}}, false,
			control.Change{Action: control.ActionSend, Type: "shop/raw", Value: []byte("hello")}},
		{"/dead-letters", "replay-letter", nil, false, control.Change{Action: control.ActionReplayLetter}},
		{"/dead-letters", "drop-letter", nil, true, control.Change{Action: control.ActionDropLetter}},
		{"/requests?address=" + url.QueryEscape(at.String()), "retry-request", nil, false, control.Change{Action: control.ActionRetryRequest}},
		{"/requests", "end-request", nil, true, control.Change{Action: control.ActionEndRequest}},
	} {
		t.Run(string(tt.want.Action), onVirtualClock(func(t *testing.T) {
			app, w, _ := shop(odd)
			v := serve(t, w, access.Config{})
			answer := v.press(t, v.get(t, tt.page), tt.value, tt.filled)
			if tt.asks {
				if page := answer.Body.String(); !strings.Contains(page, "Are you sure?") || len(app.Changes()) > 0 {
					t.Fatalf("it was not asked for, with %d changes: %s", len(app.Changes()), page)
				}
				answer = v.press(t, answer.Body.String(), "fields", nil)
			}
			made := app.Changes()
			if answer.Code != http.StatusSeeOther || len(made) != 1 {
				t.Fatalf("%d with %d changes: %s", answer.Code, len(made), answer.Body)
			}
			got := made[0].Change
			if got.Action != tt.want.Action || got.State != tt.want.State || got.Type != tt.want.Type ||
				got.Token != tt.want.Token || string(got.Value) != string(tt.want.Value) || got.DryRun {
				t.Errorf("made %+v, want %+v", got, tt.want)
			}
			if page := v.get(t, answer.Header().Get("Location")); !strings.Contains(page, "Done: "+string(tt.want.Action)) {
				t.Errorf("the next page does not say what was done: %s", page)
			}
		}))
	}
}

func TestAFunctionIsPausedOnItsPage(t *testing.T) {
	synctest.Test(t, testAFunctionIsPausedOnItsPage)
}

func testAFunctionIsPausedOnItsPage(t *testing.T) {
	_, w, _ := shop("")
	v := serve(t, w, access.Config{})
	asked := v.press(t, v.get(t, "/function?name=shop/cart"), "pause-function", nil)
	if page := v.get(t, "/addresses?status=paused"); !strings.Contains(page, "No address matches") {
		t.Errorf("it is paused before somebody was sure: %s", page)
	}
	v.press(t, asked.Body.String(), "fields", nil)
	if page := v.get(t, "/addresses?status=paused"); strings.Contains(page, "No address matches") {
		t.Errorf("it is not paused: %s", page)
	}
}

// The first operation changes nothing and shows what the second one would do.
func TestManyAddressesAreChangedInTwoSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, w, _ := shop("")
		v := serve(t, w, access.Config{})
		tried := v.press(t, v.get(t, "/addresses?status=failing"), "retry", nil)
		synctest.Wait()
		page := v.get(t, tried.Header().Get("Location"))
		if !strings.Contains(page, "what would happen") || len(app.Changes()) > 0 {
			t.Fatalf("%d changes were made: %s", len(app.Changes()), page)
		}
		made := v.press(t, page, "confirm", nil)
		synctest.Wait()
		if page := v.get(t, made.Header().Get("Location")); !strings.Contains(page, ">done<") || len(app.Changes()) != 1 {
			t.Errorf("%d changes were made: %s", len(app.Changes()), page)
		}
		if page := v.get(t, "/changes"); !strings.Contains(page, "retry, only to see") || !strings.Contains(page, "local retried shop/cart/id") {
			t.Errorf("%s", page)
		}
	})
}
