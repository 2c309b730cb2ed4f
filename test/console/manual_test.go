package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// TestTheSiteOfTheManual is in this package for its browser, which fails a test for each missing
// file and for each request to another host.
func TestTheSiteOfTheManual(t *testing.T) {
	t.Parallel()
	python, err := sdks.SiteTools(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	folder := filepath.Join(t.TempDir(), "site")
	if out, err := exec.CommandContext(t.Context(), python, "../../scripts/site/build.py", folder).CombinedOutput(); err != nil {
		t.Fatalf("build the site: %v\n%s", err, out)
	}
	server := httptest.NewServer(http.FileServer(http.Dir(folder)))
	t.Cleanup(server.Close)
	t.Run("pages fit a phone", func(t *testing.T) { readManual(open(t, server.URL)) })
	t.Run("common terms are found", func(t *testing.T) { searchManual(open(t, server.URL)) })
}

func readManual(b *browser) {
	b.do(chromedp.EmulateViewport(360, 740))
	for page, text := range map[string]string{
		"start/concepts":             "Consumer group",
		"reference/module":           "urlPathTemplate",
		"api/statefun_kafka":         "token_file",
		"api/statefun_kafka.testing": "LocalWorker",
	} {
		b.do(chromedp.Navigate(b.site + "/" + page + ".html"))
		b.until(fmt.Sprintf("document.querySelector('article').textContent.includes(%q)", text))
		b.until("[...document.images].every(image => image.naturalWidth > 0)")
		if ask(b, chromedp.Evaluate[bool]("document.documentElement.scrollWidth > 360")) {
			b.t.Errorf("%s is wider than a phone", page)
		}
	}
}

// searchDialog finds the search, which Zensical keeps in a shadow DOM.
const searchDialog = "[...document.body.children].find(element => element.shadowRoot).shadowRoot"

func searchManual(b *browser) {
	b.do(chromedp.Navigate(b.site + "/"))
	b.until("!!" + searchDialog + ".querySelector('input')")
	b.do(chromedp.Evaluate[chromedp.Void]("document.querySelector('.md-search__button').click()"))
	b.until("!" + searchDialog + ".textContent.includes('Loading search')")
	search := func(term string) {
		b.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`{
			const input = %s.querySelector('input')
			input.value = %q
			input.dispatchEvent(new Event('input', {bubbles: true}))
		}`, searchDialog, term)))
	}
	for term, section := range map[string]string{
		"TTL": "#state-ttl", "DLQ": "#poison-pills", "poison pill": "#poison-pills", "event time": "#event-time",
		"sliding window": "/write/windows", "repartition": "#filter-repartition", "global table": "#what-is-missing",
		"interactive queries": "#interactive-queries", "schema evolution": "#schema-evolution", "Faust": "/start/coming-from",
	} {
		results := "[..." + searchDialog + ".querySelectorAll('ol a')]"
		search(term)
		b.until(fmt.Sprintf("/* %s */ %s.slice(0, 3).some(link => link.href.includes(%q))", term, results, section))
		search("qqqqqq") // so that the next term cannot pass on these results
		b.until(results + ".length === 0")
	}
}
