package console_test

import (
	"net/http"
	"net/url"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// The first message makes its function known, so the form needs no confirmation when it is sent again.
func TestAFormCountsOnceWithAndWithoutItsConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		v := serve(t, app.Join("a", 0), access.Config{})
		page, input := v.get(t, "/message?function=shop/cart&id=ada"), url.Values{"type": {"shop/raw"}, "value": {"100"}}
		v.press(t, v.press(t, page, "send", input).Body.String(), "sure", input)
		if again := v.press(t, page, "send", input); again.Code != http.StatusSeeOther || len(app.Changes()) != 1 {
			t.Errorf("it gets %d, and the changes are %v", again.Code, app.Changes())
		}
	})
}

func TestAFormThatHasFailedCanBeSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, ada := controltest.New(1), protocol.Address{Type: protocol.SplitTypeName("shop/cart"), ID: "ada"}
		v := serve(t, app.Join("a", 0), access.Config{})
		retry := url.Values{"once": {"1-first"}, "action": {"retry"}, "function": {"shop/cart"}, "id": {"ada"}}
		for _, want := range []int{0, 1, 1} { // At first the address does not fail.
			if v.send(t, http.MethodPost, "/change", retry); len(app.Changes()) != want {
				t.Fatalf("want %d changes: %v", want, app.Changes())
			}
			app.Fail(ada, "no price")
		}
	})
}
