package admin_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const (
	reserved = `{"name":"call shop/stock/tea Reserve","done":1,"at":1250,"result":{"type":"shop/Reserved","value":{"note":"` + "\u202e" + `ok"}}},
		{"name":"receive Approve","turn":1}`
	undone = reserved + `,{"name":"cancel","turn":1,"done":2,"at":2000},{"name":"call shop/stock/tea Release","turn":2}`
)

// hasRun gives an address a run that waits for a step.
func hasRun(a *clitest.Application, id, steps, wait string) {
	a.SetState(clitest.Cart(id), "journal", workflow.JournalType, []byte(`{"format":1,"run":"ab","asked":"digest","began":1000,
		"start":{"type":"shop/Place","value":{}},"steps":[`+steps+`]}`))
	a.SetState(clitest.Cart(id), "status", workflow.StatusType, []byte(`{"version":"order","since":"1970-01-01T00:00:01Z","waits":["`+wait+`"],"shown":{"needs":"approval"}}`))
}

// hasNext gives an address another run, with the digest of its start.
func hasNext(a *clitest.Application, id, asked string) {
	a.SetState(clitest.Cart(id), "journal", workflow.JournalType, fmt.Appendf(nil, `{"format":1,"run":"cd","asked":%q}`, asked))
}

func hasEnded(a *clitest.Application, id, state string, at int) {
	a.SetState(clitest.Cart(id), "ended", workflow.EndedType, fmt.Appendf(nil, `{"state":%q,"at":%d,"asked":"digest","result":{"type":"shop/Receipt","value":7}}`, state, at))
}

func TestARunIsShownWithItsSteps(t *testing.T) {
	virtual.Test(t, testARunIsShownWithItsSteps)
}

func testARunIsShownWithItsSteps(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	hasRun(app, "a/1", reserved, "receive Approve")
	hasEnded(app, "a/1", "failed", 500) // an earlier run
	out, _ := app.Run(clitest.ExitOK, "workflows", "show", "shop/cart", "a/1")
	clitest.HasInOrder(t, out, "shop/cart/a/1: running", "order", "shop/Place {}", "receive Approve", `{"needs":"approval"}`,
		"call shop/stock/tea Reserve", "done", "250ms", `\u202eok`, "receive Approve", "waiting")
	if steps := app.RunJSON(clitest.ExitOK, "workflows", "show", "shop/cart/a/1")["steps"].([]any); fmt.Sprint(steps[1]) !=
		"map[began:1970-01-01T00:00:01.25Z name:receive Approve number:2 state:waiting]" {
		t.Errorf("the steps are %v", steps)
	}
	hasEnded(app, "over", "done", 500)
	out, _ = app.Run(clitest.ExitOK, "workflows", "show", "shop/cart/over")
	clitest.HasInOrder(t, out, "shop/cart/over: done", "shop/Receipt 7")

	app.SetState(clitest.Cart("plain"), "journal", "shop/Journal", []byte(`{"format":1}`))
	app.SetState(clitest.Cart("newer"), "journal", workflow.JournalType, []byte(`{"format":6}`))
	app.SetState(clitest.Cart("masked"), "secret", workflow.JournalType, []byte(`{"format":1}`))
	for id, code := range map[string]int{"plain": clitest.ExitNotFound, "nobody": clitest.ExitNotFound, "newer": clitest.ExitFailure, "masked": clitest.ExitForbidden} {
		app.Run(code, "workflows", "show", "shop/cart", id)
		app.Run(code, "workflows", "cancel", "shop/cart", id, "--yes")
	}
	_, said := app.Run(clitest.ExitConflict, "workflows", "cancel", "shop/cart/over", "--yes")
	clitest.Has(t, said, "has ended already, as done")
	app.Run(clitest.ExitUsage, "workflows", "cancel", "shop/cart/a/1") // nobody to ask
	app.Run(clitest.ExitUsage, "workflows", "cancel", "shop/cart/a", "1", "--yes")
	out, _ = app.Run(clitest.ExitOK, "workflows", "cancel", "shop/cart/a/1", "--dry-run")
	if clitest.Has(t, out, "nothing was changed"); len(app.Changes()) > 0 {
		t.Errorf("changed are %+v", app.Changes())
	}
}

