package admin_test

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// giveUp adds a dead letter of an hour ago for each id.
func giveUp(a *clitest.Application, function string, ids ...string) {
	a.T.Helper()
	for i, id := range ids {
		a.GiveUp(control.DeadLetter{
			LetterPosition: control.LetterPosition{Partition: 1, Offset: int64(i)}, Time: time.Now().Add(-time.Hour).UTC(),
			Reason: "failed", Detail: "no such\nproduct", Failures: &control.LetterFailures{Attempts: 3, LastError: "status 500"},
			Function: function, Key: id, Value: control.Value{Type: values.String, Bytes: clitest.Encoded(a.T, values.String, "hello")},
		})
	}
}

func TestDeadLettersAreListedAndReplayedOnce(t *testing.T) {
	virtual.Test(t, testDeadLettersAreListedAndReplayedOnce)
}

func testDeadLettersAreListedAndReplayedOnce(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	giveUp(app, "shop/cart", "ada", "Bob 7", "carl")
	out, _ := app.Run(clitest.ExitOK, "dead-letters", "--from", "2h")
	clitest.Has(t, out, "1/0", "60m ago", "shop/cart/ada", "'shop/cart/Bob 7'", "failed", "hello    no such product; the last attempt: status 500")
	out, _ = app.Run(clitest.ExitOK, "dead-letters", "--to", "2h")
	clitest.Has(t, out, "no dead letter")
	if all := app.RunJSON(clitest.ExitOK, "dead-letters", "--prefix", "Bob"); len(all["deadLetters"].([]any)) != 1 {
		t.Errorf("the letters of Bob as JSON: %v", all)
	}
	out, _ = app.Run(clitest.ExitOK, "status")
	clitest.Has(t, out, "all is well")
	app.GiveUp(control.DeadLetter{LetterPosition: control.LetterPosition{Partition: 2}, Time: time.Now().UTC(), Function: "shop/other", Detail: "too late"})
	out, _ = app.Run(clitest.ExitOK, "status")
	clitest.Has(t, out, "1 message was dead-lettered in the last hour, and neither replayed nor dropped: too late", "statefun-kafka dead-letters --from 1h")
	_, stderr := app.Run(clitest.ExitUsage, "replay", "1/0")
	clitest.Has(t, stderr, "--yes")
	app.Run(clitest.ExitOK, "replay", "1/0", "--yes")
	_, stderr = app.Run(clitest.ExitConflict, "replay", "1/0", "--yes")
	clitest.Has(t, stderr, "replay dead letter 1/0")
	out, _ = app.Run(clitest.ExitOK, "dead-letters")
	clitest.Has(t, out, "replayed by local")
	out, _ = app.Run(clitest.ExitPartial, "drop", "1/0", "1/1", "--yes")
	clitest.Has(t, out, "dropped 1 dead letter, 1 failed", "1/0  ")
	out, _ = app.Run(clitest.ExitOK, "replay", "--function", "shop/cart", "--dry-run")
	clitest.Has(t, out, "nothing was changed; it would replay 1 dead letter")
	if found := app.RunJSON(clitest.ExitOK, "replay", "--function", "shop/cart", "--yes"); found["done"] != 1. {
		t.Errorf("a replay by function as JSON: %v", found)
	}
	if n := len(app.Changes()); n != 3 {
		t.Errorf("%d dead letters were changed, want 3", n)
	}
	for _, wrong := range [][]string{
		{"replay", "--yes"}, {"replay", "7", "--yes"}, {"replay", "1/0", "--prefix", "a", "--yes"}, {"dead-letters", "--from", "yesterday"},
	} {
		app.Run(clitest.ExitUsage, wrong...)
	}
}

func TestARecordWithoutAKeyIsListedByItsTopic(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		app.GiveUp(control.DeadLetter{Time: time.Now().Add(-time.Hour).UTC(), Reason: "no-id", Origin: &control.Origin{Topic: "clicks"}})
		out, _ := app.Run(clitest.ExitOK, "dead-letters")
		clitest.Has(t, out, "topic clicks")
		out, _ = app.Run(clitest.ExitOK, "dead-letters", "--function", "shop/cart")
		clitest.Has(t, out, "list them without --function")
	})
}
