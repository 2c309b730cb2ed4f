package main

import (
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// ordered is a call of a cart, so many minutes ago, that raises its total by one.
func ordered(t *testing.T, id string, ago, total int) recording.Call {
	return recording.Call{
		Head: recording.Head{Outcome: recording.Answered, Time: time.Now().Add(-time.Duration(ago) * time.Minute)}, Target: cart(id),
		States: []protocol.StateValue{{Name: "total", Type: values.Int, Value: encoded(t, values.Int, fmt.Sprint(total-1)), Present: true}},
		Inputs: []recording.Input{{Argument: protocol.AppendTypedValue(nil, "shop/order", []byte("tea\x1b[2J")), Origin: &recording.Origin{Topic: "orders", Offset: 12}}},
		Answer: protocol.Answer{
			Mutations: []protocol.Mutation{{Name: "total", Type: values.Int, Value: encoded(t, values.Int, fmt.Sprint(total))}},
			Messages:  []protocol.Message{{Target: cart("bob"), Argument: protocol.AppendTypedValue(nil, "shop/order", nil)}},
		},
	}
}

// recordedShop has calls of a/da 50, 40 and 10 minutes ago. One between the last two was not recorded.
func recordedShop(t *testing.T) *live {
	app := serveApplication(t, access.Config{})
	app.Called(ordered(t, "a/da", 50, 12), ordered(t, "bob", 45, 1), ordered(t, "a/da", 40, 13))
	app.Record(func(r *controltest.Recorded) { r.Run = "" })
	app.Called(ordered(t, "a/da", 20, 14))
	app.Record(func(r *controltest.Recorded) { r.Run = "second" })
	app.Called(ordered(t, "a/da", 10, 15))
	return app
}

func hasInOrder(t *testing.T, text string, parts ...string) {
	t.Helper()
	rest := text
	for _, part := range parts {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			t.Fatalf("%q is missing, or not in its place:\n%s", part, text)
		}
	}
}

func TestCallsAreListedWithTheirGaps(t *testing.T) {
	virtual.Test(t, testCallsAreListedWithTheirGaps)
}

func testCallsAreListedWithTheirGaps(t *testing.T) {
	app := recordedShop(t)
	out, _ := app.run(exitOK, "calls", "shop/cart/a/da", "--from", "48m")
	app.run(exitOK, "calls", "--from", "1d")
	hasInOrder(t, out, "TIME", "INPUT", "STATE", "SENT", `orders/0/12 "tea\x1b[2J"`, "total 12 → 13", "shop/cart/bob", "total 14 → 15", "gap: ", "worker w0 did not record")
	if strings.Contains(out, "11 → 12") || strings.Contains(out, "ADDRESS") {
		t.Errorf("it has too much:\n%s", out)
	}
	out, _ = app.run(exitOK, "calls", "--function", "shop/cart", "--limit", "3")
	hasInOrder(t, out, "ADDRESS", "shop/cart/bob", "shop/cart/a/da", "There are older calls")
	if answer := app.runJSON(exitOK, "calls", "--limit", "0"); len(answer["calls"].([]any)) != 4 || len(answer["gaps"].([]any)) == 0 || answer["more"] != false {
		t.Errorf("the document is %v", answer)
	}
	for _, args := range [][]string{{"shop/cart"}, {"shop/cart/a", "--function", "shop/cart"}, {"--key", "k"}, {"--from", "1m", "--to", "2m"}, {"--outcome", "x"},
		{"--from", "2200-01-01"}} {
		app.run(exitUsage, append([]string{"calls"}, args...)...)
	}
	_, said := serveApplication(t, access.Config{}).run(exitNotFound, "calls")
	hasInOrder(t, said, "recording is off")
}

func TestCallsAreSavedAndNoCallLeavesTheFileAlone(t *testing.T) {
	virtual.Test(t, testCallsAreSavedAndNoCallLeavesTheFileAlone)
}

func testCallsAreSavedAndNoCallLeavesTheFileAlone(t *testing.T) {
	app, file := recordedShop(t), filepath.Join(t.TempDir(), "cart.jsonl")
	out, _ := app.run(exitOK, "calls", "shop/cart/a/da", "--limit", "2", "--save", file)
	hasInOrder(t, out, "saved 2 calls", "did not record", "There are older calls")
	app.run(exitNotFound, "calls", "shop/cart/nobody", "--save", file)
	if saved, err := os.ReadFile(file); err != nil || strings.Count(string(saved), "\n") != 2 || strings.Count(string(saved), "a/da") != 2 {
		t.Errorf("%v: %s", err, saved)
	}
}

