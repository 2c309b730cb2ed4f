package console_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func orderAt(id string) protocol.Address {
	return protocol.Address{Type: protocol.SplitTypeName("shop/order"), ID: id}
}

// orders has runs of the name r, whose ids say what they are.
func orders(t *testing.T) (*controltest.Application, *visitor) {
	t.Helper()
	app := controltest.New(1)
	const failed = `"end":{"state":"failed","step":"run pay"},"steps":[{"name":"run pay","done":1}`
	for id, rest := range map[string]string{
		"failed": failed + `]`, "asked": failed + `]`, "undone": failed + `,{"n":1,"name":"run refund","turn":1,"undo":true}]`,
		"cancelled-too": `"end":{"state":"failed","cancel":true}`, "done": `"end":{"state":"done"}`,
	} {
		app.SetState(orderAt(id), "history", workflow.HistoryType, []byte(`{"format":2,"run":"r",`+rest+`}`))
	}
	for id, rest := range map[string]string{
		"waiting": `"start":{"type":"shop/Place"}`, "misfit": `"steps":[]`, "told": `"steps":[]`, "damaged": `"pages":[7]`,
		"undoing": `"steps":[{"name":"cancel","done":1}]`,
	} {
		app.SetState(orderAt(id), "journal", workflow.JournalType, []byte(`{"format":2,"run":"r",`+rest+`}`))
	}
	app.Send(orderAt("asked"), workflow.RetryType, []byte(`{}`))
	app.Send(orderAt("told"), workflow.CancelType, []byte(`{}`))
	app.FailWith(orderAt("misfit"), workflow.MisfitStatus, "no version fits")
	return app, serve(t, app.Join("w0", 0), access.Config{})
}

func (v *visitor) preview(t *testing.T, query string) string {
	t.Helper()
	form, err := url.ParseQuery("function=shop/order&run=r&action=" + query)
	if err != nil {
		t.Fatal(err)
	}
	return v.send(t, "POST", "/run", form).Body.String()
}

func TestChangesOfRunsAreRefusedAsByTheCommands(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app, v := orders(t)
		for _, c := range []struct{ query, refusal, remedy string }{
			{"retry-run&id=waiting", "is under way", ""},
			{"retry-run&id=done", "is done", ""},
			{"retry-run&id=none", "has no run", ""},
			{"retry-run&id=asked", "Retry waits", ""},
			{"retry-run&id=failed&from=other", "no step of this name", ""},
			{"retry-run&id=undone&force", "by run refund", ""},
			{"restart-run&id=waiting", "is under way", ""},
			{"restart-run&id=asked", "Retry waits", ""},
			{"restart-run&id=cancelled-too", "A Cancel has come", "force"},
			{"retry-run&id=cancelled-too", "A Cancel has come", "force"},
			{"retry-run&id=cancelled-too&force&new-key", "no step that has an idempotency key", ""},
			{"cancel-run&id=failed", "no longer under way", ""},
			{"cancel-run&id=misfit", "No version of the code", "force"},
			{"cancel-run&id=damaged", "cannot be read", "force"},
			{"cancel-run&id=told", "Cancel waits", "force"},
			{"cancel-run&id=undoing", "is undoing", "again"},
			{"signal-run&id=done&type=shop/Paid", "no longer under way", ""},
			{"signal-run&id=waiting&type=shop/Place", "starts a run", ""},
			{"signal-run&id=waiting&type=" + workflow.CancelType, "its own button", ""},
		} {
			if page := v.preview(t, c.query+"&sure="); !strings.Contains(page, c.refusal) || strings.Contains(page, "Do it") {
				t.Errorf("%s is not refused with %q: %s", c.query, c.refusal, page)
			}
			if c.remedy != "" && !strings.Contains(v.preview(t, c.query+"&"+c.remedy), "Do it") {
				t.Errorf("%s is refused with %s too", c.query, c.remedy)
			}
		}
		if made := app.Changes(); len(made) > 0 {
			t.Errorf("without a confirmation, the changes are %v", made)
		}
	})
}

func TestAConfirmationHoldsOnlyForTheRunOfItsPreview(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app, v := orders(t)
		page := v.preview(t, "cancel-run&id=waiting")
		for run, want := range map[string]string{`"next"`: "no longer under way", `"r","epoch":1`: "since the last preview"} {
			app.SetState(orderAt("waiting"), "journal", workflow.JournalType, []byte(`{"format":2,"run":`+run+`}`))
			if got := v.press(t, page, "sure", nil).Body.String(); !strings.Contains(got, want) || len(app.Changes()) > 0 {
				t.Errorf("for the run %s, the changes are %v: %s", run, app.Changes(), got)
			}
		}
	})
}

func TestAConfirmationThatIsSentAgainRepeatsNoMessage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const signal = "signal-run&id=waiting&type=shop/Paid"
		for _, query := range []string{signal, "cancel-run&id=waiting&force=on", "retry-run&id=failed", "restart-run&id=failed"} {
			app, v := orders(t)
			page := v.preview(t, query)
			filled, _ := url.ParseQuery("action=" + query)
			v.press(t, page, "sure", filled)
			v.press(t, page, "sure", filled)
			if made := app.Changes(); len(made) != 1 {
				t.Errorf("%s has made the changes %v", query, made)
			}
		}
		app, v := orders(t)
		page := v.preview(t, signal)
		app.SetState(orderAt("waiting"), "journal", workflow.JournalType, []byte(`{"format":2,"run":"r","steps":[{"result":{"type":"shop/Paid"}}]}`))
		if got := v.press(t, page, "sure", nil).Body.String(); !strings.Contains(got, "since the last preview") {
			t.Errorf("after the run has received the signal: %s", got)
		}
	})
}

func TestARetryNamesTheStepWhoseKeyMayChange(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app, v := orders(t)
		app.PreviewRetry = func(retry []byte) *workflow.RetryPreview {
			return &workflow.RetryPreview{KeysMayChange: []string{"run pay"}, NeedsAcceptance: !strings.Contains(string(retry), "accept_key_change")}
		}
		for choice, want := range map[string]string{"": "another idempotency key to run pay", "&accept-key-change": "may be done twice: run pay"} {
			page := v.preview(t, "retry-run&id=failed"+choice)
			if !strings.Contains(page, want) || strings.Contains(page, "keys stay") || strings.Contains(page, `name="sure"`) != (choice != "") {
				t.Errorf("with %q, the page is: %s", choice, page)
			}
		}
	})
}
