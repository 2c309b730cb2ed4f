package admin_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// ordered is a call of a cart, so many minutes ago, that raises its total by one.
func ordered(t *testing.T, id string, ago, total int) recording.Call {
	return recording.Call{
		Head: recording.Head{Outcome: recording.Answered, Time: time.Now().Add(-time.Duration(ago) * time.Minute)}, Target: clitest.Cart(id),
		States: []protocol.StateValue{{Name: "total", Type: values.Int, Value: clitest.Encoded(t, values.Int, fmt.Sprint(total-1)), Present: true}},
		Inputs: []recording.Input{{Argument: protocol.AppendTypedValue(nil, "shop/order", []byte("tea\x1b[2J")), Origin: &recording.Origin{Topic: "orders", Offset: 12}}},
		Answer: protocol.Answer{
			Mutations: []protocol.Mutation{{Name: "total", Type: values.Int, Value: clitest.Encoded(t, values.Int, fmt.Sprint(total))}},
			Messages:  []protocol.Message{{Target: clitest.Cart("bob"), Argument: protocol.AppendTypedValue(nil, "shop/order", nil)}},
		},
	}
}

// recordedShop has calls of a/da 50, 40 and 10 minutes ago. One between the last two was not recorded.
func recordedShop(t *testing.T) *clitest.Application {
	app := clitest.ServeApplication(t, access.Config{})
	app.Called(ordered(t, "a/da", 50, 12), ordered(t, "bob", 45, 1), ordered(t, "a/da", 40, 13))
	app.Record(func(r *controltest.Recorded) { r.Run = "" })
	app.Called(ordered(t, "a/da", 20, 14))
	app.Record(func(r *controltest.Recorded) { r.Run = "second" })
	app.Called(ordered(t, "a/da", 10, 15))
	return app
}

func TestCallsAreListedWithTheirGaps(t *testing.T) {
	virtual.Test(t, testCallsAreListedWithTheirGaps)
}

func testCallsAreListedWithTheirGaps(t *testing.T) {
	app := recordedShop(t)
	out, _ := app.Run(clitest.ExitOK, "calls", "shop/cart/a/da", "--from", "48m")
	app.Run(clitest.ExitOK, "calls", "--from", "1d")
	clitest.HasInOrder(t, out, "TIME", "INPUT", "STATE", "SENT", `orders/0/12 "tea\x1b[2J"`, "total 12 → 13", "shop/cart/bob", "total 14 → 15", "gap: ", "worker w0 did not record")
	if strings.Contains(out, "11 → 12") || strings.Contains(out, "ADDRESS") {
		t.Errorf("it has too much:\n%s", out)
	}
	out, _ = app.Run(clitest.ExitOK, "calls", "--function", "shop/cart", "--limit", "3")
	clitest.HasInOrder(t, out, "ADDRESS", "shop/cart/bob", "shop/cart/a/da", "There are older calls")
	if answer := app.RunJSON(clitest.ExitOK, "calls", "--limit", "0"); len(answer["calls"].([]any)) != 4 || len(answer["gaps"].([]any)) == 0 || answer["more"] != false {
		t.Errorf("the document is %v", answer)
	}
	for _, args := range [][]string{{"shop/cart"}, {"shop/cart/a", "--function", "shop/cart"}, {"--key", "k"}, {"--from", "1m", "--to", "2m"}, {"--outcome", "x"},
		{"--from", "2200-01-01"}} {
		app.Run(clitest.ExitUsage, append([]string{"calls"}, args...)...)
	}
	_, said := clitest.ServeApplication(t, access.Config{}).Run(clitest.ExitNotFound, "calls")
	clitest.HasInOrder(t, said, "recording is off")
}

func TestCallsAreSavedAndNoCallLeavesTheFileAlone(t *testing.T) {
	virtual.Test(t, testCallsAreSavedAndNoCallLeavesTheFileAlone)
}

