package admin_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestRetryRefusesWhatTheRunWouldRefuse(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		hasJournal(app, `"run":"cd"`)
		hasEnded(app, "done", "done", 500)
		hasEnded(app, "old", "failed", 500)
		hasHistory(app, "undone", released, 0)
		for _, id := range []string{"a", "asked", "good", "good-too"} {
			hasHistory(app, id, chargeFailed, 0)
		}
		app.SetState(clitest.Cart("unwanted"), "history", workflow.HistoryType, []byte(`{"format":2,"end":{"state":"failed","cancel":true}}`))
		app.Send(clitest.Cart("asked"), workflow.RetryType, []byte("{}"))
		for id, want := range map[string]string{"a": "is under way", "done": "is done", "undone": "by run release,", "asked": "a Retry waits", "unwanted": "a Cancel"} {
			_, said := app.Run(clitest.ExitConflict, "workflows", "retry", "shop/cart", id, "--yes")
			clitest.Has(t, said, want)
		}
		for id, want := range map[string]string{"nobody": "has no run", "old": "are not kept", "good": `has no step "charge"`} {
			_, said := app.Run(clitest.ExitNotFound, "workflows", "retry", "shop/cart", id, "--from", "charge", "--yes")
			clitest.Has(t, said, want)
		}
		app.Run(clitest.ExitUsage, "workflows", "retry", "shop/cart/good") // nobody to ask
		for _, wrong := range []string{"", "--state done", "--function shop/cart --from 12h", "--since 1h --until 2h", "shop/cart/good --prefix g"} {
			app.Run(clitest.ExitUsage, strings.Fields("workflows retry --yes "+wrong)...)
		}
		app.Run(clitest.ExitUsage, "workflows", "retry", "shop/cart/unwanted", "--force", "--new-key", "--yes") // It has no step.
		_, said := app.Run(clitest.ExitConflict, "workflows", "retry", "shop/cart/undone", "--force", "--dry-run")
		clitest.Has(t, said, "workflows restart shop/cart/undone")
		plan, _ := app.Run(clitest.ExitOK, "workflows", "restart", "shop/cart/undone", "--force", "--dry-run")
		clitest.HasInOrder(t, plan, "restart shop/cart/undone as a new run", "run release")
		out, _ := app.Run(clitest.ExitPartial, "workflows", "retry", "shop/cart/good", "shop/cart/undone", "shop/cart/good-too", "--dry-run")
		clitest.HasInOrder(t, out, "shop/cart/good and 1 other run", "leave out 1 run", "does not check the code", "shop/cart/undone: not retried")
		if made := app.Changes(); len(made) > 0 {
			t.Errorf("changed are %+v", made)
		}
	})
}

// beginsAgain gives the address a the next epoch of its run. The SDK would delete the history, for which a value of another type stands here.
func beginsAgain(app *clitest.Application) {
	hasJournal(app, `"run":"ab","epoch":2`)
	app.SetState(clitest.Cart("a"), "history", "shop/Other", nil)
}

func TestRetrySaysWhatRepeatsAndThenOnlyWhatItHasSeen(t *testing.T) {
	t.Parallel()
	for want, test := range map[string]struct {
		then func(app *clitest.Application)
		code int
	}{
		"has begun again; to follow":  {beginsAgain, clitest.ExitOK},
		"has ended as failed: unpaid": {func(app *clitest.Application) { hasHistory(app, "a", chargeFailed, 2) }, clitest.ExitOK},
		"whether it waits, and why":   {func(*clitest.Application) {}, clitest.ExitPartial},
		"has not been seen to begin":  {func(app *clitest.Application) { hasJournal(app, `"run":"cd"`) }, clitest.ExitPartial},
		"it is unknown":               {func(app *clitest.Application) { hasHistory(app, "a", chargeFailed, 0) }, clitest.ExitUnknown},
	} {
		virtual.Subtest(t, want, func(t *testing.T) {
			app := clitest.ServeApplication(t, access.Config{})
			hasHistory(app, "a", chargeFailed, 1)
			command := clitest.Start(t, []string{"workflows", "retry", "shop/cart/a", "--yes", "--new-key", "--timeout", "3s", "--admin", app.URL})
			wait.Until(t, "the Retry", func() bool { return len(app.Changes()) > 0 })
			test.then(app)
			if code := command.Wait(t); code != test.code {
				t.Errorf("the exit code is %d, want %d", code, test.code)
			}
			clitest.HasInOrder(t, command.Out.String(), `"run charge", keeping 1 step`, "at once: run charge, request shop/mail /\n", "again: publish sorry\n", want)
			if made := app.Changes(); len(made) != 1 || string(made[0].Change.Value) != `{"run":"ab","epoch":1,"new_key":true}` {
				t.Errorf("changed are %+v", made)
			}
		})
	}
}