func TestCancelSaysOnlyWhatItHasSeen(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		then func(app *clitest.Application)
		code int
		want string
	}{
		"cancelled":  {func(app *clitest.Application) { hasEnded(app, "a", "cancelled", 3000) }, clitest.ExitOK, "the run of shop/cart/a is cancelled"},
		"too late":   {func(app *clitest.Application) { hasEnded(app, "a", "done", 3000) }, clitest.ExitConflict, "is committed, but the run has ended as done"},
		"undoing":    {func(app *clitest.Application) { hasRun(app, "a", undone, "call shop/stock/tea Release") }, clitest.ExitPartial, "still undoing its steps: it waits for call"},
		"not called": {func(*clitest.Application) {}, clitest.ExitPartial, "is committed, but the run has not been seen to get it"},
		"restarted":  {func(app *clitest.Application) { hasNext(app, "a", "digest") }, clitest.ExitPartial, "has not been seen to get it"},
		"followed":   {func(app *clitest.Application) { hasNext(app, "a", "") }, clitest.ExitUnknown, "another run of the id has begun"},
		"misfit":     {func(app *clitest.Application) { app.FailWith(clitest.Cart("a"), 409, "fits no version") }, clitest.ExitPartial, "workflows cancel shop/cart/a --force"},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			app := clitest.ServeApplication(t, access.Config{})
			hasRun(app, "a", reserved, "receive Approve")
			hasEnded(app, "a", "cancelled", 500) // an earlier run
			command := clitest.Start(t, []string{"workflows", "cancel", "shop/cart/a", "--yes", "--timeout", "3s", "--admin", app.URL})
			for began := time.Now(); len(app.Changes()) == 0 && time.Since(began) < time.Minute; {
				time.Sleep(10 * time.Millisecond)
			}
			test.then(app)
			if code := command.Wait(t); code != test.code {
				t.Errorf("the exit code is %d, want %d", code, test.code)
			}
			clitest.Has(t, command.Out.String(), test.want)
			if made := app.Changes(); len(made) != 1 || made[0].Change.Action != control.ActionSend || made[0].Change.Type != workflow.CancelType ||
				string(made[0].Change.Value) != "{}" {
				t.Errorf("changed are %+v", made)
			}
		})
	}
}

func TestShowNamesTheVersionThatARunNeeds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		app.SetState(clitest.Cart("a"), "journal", workflow.JournalType, []byte(`{"format":3,"run":"r","steps":[{"name":"run charge"}],"rules":2,"version":7}`))
		out, _ := app.Run(clitest.ExitOK, "workflows", "show", "shop/cart/a")
		clitest.HasInOrder(t, out, "needs version:  7", "run charge")
	})
}

func TestACancelWaitsWithARunThatWaitsForNewerCode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		hasRun(app, "a", reserved, "receive Approve")
		app.SendText("a", "approve")
		app.FailWith(clitest.Cart("a"), 409, "status 409: the run waits for newer code: it has reached version=2")
		out, _ := app.Run(clitest.ExitPartial, "workflows", "cancel", "shop/cart/a", "--yes", "--timeout", "1s")
		clitest.HasInOrder(t, out, "is committed", "version=2", "is cancelled when a server with the newer code answers")
		out, _ = app.Run(clitest.ExitOK, "status")
		clitest.Has(t, out, "A run waits for newer code: finish the deployment")
	})
}

func TestCancelSaysHowToGetPastTheMessagesOfAMisfit(t *testing.T) {
	virtual.Test(t, testCancelSaysHowToGetPastTheMessagesOfAMisfit)
}

func testCancelSaysHowToGetPastTheMessagesOfAMisfit(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	hasRun(app, "a", reserved, "receive Approve")
	app.SendText("a", "approve")
	app.Send(clitest.Cart("a"), workflow.CancelType, []byte("{}"))
	app.FailWith(clitest.Cart("a"), 409, "status 409: the run fits no version of the code")
	_, said := app.Run(clitest.ExitConflict, "workflows", "cancel", "shop/cart/a", "--yes")
	clitest.Has(t, said, "deploy the code that began it, or give --force")
	out, _ := app.Run(clitest.ExitPartial, "workflows", "cancel", "shop/cart/a", "--yes", "--force", "--timeout", "1s")
	clitest.HasInOrder(t, out, "is committed", "fits no version", "waits behind 2 messages", "statefun-kafka skip shop/cart/a --admin")
	if made := app.Changes(); len(made) != 1 || string(made[0].Change.Value) != `{"force":true}` {
		t.Errorf("changed are %+v", made)
	}
	found := app.RunJSON(clitest.ExitPartial, "workflows", "cancel", "shop/cart/a", "--yes", "--force", "--timeout", "1s")
	if found["state"] != "sent" || found["messagesAhead"] != 2. || found["transaction"] == nil {
		t.Errorf("the document is %v", found)
	}
}

func TestShowHidesNoCancel(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		kept := []byte(`{"signals":[{"type":"statefun.workflow/Cancel","value":{}}]}`)
		app.SetState(clitest.Cart("early"), "early", workflow.InboxType, kept)
		app.SetState(clitest.Cart("between"), "early", workflow.InboxType, kept)
		hasEnded(app, "between", "done", 500)
		app.SetState(clitest.Cart("done"), "ended", workflow.EndedType, []byte(`{"state":"done","cancel":true}`))
		app.SetState(clitest.Cart("failed"), "history", workflow.HistoryType, []byte(`{"format":2,"end":{"state":"failed","cancel":true}}`))
		app.SetState(clitest.Cart("restarted"), "journal", workflow.JournalType, []byte(`{"format":2,"cancelled":true}`))
		for id, want := range map[string]string{
			"early": "at its start", "between": "the next run", "done": "has not ended", "failed": "has not ended", "restarted": "has not ended",
		} {
			out, _ := app.Run(clitest.ExitOK, "workflows", "show", "shop/cart", id)
			clitest.HasInOrder(t, out, "Cancel:", want)
			if signals := app.RunJSON(clitest.ExitOK, "workflows", "show", "shop/cart", id)["unreadSignals"]; signals != 0. {
				t.Errorf("%s has %v unread signals", id, signals)
			}
		}
	})
}
