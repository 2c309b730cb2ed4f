package admin_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const (
	chargeFailed = `{"name":"run reserve","done":1,"at":9000,"took":3000,"failures":1,"error":"no stock yet","result":{"type":"json","value":"held"}},
		{"n":1,"name":"run charge","turn":1,"done":2,"at":20000,"took":40,"failures":3,"error":"the bank said no",
			"result":{"type":"statefun.workflow/Failure","value":{"reason":"the bank said no"}}},
		{"n":2,"name":"request shop/mail /","turn":1},{"n":3,"name":"publish sorry","turn":2,"undo":true}`
	released = chargeFailed + `,{"n":4,"name":"run release","turn":2,"undo":true,"done":3}`
)

// hasHistory gives an address the history of a run that has failed after so many retries.
func hasHistory(a *clitest.Application, id, steps string, epoch int) {
	a.SetState(clitest.Cart(id), "history", workflow.HistoryType, fmt.Appendf(nil, `{"format":2,"run":"ab","epoch":%d,"began":1000,
		"start":{"type":"shop/Place","value":"kettle"},"steps":[%s],"end":{"state":"failed","reason":"unpaid","step":"run charge","at":20000}}`, epoch, steps))
}

// hasJournal gives the address a the head of a journal of format 2.
func hasJournal(app *clitest.Application, fields string) {
	app.SetState(clitest.Cart("a"), "journal", workflow.JournalType, []byte(`{"format":2,`+fields+`}`))
}

func TestAFailedRunIsShownWithItsStartAttemptsAndDurations(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		hasHistory(app, "a", chargeFailed, 0)
		out, _ := app.Run(clitest.ExitOK, "workflows", "show", "shop/cart/a")
		clitest.HasInOrder(t, strings.Join(strings.Fields(out), " "), "shop/cart/a: failed", `"kettle"`, "unpaid", "ended at step: run charge",
			`3s 2 "held"; last error: no stock yet`, "run charge failed", "40ms 3 the bank said no", "abandoned")
		hasJournal(app, `"run":"cd"`)
		out, _ = app.Run(clitest.ExitOK, "workflows", "show", "shop/cart/a")
		clitest.HasInOrder(t, out, "shop/cart/a: running", "failed, see", "--history")
		out, _ = app.Run(clitest.ExitOK, "workflows", "show", "shop/cart/a", "--history")
		clitest.HasInOrder(t, out, "shop/cart/a: failed", "the bank said no")
	})
}

func TestARunIsShownThatIsLargerThanAnAnswerOfTheAPI(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		app.SetLongRun(clitest.Cart("a"), "journal", 3000)
		out, _ := app.Run(clitest.ExitOK, "workflows", "show", "shop/cart/a")
		if n := strings.Count(out, "run ask #"); n != 3000 {
			t.Errorf("%d steps are shown", n)
		}
	})
}

func TestARunWithDamagedPagesCanBeEndedByForce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		hasJournal(app, `"run":"ab","pages":[7]`)
		_, said := app.Run(clitest.ExitFailure, "workflows", "show", "shop/cart/a")
		clitest.Has(t, said, "journal_1 has 0 bytes")
		app.Run(clitest.ExitOK, "workflows", "cancel", "shop/cart/a", "--force", "--dry-run")
	})
}

func TestASecondCancelIsSentOnlyOnPurpose(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		const page = `{"name":"cancel","done":1}` + "\n"
		app.SetState(clitest.Cart("a"), "journal_1", workflow.PageType, []byte(page))
		hasJournal(app, fmt.Sprintf(`"run":"ab","pages":[%d]`, len(page)))
		cancel := func(again string) string {
			out, _ := app.Run(clitest.ExitPartial, "workflows", "cancel", "shop/cart/a", "--yes", "--timeout", "1s", "--again="+again)
			return out
		}
		clitest.HasInOrder(t, cancel("false"), "no Cancel was sent", "--again")
		clitest.Has(t, cancel("true"), "the Cancel for shop/cart/a is committed")
		clitest.Has(t, cancel("true"), "no Cancel was sent") // The one before still waits.
		if made := app.Changes(); len(made) != 1 || string(made[0].Change.Value) != `{"number":2}` {
			t.Errorf("changed are %+v", made)
		}
	})
}

func TestARunThatWaitsForAReplyIsShownWithWhatTheCalledAddressDoes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		hasRun(app, "child", `{"name":"sleep"}`, "sleep")
		app.Send(clitest.Cart("broken"), "shop/Ask", nil)
		app.Fail(clitest.Cart("broken"), "a bug")
		for id, want := range map[string]string{"no reply": "workflows cancel shop/cart/a", "child": "workflows show shop/cart/child", "broken": "status is failing"} {
			call := "call shop/cart/" + id + " Ask #2"
			hasRun(app, "a", `{"name":"`+call+`"}`, call)
			out, _ := app.Run(clitest.ExitOK, "workflows", "show", "shop/cart/a")
			clitest.HasInOrder(t, out, "Step 1 waits for", id, want)
		}
	})
}