func testCallsAreSavedAndNoCallLeavesTheFileAlone(t *testing.T) {
	app, file := recordedShop(t), filepath.Join(t.TempDir(), "cart.jsonl")
	out, _ := app.Run(clitest.ExitOK, "calls", "shop/cart/a/da", "--limit", "2", "--save", file)
	clitest.HasInOrder(t, out, "saved 2 calls", "did not record", "There are older calls")
	app.Run(clitest.ExitNotFound, "calls", "shop/cart/nobody", "--save", file)
	if saved, err := os.ReadFile(file); err != nil || strings.Count(string(saved), "\n") != 2 || strings.Count(string(saved), "a/da") != 2 {
		t.Errorf("%v: %s", err, saved)
	}
}

func TestAnEarlierStateIsShownAndBroughtBack(t *testing.T) {
	virtual.Test(t, testAnEarlierStateIsShownAndBroughtBack)
}

func testAnEarlierStateIsShownAndBroughtBack(t *testing.T) {
	app := recordedShop(t)
	out, _ := app.Run(clitest.ExitOK, "state", "get", "shop/cart/a/da", "--at", "42m")
	clitest.HasInOrder(t, out, "AS OF", "total", "after ", "12")
	_, said := app.Run(clitest.ExitConflict, "state", "get", "shop/cart/a/da", "--at", "30m")
	clitest.HasInOrder(t, said, "is not known", "worker w0 did not record")
	app.Run(clitest.ExitNotFound, "state", "get", "shop/cart/a/da", "items", "--at", "42m")
	app.Run(clitest.ExitUsage, "state", "revert", "shop/cart/a/da", "--yes")
	app.Run(clitest.ExitUsage, "state", "revert", "shop/cart/a/da", "--to", "42m") // nobody to ask
	out, _ = app.Run(clitest.ExitOK, "state", "revert", "shop/cart/a/da", "--to", "42m", "--dry-run")
	if clitest.HasInOrder(t, out, "total", "now: 15", "new: 12", "nothing was changed"); len(app.Changes()) > 0 {
		t.Fatalf("changed are %+v", app.Changes())
	}
	app.Run(clitest.ExitUsage, "state", "revert", "shop/cart/a/da", "--to", "42m", "--state", "", "--yes")
	out, _ = app.Run(clitest.ExitOK, "state", "revert", "shop/cart/a/da", "--to", "42m", "--state", "items", "--dry-run")
	if clitest.HasInOrder(t, out, "only items", "nothing was changed"); strings.Contains(out, "total") {
		t.Errorf("the dry run shows a state that stays: %s", out)
	}
	app.Run(clitest.ExitOK, "state", "revert", "shop/cart/a/da", "--to", "42m", "--state", "items", "--state", "a,b", "--yes")
	if out, _ := app.Run(clitest.ExitOK, "state", "get", "shop/cart/a/da", "total"); out != "15\n" || strings.Join(app.Changes()[0].Change.States, " ") != "items a,b" {
		t.Errorf("the total is %q after %+v", out, app.Changes())
	}
	app.Run(clitest.ExitOK, "state", "revert", "shop/cart/a/da", "--to", "42m", "--yes")
	if out, _ := app.Run(clitest.ExitOK, "state", "get", "shop/cart/a/da", "total"); out != "12\n" {
		t.Errorf("the total is %q", out)
	}
	// This application does not record the revert, so today contradicts the last call.
	out, _ = app.Run(clitest.ExitOK, "state", "get", "shop/cart/a/da", "--at", "5m")
	clitest.HasInOrder(t, out, "15", "total is not certain: it had another value today")
	app.Run(clitest.ExitConflict, "state", "get", "shop/cart/a/da", "total", "--at", "5m")
}

func TestADryRunOfARevertNamesValuesThatAreTooLargeToShow(t *testing.T) {
	virtual.Test(t, testADryRunOfARevertNamesValuesThatAreTooLargeToShow)
}

func testADryRunOfARevertNamesValuesThatAreTooLargeToShow(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	for i, letter := range []string{"a", "b"} {
		app.Called(clitest.EchoCall("ada", strings.Repeat(letter, 4<<20+1), "", time.Duration(2-i)*time.Hour))
	}
	out, _ := app.Run(clitest.ExitOK, "state", "revert", "shop/cart/ada", "--to", "90m", "--dry-run")
	clitest.HasInOrder(t, out, "\ncart\n", "now: ", "new: ")
}
