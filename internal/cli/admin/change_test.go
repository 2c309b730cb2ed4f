package admin_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestWithoutATerminalAChangeNeedsYes(t *testing.T) {
	virtual.Test(t, testWithoutATerminalAChangeNeedsYes)
}

func testWithoutATerminalAChangeNeedsYes(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	app.SendText("ada", "hello")
	app.SetState(clitest.Cart("ada"), "total", values.Int, clitest.Encoded(t, values.Int, "12"))
	for _, args := range [][]string{
		{"skip", "shop/cart/ada"}, {"pause", "--function", "shop/cart"}, {"state", "set", "shop/cart/ada", "total", "1"}, {"state", "delete", "shop/cart/ada", "total"},
	} {
		_, stderr := app.Run(clitest.ExitUsage, args...)
		clitest.Has(t, stderr, "no terminal to ask on", "--yes", "--dry-run")
		if found := app.RunJSON(clitest.ExitUsage, args...); found["title"] != "Wrong usage" || found["exitCode"] != 2. {
			t.Errorf("%v fails as JSON with %v", args, found)
		}
		out, _ := app.Run(clitest.ExitOK, append(args, "--dry-run")...)
		clitest.Has(t, out, "nothing was changed; it would")
	}
	if made := app.Changes(); len(made) > 0 {
		t.Fatalf("something was changed: %v", made)
	}
	app.Run(clitest.ExitOK, "skip", "shop/cart/ada", "--yes")
	if made := app.Changes(); len(made) != 1 || made[0].Change.Action != control.ActionSkip || made[0].Address != clitest.Cart("ada") {
		t.Errorf("the changes are %v, want one skip", made)
	}
}

func TestAStateIsWrittenAsItIsRead(t *testing.T) {
	virtual.Test(t, testAStateIsWrittenAsItIsRead)
}

