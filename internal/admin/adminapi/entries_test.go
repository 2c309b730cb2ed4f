package adminapi_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

func TestRequestsThatMustNotShowOrChangeEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, ada := controltest.New(1), greeterAt("ada")
		base := serve(t, app.Join("a"), adminapi.Config{}, access.Config{}) + pathOf(ada) + "/state"
		serve(t, app.Join("b", 0), adminapi.Config{Masked: []string{"secret"}}, access.Config{})
		for _, key := range []string{"", "Grace"} {
			app.SetEntry(ada, "names", mapstate.Type("text", "a/b"), key, nil)
			app.SetEntry(ada, "secret", mapstate.Type("text", "a/b"), key, nil)
		}
		for _, c := range []struct {
			method, path, body string
			status             int
		}{
			{"GET", "", "", 200}, {"GET", "/names", "", 200},
			{"GET", "/secret/entries?limit=1", "", 403}, {"GET", "/secret/entry?key=Grace", "", 403}, {"GET", "/secret/entry?key=none", "", 403},
			{"GET", "/names/entries?cursor=Grace", "", 422}, {"GET", "/none/entries", "", 404},
			{"DELETE", "/names/entry", "", 422}, {"DELETE", "/names/entry?key=Grace&key=", "", 422}, {"DELETE", "/names?key=Grace", "", 422},
			{"DELETE", "/names?key=Grace;", "", 422}, {"DELETE", "/names?key=100%", "", 422},
			{"PUT", "/names/entry", `{"text":"1"}`, 422}, {"PUT", "/names?key=", `{"text":"1"}`, 422},
			{"PUT", "/names/entry?key=Grace%00", `{"text":"1"}`, 422}, {"PUT", "/names/entry?key=" + strings.Repeat("Grace", 26), `{"text":"1"}`, 422},
			{"PUT", "/names/entry?key=k", `{"type":"a/c","text":"1"}`, 422}, {"PUT", "/none/entry?key=k", `{"type":"a/b","text":"1"}`, 422},
		} {
			a := ask(t, c.method, base+c.path, c.body)
			if a.status != c.status || strings.Contains(a.body, "Grace") || strings.Contains(a.body, controltest.Generation) || strings.Contains(a.body, `"bytes"`) {
				t.Errorf("%s %s: %d, want %d: %s", c.method, c.path, a.status, c.status, a.body)
			}
		}
		if made := app.Changes(); len(made) > 0 {
			t.Errorf("changed: %+v", made)
		}
	})
}

func TestAnEntryIsCheckedAsAPlainStateIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, ada := controltest.New(1), greeterAt("ada")
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{}) + pathOf(ada) + "/state"
		for _, c := range []struct {
			typename, body string
			status         int
		}{
			{"shop/json", `{"text":"[1,"}`, 422}, {"shop/json", `{"text":"paid"}`, 422}, {"shop/json", `{"text":""}`, 422}, {"shop/json", `{"text":"1NaN"}`, 422},
			{"shop/json", `{"text":"\"paid\""}`, 200}, {"shop/json", `{"text":"[NaN,-Infinity]"}`, 200}, {"shop/json", `{"bytes":"/w=="}`, 200},
			{"io.statefun.types/int", `{"text":"1.5"}`, 422}, {"io.statefun.types/int", `{"text":"1"}`, 200}, {"shop/Note", `{"text":"[1,"}`, 200},
		} {
			app.SetState(ada, "plain", c.typename, nil)
			app.SetEntry(ada, "map", mapstate.Type("text", c.typename), "k", nil)
			for _, path := range []string{"/plain", "/map/entry?key=k"} {
				before := len(app.Changes())
				a := ask(t, "PUT", base+path, c.body)
				if changed := len(app.Changes()) > before; a.status != c.status || changed != (c.status == 200) {
					t.Errorf("%s with %v: %d, changed: %t, %s", path, c, a.status, changed, a.body)
				}
			}
		}
	})
}