func TestAnEarlierStateIsShownAndBroughtBack(t *testing.T) {
	virtual.Test(t, testAnEarlierStateIsShownAndBroughtBack)
}

func testAnEarlierStateIsShownAndBroughtBack(t *testing.T) {
	app := recordedShop(t)
	out, _ := app.run(exitOK, "state", "get", "shop/cart/a/da", "--at", "42m")
	hasInOrder(t, out, "AS OF", "total", "after ", "12")
	_, said := app.run(exitConflict, "state", "get", "shop/cart/a/da", "--at", "30m")
	hasInOrder(t, said, "is not known", "worker w0 did not record")
	app.run(exitNotFound, "state", "get", "shop/cart/a/da", "items", "--at", "42m")
	app.run(exitUsage, "state", "revert", "shop/cart/a/da", "--yes")
	app.run(exitUsage, "state", "revert", "shop/cart/a/da", "--to", "42m") // nobody to ask
	out, _ = app.run(exitOK, "state", "revert", "shop/cart/a/da", "--to", "42m", "--dry-run")
	if hasInOrder(t, out, "total", "now: 15", "new: 12", "nothing was changed"); len(app.Changes()) > 0 {
		t.Fatalf("changed are %+v", app.Changes())
	}
	app.run(exitUsage, "state", "revert", "shop/cart/a/da", "--to", "42m", "--state", "", "--yes")
	out, _ = app.run(exitOK, "state", "revert", "shop/cart/a/da", "--to", "42m", "--state", "items", "--dry-run")
	if hasInOrder(t, out, "only items", "nothing was changed"); strings.Contains(out, "total") {
		t.Errorf("the dry run shows a state that stays: %s", out)
	}
	app.run(exitOK, "state", "revert", "shop/cart/a/da", "--to", "42m", "--state", "items", "--state", "a,b", "--yes")
	if out, _ := app.run(exitOK, "state", "get", "shop/cart/a/da", "total"); out != "15\n" || strings.Join(app.Changes()[0].Change.States, " ") != "items a,b" {
		t.Errorf("the total is %q after %+v", out, app.Changes())
	}
	app.run(exitOK, "state", "revert", "shop/cart/a/da", "--to", "42m", "--yes")
	if out, _ := app.run(exitOK, "state", "get", "shop/cart/a/da", "total"); out != "12\n" {
		t.Errorf("the total is %q", out)
	}
	// This application does not record the revert, so today contradicts the last call.
	out, _ = app.run(exitOK, "state", "get", "shop/cart/a/da", "--at", "5m")
	hasInOrder(t, out, "15", "total is not certain: it had another value today")
	app.run(exitConflict, "state", "get", "shop/cart/a/da", "total", "--at", "5m")
}

func TestADryRunOfARevertNamesValuesThatAreTooLargeToShow(t *testing.T) {
	virtual.Test(t, testADryRunOfARevertNamesValuesThatAreTooLargeToShow)
}

func testADryRunOfARevertNamesValuesThatAreTooLargeToShow(t *testing.T) {
	app := serveApplication(t, access.Config{})
	for i, letter := range []string{"a", "b"} {
		app.Called(echoCall("ada", strings.Repeat(letter, 4<<20+1), "", time.Duration(2-i)*time.Hour))
	}
	out, _ := app.run(exitOK, "state", "revert", "shop/cart/ada", "--to", "90m", "--dry-run")
	hasInOrder(t, out, "\ncart\n", "now: ", "new: ")
}

// The server makes paths and a parameter unknown, as they are to an older version.
func TestAWorkerThatIsTooOldToLookBackIsNamed(t *testing.T) {
	virtual.Test(t, testAWorkerThatIsTooOldToLookBackIsNamed)
}

func testAWorkerThatIsTooOldToLookBackIsNamed(t *testing.T) {
	logger := slog.New(slog.DiscardHandler)
	guard, err := access.New(access.Config{}, logger)
	if err != nil {
		t.Fatal(err)
	}
	api, err := adminapi.New(adminapi.Config{Worker: controltest.New(1).Join("old", 0), Access: guard, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	older := serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = strings.NewReplacer("/revert", "/unknown", "/calls", "/unknown", "/-/state", "/-/inputs").Replace(r.URL.Path)
		api.ServeHTTP(w, r)
	}))
	for _, args := range [][]string{{"calls"}, {"state", "get", "shop/cart/a", "--at", "1m"}, {"state", "revert", "shop/cart/a", "--to", "1m", "--yes"}} {
		_, said := run(t, exitNotFound, append(args, "--admin", older.URL))
		hasInOrder(t, said, "older version", "nothing was changed")
	}
}