func testAStateIsWrittenAsItIsRead(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	app.SetState(clitest.Cart("ada"), "old", values.Int, clitest.Encoded(t, values.Int, "12"))
	file := filepath.Join(t.TempDir(), "value")
	if err := os.WriteFile(file, []byte("from a file\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		args []string
		want string
	}{
		{[]string{"old", "13"}, "13"},
		{[]string{"old", "0"}, "0"},
		{[]string{"old", "--", "-1"}, "-1"},
		{[]string{"text", "--type", values.String, ""}, ""},
		{[]string{"json", "--type", "shop/items", `{"a": [1, 2]}`}, `{"a": [1, 2]}`},
		{[]string{"bytes", "--type", "shop/photo", "base64:/wA="}, "base64:/wA="},
		{[]string{"file", "--type", "shop/note", "--file", file}, "from a file\n"},
		{[]string{"empty", "--type", "shop/note", ""}, ""},
		{[]string{"message", "--type", "type.googleapis.com/google.protobuf.SourceContext", `{"fileName": "a.proto"}`}, `{"fileName":"a.proto"}`},
		{[]string{"message", "base64:CgFi"}, `{"fileName":"b"}`},
	} {
		args := append([]string{"state", "set", "--yes", "--admin", app.URL, "shop/cart/ada"}, tt.args...)
		clitest.Run(t, clitest.ExitOK, args)
		if out, _ := app.Run(clitest.ExitOK, "state", "get", "shop/cart/ada", tt.args[0]); out != tt.want+"\n" {
			t.Errorf("%q became %q", tt.args, out)
		}
	}
	_, stderr := app.Run(clitest.ExitUsage, "state", "set", "shop/cart/ada", "old", "many", "--yes")
	clitest.Has(t, stderr, `value "many" is not a valid io.statefun.types/int`)
	_, stderr = app.Run(clitest.ExitUsage, "state", "set", "shop/cart/ada", "message", `{"file": "a"}`, "--yes")
	clitest.Has(t, stderr, `unknown field "file"`)
	_, stderr = app.Run(clitest.ExitUsage, "state", "set", "shop/cart/ada", "new", "1", "--type", "int", "--yes")
	clitest.Has(t, stderr, "the type is called io.statefun.types/int")
	_, stderr = app.Run(clitest.ExitUsage, "state", "set", "shop/cart/ada", "new", "1", "--yes")
	clitest.Has(t, stderr, "has no state new yet", "--type")
	app.Run(clitest.ExitOK, "state", "delete", "shop/cart/ada", "old", "--yes")
	_, stderr = app.Run(clitest.ExitNotFound, "state", "get", "shop/cart/ada", "old")
	clitest.Has(t, stderr, "not found")
}

func TestManyAddressesAreChangedAndFailuresNamed(t *testing.T) {
	virtual.Test(t, testManyAddressesAreChangedAndFailuresNamed)
}

func testManyAddressesAreChangedAndFailuresNamed(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	for i := range 300 {
		id := fmt.Sprintf("user-%d", i)
		app.SendText(id, "hello")
		if i%2 == 0 {
			app.Fail(clitest.Cart(id), "status 500")
		}
	}
	out, _ := app.Run(clitest.ExitOK, "retry", "--status", "failing", "--dry-run")
	clitest.Has(t, out, "nothing was changed; it would retry 150 addresses, and 0 would fail")
	out, _ = app.Run(clitest.ExitOK, "retry", "--status", "failing", "--yes")
	clitest.Has(t, out, "retried 150 addresses, 0 failed")
	if n := len(app.Changes()); n != 150 {
		t.Errorf("%d changes were made, not 150", n)
	}
	out, _ = app.Run(clitest.ExitOK, "retry", "shop/cart/user-0", "shop/cart/user-1", "--yes")
	clitest.Has(t, out, "retried 0 addresses, 0 failed", "2 addresses skipped: already recovered or handled")
	for _, id := range []string{"empty-1", "empty-2"} {
		app.SetState(clitest.Cart(id), "total", values.Int, nil)
	}
	args := []string{"skip", "--prefix", "empty-", "--status", "idle", "--yes"}
	out, stderr := app.Run(clitest.ExitPartial, args...)
	clitest.Has(t, out, "skipped a message of 0 addresses, 2 failed", "shop/cart/empty-1", "nothing waits")
	clitest.Has(t, stderr, "0 done, 2 failed")
	found := app.RunJSON(clitest.ExitPartial, args...)
	first := found["failures"].([]any)[0].(map[string]any)
	if at := first["address"].(map[string]any); at["function"] != "shop/cart" || first["status"] != 404. || found["failed"] != 2. || found["notTried"] != 0. {
		t.Errorf("failures as JSON: %v", found)
	}
	out, _ = app.Run(clitest.ExitOK, "skip", "--function", "shop/other", "--yes")
	clitest.Has(t, out, "no such address, so nothing was done")
}

func TestADelayedMessageIsCancelled(t *testing.T) {
	virtual.Test(t, testADelayedMessageIsCancelled)
}

func testADelayedMessageIsCancelled(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	app.Delay(clitest.Cart("ada"), "re/minder 7", time.Now().Add(90*time.Minute))
	out, _ := app.Run(clitest.ExitOK, "timers", "shop/cart/ada")
	clitest.Has(t, out, "in 90m", "'re/minder 7'")
	app.Run(clitest.ExitOK, "timers", "shop/cart/ada", "--cancel", "re/minder 7", "--yes")
	out, _ = app.Run(clitest.ExitOK, "timers", "shop/cart/ada")
	clitest.Has(t, out, "no delayed message")
	app.Run(clitest.ExitNotFound, "timers", "shop/cart/ada", "--cancel", "re/minder 7", "--yes")
}

func TestAWholeFunctionIsPausedAndRetried(t *testing.T) {
	virtual.Test(t, testAWholeFunctionIsPausedAndRetried)
}

func testAWholeFunctionIsPausedAndRetried(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	app.SendText("ada", "hello")
	out, _ := app.Run(clitest.ExitOK, "pause", "--function", "shop/cart", "--dry-run")
	clitest.Has(t, out, "worker worker-0: nothing was changed")
	app.Run(clitest.ExitOK, "pause", "--function", "shop/cart", "--yes")
	out, _ = app.Run(clitest.ExitOK, "address", "shop/cart/ada")
	clitest.Has(t, out, "shop/cart/ada: paused", "statefun-kafka resume shop/cart/ada")
	app.Run(clitest.ExitOK, "resume", "--function", "shop/cart", "--yes")
	out, _ = app.Run(clitest.ExitOK, "address", "shop/cart/ada")
	clitest.Has(t, out, "shop/cart/ada: waiting")
	if found := app.RunJSON(clitest.ExitOK, "resume", "--function", "shop/cart", "--yes"); len(found["workers"].([]any)) != 1 {
		t.Errorf("the change of a function as JSON: %v", found)
	}
	_, stderr := app.Run(clitest.ExitUsage, "pause", "--function", "cart", "--yes")
	clitest.Has(t, stderr, "want NAMESPACE/NAME")
}
