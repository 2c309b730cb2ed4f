package console_test

import (
	"fmt"
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// follow returns the page behind the first link with a text.
func (v *visitor) follow(t *testing.T, page, text string) string {
	t.Helper()
	link := regexp.MustCompile(`href="([^"]*)"[^>]*>` + text + `</a>`).FindStringSubmatch(page)
	if link == nil {
		t.Fatalf("no link %q: %s", text, page)
	}
	return v.get(t, html.UnescapeString(link[1]))
}

func TestTheEntriesOfAMapAreShownInPagesAndAsText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, w, at := shop("\r\n&")
		for i := range 101 {
			app.SetEntry(at, "items", mapstate.Type("text", "shop/Item"), fmt.Sprintf("<i>%03d", i), []byte("tea"))
		}
		v := serve(t, w, access.Config{})
		address := v.get(t, "/address"+query(at))
		first := v.follow(t, address, "Entries of the map")
		found := v.get(t, v.press(t, first, "from", url.Values{"from": {"<i>098"}}).Header().Get("Location"))
		for want, page := range map[int]string{0: address, 100: first, 1: v.follow(t, first, "Next page"), 3: found} {
			if got := strings.Count(page, "<bdi>&lt;i&gt;"); got != want || strings.Contains(page, "<i>") || strings.Contains(page, controltest.Generation) {
				t.Errorf("%d keys, want %d: %s", got, want, page)
			}
		}
	})
}

func TestTheFormsOfAMapChangeOneEntry(t *testing.T) {
	for _, key := range []string{"", "\r\n+&é"} {
		synctest.Test(t, func(t *testing.T) {
			app, w, at := shop("")
			app.SetEntry(at, "items", mapstate.Type("text", "shop/Item"), key, []byte("tea"))
			v := serve(t, w, access.Config{})
			entries := func() string { return v.follow(t, v.get(t, "/address"+query(at)), "Entries of the map") }
			v.press(t, v.follow(t, entries(), "Edit"), "set-entry", url.Values{"value": {"milk"}})
			v.press(t, v.press(t, entries(), "delete-entry", nil).Body.String(), "fields", nil)
			v.press(t, v.follow(t, entries(), "Add an entry"), "set-entry", url.Values{"key": {key}, "value": {"salt"}})
			made := app.Changes()
			for i, want := range []control.Action{control.ActionSetEntry, control.ActionDeleteEntry, control.ActionSetEntry} {
				if len(made) != 3 || made[i].Change.Action != want || made[i].Change.Key != key {
					t.Fatalf("key %q: %+v", key, made)
				}
			}
		})
	}
}

func TestExpiredStatesAndEntriesAreMarked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, w, at := shop("")
		app.SetEntry(at, "items", mapstate.Type("text", "shop/Item"), "k", []byte("tea"))
		app.Expire()
		v := serve(t, w, access.Config{})
		address := v.get(t, "/address"+query(at))
		for _, page := range []string{address, v.follow(t, address, "Entries of the map")} {
			if !strings.Contains(page, "expired, but a waiting message still gets it") {
				t.Errorf("nothing is marked: %s", page)
			}
		}
	})
}
