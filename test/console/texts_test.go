package console

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// strange are ids that look like something else, or cannot be seen.
var strange = []string{
	"", " ", "..", "/", "//host/a", "%2F", `?a=b&c#d;e+f%\`, `"quotes" 'and' {{.}}`, "javascript:throw(1)",
	`<b>bold</b>"><img src=x onerror=throw(1)></textarea></title><script>throw 1</script>&lt;`,
	"line\nline\r\nline\rline\x00\x01\t\x1b[31m\x7f", "\u202eright to left\u200f 日本 🛒", strings.Repeat("long ", 2000),
}

func TestTextsOfUsersStayTextsAndLeadBack(t *testing.T) {
	t.Parallel()
	app := controltest.New(4)
	site := serve(t, app, access.Config{})
	for i, id := range strange {
		app.SetState(cart(id), id+"!", values.String, encoded(t, values.String, fmt.Sprintf("\n%s is %d", id, i)))
		app.Fail(cart(id), id)
	}
	b := open(t, site)
	b.visit("/addresses")
	links := ask(b, chromedp.Evaluate[[]string](`[...document.querySelectorAll('tbody th a')].map(a => a.getAttribute('href'))`))
	if len(links) != len(strange) {
		t.Fatalf("%d links for %d addresses", len(links), len(strange))
	}
	for _, link := range links {
		at, err := url.Parse(link)
		if err != nil {
			t.Fatal(err)
		}
		id := at.Query().Get("id")
		i := slices.Index(strange, id)
		if i < 0 {
			t.Errorf("%s leads to none of the addresses", link)
			continue
		}
		b.visit(link)
		if n := ask(b, chromedp.Evaluate[int](`document.querySelectorAll('main :is(b, img, script)').length`)); n != 0 {
			t.Errorf("%q has become %d elements", id, n)
		}
		b.click("Retry now")
		if changes := app.Changes(); len(changes) == 0 || changes[len(changes)-1].Address.ID != id {
			t.Fatalf("the page of %q has changed something else", id)
		}
		if !strings.Contains(id, "line") && !strings.Contains(id, "<") && id != "/" {
			continue // a form for a state takes longer
		}
		b.click("Edit")
		b.click("Write")
		changes := app.Changes()
		written := changes[len(changes)-1].Change
		if want := encoded(t, values.String, fmt.Sprintf("\n%s is %d", id, i)); changes[len(changes)-1].Address.ID != id || written.State != id+"!" || string(written.Value) != string(want) {
			t.Errorf("state %q has become %q = %q", id+"!", written.State, written.Value)
		}
	}
}

func TestAHundredThousandFailingAddressesMakeNoLargePage(t *testing.T) {
	t.Parallel()
	app := controltest.New(4)
	site := serve(t, app, access.Config{})
	reason := strings.Repeat("a long answer ", 200)
	for i := range 100_000 {
		app.Fail(cart(fmt.Sprintf("customer-%06d", i)), reason)
	}
	b := open(t, site)
	for path, shown := range map[string]string{"/": "100,000", "/function?name=shop%2Fcart": "100,000", "/addresses?function=shop%2Fcart&status=failing": "customer-000049"} {
		b.visit(path)
		b.shows(shown)
		// With all that it loads, and without compression. The refreshes that have come since are no part of it.
		const size = `[...performance.getEntriesByType('navigation'), ...performance.getEntriesByType('resource')]
			.filter(e => e.initiatorType !== 'fetch').reduce((sum, e) => sum + e.decodedBodySize, 0)`
		if n := ask(b, chromedp.Evaluate[int](size)); n == 0 || n > 150_000 {
			t.Errorf("%s has %d bytes", path, n)
		}
		if n := ask(b, chromedp.Evaluate[int](`document.querySelectorAll('tr').length`)); n > 51 {
			t.Errorf("%s has %d rows", path, n)
		}
		t.Logf("%s: first byte after %d ms", path, ask(b, chromedp.Evaluate[int](`Math.round(performance.getEntriesByType('navigation')[0].responseStart)`)))
	}
}