func TestTheFailedRunsOfAQueueAreShownAndRetriedOneByOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		history := func(run string, ago time.Duration, earlier string) string {
			return fmt.Sprintf(`{"format":2,"run":%[1]q,"steps":[{"name":"run %[1]s"}],"end":{"run":%[1]q,"state":"failed","step":"run %[1]s","at":%d},"earlier":[%s]}`,
				run, time.Now().Add(-ago).UnixMilli(), earlier)
		}
		app.SetState(clitest.Cart("a"), "history", workflow.HistoryType, []byte(history("new", time.Second, history("old", 2*time.Second, ""))))
		expect := func(code int, command string, want ...string) {
			out, said := app.Run(code, strings.Fields("workflows "+command)...)
			clitest.HasInOrder(t, out+said, want...)
		}
		expect(clitest.ExitOK, "show shop/cart/a", "--run old, failed", "STEP", "run new")
		expect(clitest.ExitOK, "show shop/cart/a --run old", "STEP", "run old")
		expect(clitest.ExitNotFound, "show shop/cart/a --run x", "keeps no run")
		expect(clitest.ExitNotFound, "retry shop/cart/a --run x --yes", "keeps no run")
		expect(clitest.ExitPartial, "retry --since 1h --dry-run", `"run old"`, "is retried first")
		expect(clitest.ExitPartial, "retry shop/cart/a --run old --yes", `"run old"`, "has not been seen to begin")
		if made := app.Changes(); len(made) != 1 || string(made[0].Change.Value) != `{"run":"old","epoch":0}` {
			t.Errorf("changed are %+v", made)
		}
	})
}

func TestRetryPromisesOnlyTheKeysThatTheCodeHasPlaced(t *testing.T) {
	for want, preview := range map[string]*workflow.RetryPreview{
		"the idempotency keys stay":            {},
		"may be done twice: run charge":        {KeysMayChange: []string{"run charge"}},
		"would refuse the retry: it is unfit":  {Refusal: "it is unfit"},
		"the code was not checked: it is down": {Unknown: "it is down"},
		"the worker has given no preview":      nil,
	} {
		virtual.Subtest(t, want, func(t *testing.T) {
			app := clitest.ServeApplication(t, access.Config{})
			app.PreviewRetry = func([]byte) *workflow.RetryPreview { return preview }
			hasHistory(app, "a", chargeFailed, 0)
			out, _ := app.Run(clitest.ExitOK, "workflows", "retry", "shop/cart/a", "--dry-run")
			if !strings.Contains(out, want) || strings.Contains(out, "keys stay") != strings.Contains(want, "keys stay") {
				t.Errorf("the command says: %s", out)
			}
		})
	}
}

func TestRetryNeedsAFlagForAKeyThatMayChange(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		app.PreviewRetry = func(retry []byte) *workflow.RetryPreview {
			return &workflow.RetryPreview{KeysMayChange: []string{"run charge"}, NeedsAcceptance: !strings.Contains(string(retry), `"accept_key_change":true`)}
		}
		hasHistory(app, "a", chargeFailed, 0)
		_, said := app.Run(clitest.ExitConflict, "workflows", "retry", "shop/cart/a", "--yes")
		clitest.HasInOrder(t, said, "run charge", "--accept-key-change")
		app.Run(clitest.ExitPartial, "workflows", "retry", "shop/cart/a", "--yes", "--accept-key-change")
		if made := app.Changes(); len(made) != 1 {
			t.Errorf("changed are %+v", made)
		}
	})
}
