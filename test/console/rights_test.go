package console

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
)

// tokens makes a file in which each role has a token that is its name.
func tokens(t *testing.T) access.Config {
	t.Helper()
	var lines strings.Builder
	for _, role := range []string{"view", "read-payloads", "operate", "admin"} {
		fmt.Fprintf(&lines, "%s-person %s %x\n", role, role, sha256.Sum256([]byte(role)))
	}
	path := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(path, []byte(lines.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return access.Config{Tokens: path}
}

// logIn gives a token to the page that asks for one.
func (b *browser) logIn(token string) {
	b.t.Helper()
	b.do(chromedp.SetValue(`input[name="token"]`, token))
	b.click("Log in")
}

func TestEachRoleIsOfferedWhatItMayDo(t *testing.T) {
	t.Parallel()
	_, site := shopFor(t, tokens(t))
	for _, role := range []struct {
		name                string
		mayRead, mayOperate bool
	}{{"view", false, false}, {"read-payloads", true, false}, {"operate", true, true}, {"admin", true, true}} {
		t.Run(role.name, func(t *testing.T) {
			b := open(t, site)
			b.visit("/address?" + ada)
			b.logIn(role.name)
			b.shows("1 attempt has failed")
			for path, value := range map[string]string{"/address?" + ada: "check out", "/dead-letters": `add "soap"`, "/function?name=shop%2Fcart": "", "/addresses": "", "/requests": ""} {
				b.visit(path)
				text := ask(b, chromedp.Evaluate[string]("document.querySelector('main').innerText"))
				if value != "" && (strings.Contains(text, value) != role.mayRead || strings.Contains(text, "hidden") == role.mayRead) {
					t.Errorf("%s, may read: %v; the page shows:\n%s", path, role.mayRead, text)
				}
				const changes = `document.querySelectorAll('main form[method=post], main a[href^="/state"], main a[href^="/message"]').length`
				if n := ask(b, chromedp.Evaluate[int](changes)); (n > 0) != role.mayOperate {
					t.Errorf("%s offers %d changes", path, n)
				}
			}
			b.expect("403")
			for _, path := range []string{"/state?name=total&" + ada, "/message?" + ada} {
				b.visit(path)
				if is := ask(b, chromedp.Evaluate[bool]("!!document.querySelector('textarea')")); is != role.mayOperate {
					t.Errorf("%s has a form: %v", path, is)
				}
			}
		})
	}
}

func TestPeopleLogInAndOut(t *testing.T) {
	t.Parallel()
	_, site := shopFor(t, tokens(t))
	elsewhere := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `<title>Chat</title><link rel="icon" href="data:,"><main><a href="%s/address?%s">Look at this</a>
			<form method="post" action="%s/change"><button name="action" value="pause">Win a prize</button></form></main>`, site, strings.ReplaceAll(ada, "&", "&amp;"), site)
	}))
	t.Cleanup(elsewhere.Close)
	b := open(t, site)
	b.other = strings.Replace(elsewhere.URL, "127.0.0.1", "localhost", 1) // for a browser this is another site; another port is not
	from := func(click string) {
		t.Helper()
		b.do(chromedp.Navigate(b.other))
		b.click(click)
	}

	from("Look at this")
	b.expect("401")
	b.logIn("wrong")
	b.shows("This token is not known here")
	b.expect("")
	b.logIn("operate")
	b.shows("the price list is missing") // the page that was asked for

	from("Look at this")
	b.shows("the price list is missing")
	b.expect("403")
	from("Win a prize")
	b.shows("Nothing was changed")
	b.expect("")

	b.visit("/")
	b.follow(chromedp.Click(`//header//button[.="Log out"]`))
	b.visit("/dead-letters")
	b.until("location.pathname === '/login'")
}

func TestTheLinkOfTheCommandLogsIn(t *testing.T) {
	t.Parallel()
	_, site := shopFor(t, tokens(t))
	b := open(t, site)
	b.do(chromedp.Navigate(site+"/login#token=view"), chromedp.WaitVisible(`[data-live]`))
	b.visit("/address?" + ada)
	b.shows("1 attempt has failed")
}
