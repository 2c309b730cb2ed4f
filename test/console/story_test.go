package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// click follows the link or the button that has this text.
func (b *browser) click(text string) {
	b.t.Helper()
	b.follow(chromedp.Click(`//main//*[self::a or self::button][normalize-space()="` + text + `"]`))
}

// shows waits until a page shows a text.
func (b *browser) shows(text string) {
	b.t.Helper()
	b.until(fmt.Sprintf("document.querySelector('main').innerText.includes(%q)", text))
}

// lacks waits until a page does not show a text any more.
func (b *browser) lacks(text string) {
	b.t.Helper()
	b.until(fmt.Sprintf("!document.querySelector('main').innerText.includes(%q)", text))
}

func TestAnAddressThatFailsIsFoundFromTheOverviewAndRepaired(t *testing.T) {
	t.Parallel()
	app, site := shop(t)
	b := open(t, site)
	b.visit("/")
	b.shows("1 address of shop/cart fails")
	b.click("Failing addresses")
	b.click("ada")
	b.shows("the price list is missing")
	b.click("Skip")
	b.shows("Nothing has been changed yet")
	if n := len(app.Changes()); n != 0 {
		t.Fatalf("%d changes before the question was answered", n)
	}
	b.click("Do it")
	b.shows("Done:")
	b.follow(chromedp.Click(`//tr[th="total"]//a[.="Edit"]`))
	b.do(chromedp.SetValue("textarea", "13"))
	b.click("Write")
	b.shows("13")
	b.click("Retry now")
	b.shows("Done:")
	var made []string
	for _, c := range app.Changes() {
		made = append(made, string(c.Change.Action))
	}
	if got := strings.Join(made, " "); got != "skip set-state retry" {
		t.Errorf("changes: %s", got)
	}
}

func TestDeadLettersAreReplayedTogether(t *testing.T) {
	t.Parallel()
	app, site := shop(t)
	b := open(t, site)
	b.visit("/dead-letters")
	b.click("Replay…")
	b.click("Do it for 1 dead letter")
	b.shows("Changed")
	b.visit("/dead-letters")
	b.shows("replayed by local")
	if c := app.Changes(); len(c) != 1 || c[0].Change.Action != control.ActionReplayLetter {
		t.Errorf("changes: %+v", c)
	}
	b.visit("/changes")
	b.shows("replay")
}
