package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestWithoutATerminalAChangeNeedsYes(t *testing.T) {
	virtual.Test(t, testWithoutATerminalAChangeNeedsYes)
}

func testWithoutATerminalAChangeNeedsYes(t *testing.T) {
	app := serveApplication(t, access.Config{})
	app.sendText("ada", "hello")
	app.SetState(cart("ada"), "total", values.Int, encoded(t, values.Int, "12"))
	for _, args := range [][]string{
		{"skip", "shop/cart/ada"}, {"pause", "--function", "shop/cart"}, {"state", "set", "shop/cart/ada", "total", "1"}, {"state", "delete", "shop/cart/ada", "total"},
	} {
		_, stderr := app.run(exitUsage, args...)
		has(t, stderr, "no terminal to ask on", "--yes", "--dry-run")
		if found := app.runJSON(exitUsage, args...); found["title"] != "Wrong usage" || found["exitCode"] != 2. {
			t.Errorf("%v fails as JSON with %v", args, found)
		}
		out, _ := app.run(exitOK, append(args, "--dry-run")...)
		has(t, out, "nothing was changed; it would")
	}
	if made := app.Changes(); len(made) > 0 {
		t.Fatalf("something was changed: %v", made)
	}
	app.run(exitOK, "skip", "shop/cart/ada", "--yes")
	if made := app.Changes(); len(made) != 1 || made[0].Change.Action != control.ActionSkip || made[0].Address != cart("ada") {
		t.Errorf("the changes are %v, want one skip", made)
	}
}

func TestAStateIsWrittenAsItIsRead(t *testing.T) {
	virtual.Test(t, testAStateIsWrittenAsItIsRead)
}

func testAStateIsWrittenAsItIsRead(t *testing.T) {
	app := serveApplication(t, access.Config{})
	app.SetState(cart("ada"), "old", values.Int, encoded(t, values.Int, "12"))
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
		args := append([]string{"state", "set", "--yes", "--admin", app.url, "shop/cart/ada"}, tt.args...)
		run(t, exitOK, args)
		if out, _ := app.run(exitOK, "state", "get", "shop/cart/ada", tt.args[0]); out != tt.want+"\n" {
			t.Errorf("%q became %q", tt.args, out)
		}
	}
	_, stderr := app.run(exitUsage, "state", "set", "shop/cart/ada", "old", "many", "--yes")
	has(t, stderr, `value "many" is not a valid io.statefun.types/int`)
	_, stderr = app.run(exitUsage, "state", "set", "shop/cart/ada", "message", `{"file": "a"}`, "--yes")
	has(t, stderr, `unknown field "file"`)
	_, stderr = app.run(exitUsage, "state", "set", "shop/cart/ada", "new", "1", "--type", "int", "--yes")
	has(t, stderr, "the type is called io.statefun.types/int")
	_, stderr = app.run(exitUsage, "state", "set", "shop/cart/ada", "new", "1", "--yes")
	has(t, stderr, "has no state new yet", "--type")
	app.run(exitOK, "state", "delete", "shop/cart/ada", "old", "--yes")
	_, stderr = app.run(exitNotFound, "state", "get", "shop/cart/ada", "old")
	has(t, stderr, "not found")
}

func TestManyAddressesAreChangedAndFailuresNamed(t *testing.T) {
	virtual.Test(t, testManyAddressesAreChangedAndFailuresNamed)
}

func testManyAddressesAreChangedAndFailuresNamed(t *testing.T) {
	app := serveApplication(t, access.Config{})
	for i := range 300 {
		id := fmt.Sprintf("user-%d", i)
		app.sendText(id, "hello")
		if i%2 == 0 {
			app.Fail(cart(id), "status 500")
		}
	}
	out, _ := app.run(exitOK, "retry", "--status", "failing", "--dry-run")
	has(t, out, "nothing was changed; it would retry 150 addresses, and 0 would fail")
	out, _ = app.run(exitOK, "retry", "--status", "failing", "--yes")
	has(t, out, "retried 150 addresses, 0 failed")
	if n := len(app.Changes()); n != 150 {
		t.Errorf("%d changes were made, not 150", n)
	}
	out, _ = app.run(exitOK, "retry", "shop/cart/user-0", "shop/cart/user-1", "--yes")
	has(t, out, "retried 0 addresses, 0 failed", "2 addresses skipped: already recovered or handled")
	for _, id := range []string{"empty-1", "empty-2"} {
		app.SetState(cart(id), "total", values.Int, nil)
	}
	args := []string{"skip", "--prefix", "empty-", "--status", "idle", "--yes"}
	out, stderr := app.run(exitPartial, args...)
	has(t, out, "skipped a message of 0 addresses, 2 failed", "shop/cart/empty-1", "nothing waits")
	has(t, stderr, "0 done, 2 failed")
	found := app.runJSON(exitPartial, args...)
	first := found["failures"].([]any)[0].(map[string]any)
	if at := first["address"].(map[string]any); at["function"] != "shop/cart" || first["status"] != 404. || found["failed"] != 2. || found["notTried"] != 0. {
		t.Errorf("failures as JSON: %v", found)
	}
	out, _ = app.run(exitOK, "skip", "--function", "shop/other", "--yes")
	has(t, out, "no such address, so nothing was done")
}

func TestADelayedMessageIsCancelled(t *testing.T) {
	virtual.Test(t, testADelayedMessageIsCancelled)
}

func testADelayedMessageIsCancelled(t *testing.T) {
	app := serveApplication(t, access.Config{})
	app.Delay(cart("ada"), "re/minder 7", time.Now().Add(90*time.Minute))
	out, _ := app.run(exitOK, "timers", "shop/cart/ada")
	has(t, out, "in 90m", "'re/minder 7'")
	app.run(exitOK, "timers", "shop/cart/ada", "--cancel", "re/minder 7", "--yes")
	out, _ = app.run(exitOK, "timers", "shop/cart/ada")
	has(t, out, "no delayed message")
	app.run(exitNotFound, "timers", "shop/cart/ada", "--cancel", "re/minder 7", "--yes")
}

func TestAWholeFunctionIsPausedAndRetried(t *testing.T) {
	virtual.Test(t, testAWholeFunctionIsPausedAndRetried)
}

func testAWholeFunctionIsPausedAndRetried(t *testing.T) {
	app := serveApplication(t, access.Config{})
	app.sendText("ada", "hello")
	out, _ := app.run(exitOK, "pause", "--function", "shop/cart", "--dry-run")
	has(t, out, "worker worker-0: nothing was changed")
	app.run(exitOK, "pause", "--function", "shop/cart", "--yes")
	out, _ = app.run(exitOK, "address", "shop/cart/ada")
	has(t, out, "shop/cart/ada: paused", "statefun-kafka resume shop/cart/ada")
	app.run(exitOK, "resume", "--function", "shop/cart", "--yes")
	out, _ = app.run(exitOK, "address", "shop/cart/ada")
	has(t, out, "shop/cart/ada: waiting")
	if found := app.runJSON(exitOK, "resume", "--function", "shop/cart", "--yes"); len(found["workers"].([]any)) != 1 {
		t.Errorf("the change of a function as JSON: %v", found)
	}
	_, stderr := app.run(exitUsage, "pause", "--function", "cart", "--yes")
	has(t, stderr, "want NAMESPACE/NAME")
}
